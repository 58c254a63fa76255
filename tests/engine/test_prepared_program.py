"""What instances of one program have in common: it is lowered once, and each function compiled once. Counted, never timed."""

from __future__ import annotations

import gc
import weakref
from typing import Any

import pytest

from bloompy import Bloom, agg, aggregate, interface, module, param, rule, scratch, table
from bloompy.engine.planning import rule_lowering
from bloompy.engine.rule_codegen import prepared_program, shared_rules
from bloompy.engine.rule_codegen.rule_function import FunctionGenerator
from bloompy.program import machine_of
from tests.engine.text_programs import after


class Scaled(Bloom):
    factor = param(1)
    offset = param((0,))
    source, asked = table("k -> v"), interface.input("k")
    scaled, total, answer = scratch("k -> v, who"), scratch("-> v"), interface.output("k -> v")

    @rule
    def scale(self):
        self.scaled <= ((s.k, s.v * self.factor + self.offset[0], self.me) for s in self.source if self.keeps(s.v))
        self.total <= (agg.sum(s.v) for s in self.scaled)
        self.answer <= ((a.k, s.v) for a in self.asked for s in self.scaled if s.k == a.k)

    def keeps(self, value):
        return value != self.factor


@pytest.fixture
def made(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What was made, in order."""
    found: list[str] = []
    for owner, name in ((rule_lowering._ProgramLowerer, "lowered"), (shared_rules.SharedRule, "_generate"), (FunctionGenerator, "template")):
        function: Any = getattr(owner, name)
        monkeypatch.setattr(owner, name, lambda *given, name=name, function=function: found.append(name) or function(*given))
    return found


def test_later_instances_lower_and_compile_nothing(made: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shared_rules, "_SHARED_RULES", {})  # Other tests may have compiled the rules of `Scaled`.
    monkeypatch.setattr(shared_rules, "_SHARED_CODE", {})

    class Own(Scaled):
        pass

    ticks = ["source.insert(('a', 1), ('b', 2))", "asked.insert('a')", "source.delete('b')"]
    after(Own(factor=5), *ticks)
    assert made.count("lowered") == 1
    assert made.count("template") > 3
    made.clear()
    after(Own(factor=3, me="other"), *ticks)
    assert made == []


def test_each_instance_has_its_own_parameters_address_and_rows() -> None:
    twice, thrice = Scaled("a", factor=2), Scaled("b", factor=3, offset=(10,))
    for program in (twice, thrice):
        after(program, "source.insert(('x', 5), ('y', 2), ('z', 3))")
    after(twice, "source.delete('x')")
    assert set(twice.scaled) == {("z", 6, "a")}
    assert set(thrice.scaled) == {("x", 25, "b"), ("y", 16, "b")}
    assert (list(twice.total), list(thrice.total)) == ([(6,)], [(41,)])


def counter(start: int) -> type[Bloom]:
    def begin() -> int:
        return start

    @aggregate
    def first(values: list[int]) -> int:
        return min(values) + start

    class Counter(Bloom):
        seen, moved, least = interface.input("n"), interface.output("n"), interface.output("-> n")

        @rule
        def move(self):
            self.moved <= ((s.n + begin(),) for s in self.seen)
            self.least <= (first(s.n) for s in self.seen)

    return Counter


def test_classes_made_by_one_function_have_their_own_closures() -> None:
    for start in (10, 20):
        program: Any = after(counter(start)(), "seen.insert(1)")
        assert (list(program.moved), list(program.least)) == ([(start + 1,)], [(start + 1,)])


def test_modules_of_one_class_have_their_own_parameters() -> None:
    class Outer(Bloom):
        small, large = module(Scaled, factor=2), module(Scaled, factor=100)

    program = Outer()
    for inner in (program.small, program.large):
        inner.source.insert(("x", 5))
    program.tick()
    assert [row.v for row in (*program.small.scaled, *program.large.scaled)] == [10, 500]


def test_debugging_is_not_shared(made: list[str]) -> None:
    class Typed(Bloom):
        source, copy = table("k -> v"), scratch("k -> v: int")

        @rule
        def copies(self):
            self.copy <= self.source

    after(Typed(), "source.insert(('a', 'no int'))")
    with pytest.raises(Exception, match="is not of type int"):
        after(Typed(debug=True), "source.insert(('a', 'no int'))")
    assert made.count("lowered") == 2


def test_what_is_shared_goes_with_the_program_and_the_program_with_its_class() -> None:
    class Gone(Scaled):
        friend, known = table("@node, to"), scratch("@node, by")  # shown to other nodes

        @rule
        def both_ways(self):
            self.known <= ((f.to, f.node) for f in self.friend)

    used = id(machine_of(after(Gone(), "source.insert(('a', 1))")).evaluator.program)
    known = weakref.ref(Gone)
    assert used in prepared_program._PREPARED
    del Gone
    gc.collect()
    assert (used in prepared_program._PREPARED, known()) == (False, None)


@pytest.mark.slow
def test_functions_are_shared_by_instances_of_like_sizes_only(made: list[str]) -> None:
    class Joined(Bloom):
        asked, found = interface.input("k"), interface.output("k, w")
        few, many = table("k, v"), table("v, w")

        @rule
        def join(self):
            self.found <= ((f.k, m.w) for a in self.asked for m in self.many for f in self.few if m.v == a.k and f.k == a.k)

    def compiled(few: int, many: int) -> int:
        made.clear()
        program = after(Joined(), f"few.insert(*((i, i) for i in range({few}))); many.insert(*((i, i) for i in range({many})))", "asked.insert(1)")
        assert list(program.found) == [(1, 1)]
        return made.count("_generate")

    assert compiled(10, 20_000) > 0
    assert compiled(11, 21_000) == 0
    assert compiled(20_000, 10) > 0
    assert "template" not in made  # The new plan equals the old one.
    after(Joined(), "few.insert((1, 1)); many.insert(*((1, i) for i in range(500)))", "asked.insert(1)")
    assert "template" in made

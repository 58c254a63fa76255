"""`reclaimed` deletes only rows that no rule can read any more."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from bloompy import Bloom, exec_source
from bloompy.errors import KeyConflict
from bloompy.language.analysis.checking import check
from bloompy.language.analysis.reclaimable_rows import find_dead_rows
from bloompy.program import machine_of
from bloompy.stages import reclaimed, staged, stated
from tests.engine.text_programs import after, written

PARTS = {
    "added": "added = table('k, v')",
    "removed": "removed = table('k, v')",
    "others": "closed, seen = table('k'), scratch('k, v')\nadd, remove, close, ask = [interface.input('k, v') for _ in range(4)]\n"
    "out, more = interface.output('k, v'), interface.output('k, v')",
    "adding": "self.added <= self.add",
    "removing": "self.removed <= self.remove",
    "closing": "self.closed <= (c.k for c in self.close)",
    "reading": "self.out <= (a for a in self.added if a not in self.removed)",
    "also": "",
}


def program_of(**parts: str) -> type[Bloom]:
    return written("\n".join(text for text in (PARTS | parts).values() if text))


def reading(test: str) -> dict[str, str]:
    return {"reading": f"self.out <= ((a.k, a.v) for a in self.added if {test})"}


OPEN = reading("a.k not in self.closed")
RECLAIMED = [
    ({}, "a in self.removed"),
    (OPEN, "a.k in self.closed"),
    (reading("(a.v, a.k) not in self.removed"), "(a.v, a.k) in self.removed"),
    (reading("not self.removed(v=a.k)"), "self.removed(v=a.k)"),
    (reading("not any(a.k == r.k for r in self.removed)"), "self.removed(k=a.k)"),
    (reading("a.k not in self.closed and a.v > 0 and a not in self.removed"), "a.k in self.closed or a in self.removed"),
    ({"reading": "self.out <= ((x, y) for x, y in self.added if y not in self.closed)"}, "a.v in self.closed"),
    ({"also": "self.more <= (b for b in self.added if b.k not in self.closed)"}, "a.k in self.closed and a in self.removed"),
    ({"also": "self.more <= ((a.k, agg.count()) for a in self.added if a not in self.removed if a.k not in self.closed)"}, "a in self.removed"),
    ({"also": "self.more <= (q for q in self.ask if not any(a.k == q.k for a in self.added if a not in self.removed))"}, "a in self.removed"),
    ({"adding": "self.seen <= self.add\nself.added <+ self.seen"}, "a in self.removed"),
    ({"added": "added = table('k -> v')", "adding": "self.added <+- self.add", **OPEN}, "a.k in self.closed"),
    ({"added": "added = table('k -> v: lmax')", **OPEN}, "a.k in self.closed"),
    ({"removed": "removed = table('k -> v')", "removing": "self.removed <+- self.remove", **reading("a.v not in self.removed")}, "a.v in self.removed"),
]  # fmt: skip
NEAR_MISSES = [
    reading("a in self.removed"),
    reading("a not in self.removed or a.v == 1"),
    reading("not (a in self.removed and a.v == 1)"),
    reading("(a.k, a.v + 1) not in self.removed"),
    reading("not any(r.k == a.k and r.v > a.v for r in self.removed)"),
    reading("not any(r.k == a.k and r.k == a.v for r in self.removed)"),
    reading("not any(a.k == a.v for a in self.removed)"),
    reading("not any(r.k == a.k for r in self.removed if r.v > 1)"),
    reading("not any(r.k == a.k for r in self.removed for q in self.ask)"),
    reading("a not in self.remove"),
    reading("a.v > 0"),
    {"reading": "self.out <= ((a.k, q.v) for a in self.added for q in self.ask if (a.k, q.v) not in self.removed)"},
    {"reading": "self.out <= ((a.k, b.v) for a in self.added for b in self.added if a not in self.removed)"},
    {"reading": ""},
    {"also": "self.more <= self.added"},
    {"also": "self.more <= (q for q in self.ask if q in self.added)"},
    {"also": "self.more <= (q for q in self.ask if not self.added(k=q.k))"},
    {"also": "self.more <= ((q.k, len(self.added)) for q in self.ask)"},
    {"also": "self.removed <- self.ask"},
    {"removing": ""},  # Python fills it, and may well delete from it
    {"removed": "removed = table('k, v', ttl_s=2)"},
    {"added": "added = table('k, v', durable=True)"},  # a restart would lose the tombstones
    {"removed": "removed = table('k -> v')", "removing": "self.removed <+- self.remove", **reading("not self.removed(v=a.k)")},
    {"removed": "removed = table('k -> v: lmax')", **reading("not self.removed(v=a.k)")},
    {"added": "added = table('k -> v: lmax')", **reading("a.v not in self.closed")},
    {"added": "added = table('k -> v')", **OPEN},  # it would hide a KeyConflict
    {"adding": "self.added <= ((c.k, 1) for c in self.closed)"},  # the row would come back, and the node would never rest
    {"adding": "self.seen <= self.add\nself.seen <= self.removed\nself.added <+ self.seen"},
]  # fmt: skip


def hints(program: type[Bloom]) -> dict[str, str]:
    return {one.collection: one.hint for one in check(program).findings if one.kind == "only-grows"}


@pytest.mark.slow
@pytest.mark.parametrize(("parts", "test"), RECLAIMED)
def test_the_check_prints_the_line_that_the_stage_adds(parts, test):
    line = f"self.added <- (a for a in self.added if {test})"
    assert hints(program_of(**parts))["added"].endswith(f"`reclaimed` stage or add this line: {line}")
    by_stage = staged(program_of(**parts), reclaimed).program_ir
    assert by_stage.rules[-1].query == stated(program_of(**parts).program_ir, "rule", line, near="added").rules[-1].query
    assert "added" not in hints(program_of(**parts, by_hand=line))
    assert reclaimed(by_stage) is by_stage


@pytest.mark.slow
@pytest.mark.parametrize("parts", NEAR_MISSES)
def test_a_table_that_may_still_be_read_stays(parts):
    program = program_of(**parts).program_ir
    assert reclaimed(program) is program


def test_the_check_leaves_it_to_the_user_whether_keys_can_conflict():
    hint = hints(program_of(added="added = table('k -> v')", **OPEN))["added"]
    assert hint.startswith("if a key is never reused")
    assert hint.endswith("if a.k in self.closed)")


def test_the_report_has_the_line_of_each_table():
    report = str(check(program_of(also="kept = table('k, v')\nself.kept <= self.ask\nself.more <= (b for b in self.kept if b.k not in self.closed)")))
    assert "self.added <- (" in report
    assert "self.kept <- (" in report
    assert report.count("delete rows once they are no longer needed") == 1


def test_rows_go_and_the_program_stays_confluent():
    cart = staged(program_of(reading="self.seen <= (a for a in self.added if a not in self.removed)"), reclaimed)
    assert check(cart).confluent
    assert "added" not in hints(cart)
    assert after(cart(), "add.insert((1, 1), (2, 2))", "remove.insert((1, 1))", "add.insert((1, 1))", "").added.rows() == {(2, 2)}


def test_an_invariant_reads_too():
    source = """
from bloompy import Bloom, interface, invariant, rule, scratch, table
class Cart(Bloom):
    add, added, removed, held = interface.input("k"), table("k"), table("k"), scratch("k")
    @rule
    def keep(self):
        self.added <= self.add
        self.removed <= (a for a in self.add if a.k < 0)
        self.held <= (a for a in self.added if a not in self.removed)
class Checked(Cart):
    @invariant
    def known(self):
        (r for r in self.removed if r not in self.added)
"""
    made = exec_source(source)
    assert [len(find_dead_rows(made[name].program_ir)) for name in ("Cart", "Checked")] == [1, 0]


# --- random programs


def drawn(random: Random) -> dict[str, str]:
    """A mix of two programs that can be reclaimed; every third one has a near miss in it."""
    (first, _), (second, _) = random.sample(RECLAIMED, 2)
    parts = first | second
    if "reading" in first:
        parts["second"] = first["reading"].replace("self.out", "self.more")
    return parts | random.choice(NEAR_MISSES) if random.random() < 1 / 3 else parts


def shown(program: Bloom, inputs: list[tuple[str, tuple[int, int]]], now: float) -> object:
    """All that a tick shows, except `added`."""
    for name, row in inputs:
        getattr(program, name).insert(row)
    try:
        program.tick(now=now)
    except KeyConflict:
        return KeyConflict
    return {name: getattr(program, name).rows() for name in ("out", "more", "seen", "removed", "closed")}


def compared(seed: int) -> str:
    """Runs a random program with the stage and without; returns what the stage did."""
    random = Random(seed)
    parts = drawn(random)
    try:
        program = program_of(**parts)
    except SyntaxError:  # the parts do not fit together
        return "refused"
    plain, freed = program(evaluator="naive"), staged(program, reclaimed)(evaluator=random.choice(["codegen", "naive"]))
    for now in range(24):
        names = random.sample(["add", "add", "add", "ask", "ask", "remove", "remove", "close"], random.randrange(3)) if now < 21 else []
        inputs = [(name, (random.randrange(4), random.randrange(4))) for name in dict.fromkeys(names)]
        assert shown(freed, inputs, now) == shown(plain, inputs, now), (seed, parts, now)
    assert machine_of(freed).evaluator.pending() == machine_of(plain).evaluator.pending(), (seed, parts)
    return "freed" if len(freed.added) < len(plain.added) else "same"


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::SyntaxWarning")
@pytest.mark.usefixtures("misleading_rules")
@pytest.mark.campaign(size=30)
def test_random_programs_mean_the_same(seeds):
    outcomes = Counter(map(compared, seeds))
    if seeds.are_fixed:
        assert outcomes["freed"] > seeds.size / 3, outcomes
        assert outcomes["same"] > seeds.size / 6, outcomes

"""`traced` counts what rules find, and changes nothing else."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"

from __future__ import annotations

from typing import Any

import pytest
from attrs import evolve

from bloompy import Bloom, agg, bootstrap, channel, exec_source, interface, invariant, lattice, module, scratch, table
from bloompy import rule as rule
from bloompy.engine.incremental.evaluator import WARM
from bloompy.errors import BloomError, InvariantViolation, UsageError
from bloompy.inspection.monitoring import counts
from bloompy.language.analysis.checking import check
from bloompy.language.ir.nodes import Program
from bloompy.sim import Simulation
from bloompy.stages import declared, staged, stated, traced
from tests.campaigns.seeds import Seeds
from tests.random.campaign import case
from tests.random.compare import ANY_OF_SEVERAL, OF_RULES, Side
from tests.random.compiling import compiled

EVALUATORS = ["codegen", "naive"]


class Chat(Bloom):
    """A rule of every kind."""

    member = table("who -> name")
    say = channel("@to, who, text")
    tell = channel("@to, text")
    longest = scratch("-> length")
    named = scratch("name")
    last = table("who -> text")

    @bootstrap
    def begin(self):
        self.member <= [("ann", "Ann"), ("bob", "Bob")]

    @rule
    def talk(self):
        self.tell < ~((m.who, s.text) for s in self.say for m in self.member)
        self.longest <= (agg.max(len(self.member[s.who].name)) for s in self.say if s.who in self.member)
        self.named <= ((self.member[s.who].name,) for s in self.say if s.who in self.member)
        self.last < +-((s.who, agg.max(s.text)) for s in self.say)


@pytest.mark.parametrize("evaluator", EVALUATORS)
def test_it_counts_new_rows_and_messages(evaluator: str) -> None:
    chat = staged(Chat, traced)(evaluator=evaluator)
    chat.tick()
    assert chat.fired.rows() == {("Chat.begin", 0, 2)}  # type: ignore[attr-defined]
    chat.say.insert(("local", "ann", "hi"), ("local", "eve", "hi"), ("local", "bob", "hello"))
    tick = chat.tick()
    assert len(tick.sent["tell"]) == 4
    assert (set(tick.inserted["fired"]), tick.deleted["fired"]) == (chat.fired.rows(), [("Chat.begin", 0, 2)])  # type: ignore[attr-defined]
    assert chat.fired.rows() == {  # type: ignore[attr-defined]
        ("Chat.talk", 0, 4),  # ann and eve say the same
        ("Chat.talk", 1, 1),
        ("Chat.talk", 2, 2),  # nobody knows eve
        ("Chat.talk", 3, 3),
    }
    chat.tick()
    assert not chat.fired  # type: ignore[attr-defined]


@pytest.mark.parametrize("evaluator", EVALUATORS)
def test_rules_can_keep_what_it_counts(evaluator: str) -> None:
    class Kept(Chat, stages=[traced]):
        fired = scratch("rule, statement -> rows")
        busy = scratch("rule")
        total = table("rule, statement -> rows")

        @rule
        def keep(self):
            self.busy <= ((f.rule,) for f in self.fired if f.rows > 1)
            self.total < +-(
                (f.rule, f.statement, f.rows + self.total.get((f.rule, f.statement), (f.rule, f.statement, 0)).rows) for f in self.fired
            )
            self.last < +-((b.rule, "busy") for b in self.busy)

    kept = Kept(evaluator=evaluator)
    for _ in range(3):
        kept.say.insert(("local", "ann", "hi"))
        kept.tick()
    assert kept.total["Chat.talk", 1].rows == 2  # `<+-` takes a tick
    kept.tick()
    assert kept.total["Chat.talk", 1].rows == 3
    assert {row.rule for row in kept.total} == {"Chat.begin", "Chat.talk"}  # none that follows from `fired`


class Watched(Bloom, stages=[traced]):
    """Its rules would fail if they ever ran without the counts of their tick."""

    job = interface.input("no: int")
    done = table("no: int")
    fired = scratch("rule, statement -> rows")
    mood = scratch("-> word")
    seen = scratch("rule, statement -> rows")

    @rule
    def work(self):
        self.done <= self.job
        self.mood <= (("busy",) for _ in self.job)

    @rule
    def watch(self):
        self.mood <= (("stuck",) for _ in self.job if not self.fired)
        self.seen <= self.fired

    @invariant
    def jobs_are_counted(self):
        ((j.no,) for j in self.job if ("Watched.work", 0) not in self.fired)


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", EVALUATORS)
@pytest.mark.parametrize("provenance", [False, True])
def test_rules_see_all_counts_of_their_own_tick(evaluator: str, provenance: bool) -> None:
    watched = Watched(evaluator=evaluator, provenance=provenance)
    for number in range(2 * WARM):  # after WARM ticks, the default evaluator runs a tick as one function
        watched.job.insert(2 * number, 2 * number + 1)
        watched.tick()
        assert watched.seen.rows() == watched.fired.rows() == {("Watched.work", 0, 2), ("Watched.work", 1, 1)}
    watched.tick()
    assert watched.seen.rows() == watched.fired.rows() == set()
    assert [one.rows for one in counts(watched) if one.label == "Watched.work"] == [4 * WARM, 2 * WARM]  # rehearsals do not count


@pytest.mark.parametrize("evaluator", EVALUATORS)
def test_a_tick_that_fails_leaves_no_counts(evaluator: str) -> None:
    watched = Watched(evaluator=evaluator)
    watched.job.insert(1)
    watched.tick()
    watched.job.insert(1)  # it is done already, so the first statement finds nothing new
    with pytest.raises(InvariantViolation):
        watched.tick()
    watched.job.insert(2, 3, 4)
    watched.tick()
    assert watched.seen.rows() == {("Watched.work", 0, 3), ("Watched.work", 1, 1)}


@pytest.mark.parametrize("evaluator", EVALUATORS)
def test_modules_are_told_apart(evaluator: str) -> None:
    class Two(Bloom):
        one = module(Chat)
        other = module(staged(Chat, traced))
        put = interface.input("text")

    two = staged(Two, traced)(evaluator=evaluator)
    two.tick()
    assert two.fired.rows() == {("one.Chat.begin", 0, 2), ("other.Chat.begin", 0, 2)}  # type: ignore[attr-defined]
    assert two.other.fired.rows() == {("Chat.begin", 0, 2)}  # type: ignore[attr-defined]


def test_the_check_knows_that_counts_come_and_depend_on_order() -> None:
    class Covered(Bloom, stages=[traced]):
        say = channel("@to, text")
        heard = table("text")
        fired = scratch("rule, statement -> rows")
        kept = table("rule, statement, rows")

        @rule
        def keep(self):
            self.heard <= ((s.text,) for s in self.say)
            self.kept <= self.fired

    assert "Covered: 1 point of order, 0 warnings" in str(check(Covered))


def twice(program: Program) -> Program:
    """Adds two rules of one name and number, which a stage may do."""
    more = [evolve(one, statement=7) for one in program.rules if one.head in ("tell", "last")]
    return evolve(program, rules=(*program.rules, *more))


def test_statements_that_are_several_rules_are_counted_one_by_one() -> None:
    chat = staged(Chat, twice, traced)()
    chat.say.insert(("local", "ann", "hi"))
    chat.tick()
    assert [row.rule for row in sorted(chat.fired) if row.statement == 7] == ["Chat.talk (twice)", "Chat.talk (twice) #2"]  # type: ignore[attr-defined]


class Votes(Bloom):
    """Sends values of lattices, as users may write them."""

    vote = table("who, what")
    say = channel("@to, who -> all: lset, each: lmap")

    @rule
    def tell(self):
        self.say < ~(("x", v.who, {v.what, 1}, {"most": lattice.lmax.lift(1)}) for v in self.vote)


@pytest.mark.parametrize("evaluator", EVALUATORS)
def test_messages_with_sets_and_dicts_are_counted(evaluator: str) -> None:
    votes = staged(Votes, traced)(evaluator=evaluator)
    votes.vote.insert(("ann", 1), ("bob", 2))
    assert len(votes.tick().sent["say"]) == votes.fired["Votes.tell", 0].rows == 2  # type: ignore[attr-defined]


class Near(Bloom):
    """Rows that live at several nodes."""

    link = table("@node, to")
    far = scratch("@node, to")

    @rule
    def reach(self):
        self.far <= ((a.node, b.to) for a in self.link for b in self.link if a.to == b.node)


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", EVALUATORS)
def test_of_rules_over_several_nodes_it_counts_what_each_node_does(evaluator: str) -> None:
    sim = Simulation()
    for name, to in ("ab", "bc", "ca"):
        sim.add(staged(Near, traced, twice), name, evaluator=evaluator).link.insert((name, to))
    found: set[Any] = set()
    sim["a"].fired.on_insert(found.add)  # type: ignore[attr-defined]
    sim.run(for_s=0.1)
    assert {row for row in found if not row[0].startswith("mirror.Mirror.")} == {("Near.reach", 0, 1)}
    assert any(row[0].startswith("mirror.Mirror.") for row in found)
    assert "fired" not in sim["a"].global_ir.by_name


def test_without_it_plans_are_the_same() -> None:
    text = "class P(Bloom):\n    a = table('x -> y')\n    b = scratch('y')\n    @rule\n    def r(self):\n        self.b <= ((a.y,) for a in self.a)\n"
    plain, other = (exec_source(f"from bloompy import *\n{text}", name="<plans>")["P"] for _ in range(2))
    staged(other, traced)().tick()
    assert other.program_ir == plain.program_ir
    assert str(other().explain()) == str(plain().explain())


def seen(side: Side, given: Any) -> dict[str, Any]:
    """What can be seen of a tick, but for what is counted."""
    found = side.tick(given)
    found.pop("changed", None)
    return {what: _without_counts(one) if isinstance(one, dict) else one for what, one in found.items()}


def _without_counts(collections: dict[str, Any]) -> dict[str, Any]:
    return {name: rows for name, rows in collections.items() if name not in ("fired", "copy_of_fired")}


def reading_counts(program: Program) -> Program:
    """Adds a rule that reads `fired`, so that the evaluator rehearses each tick."""
    for name in ("fired", "copy_of_fired"):
        program = declared(program, name, "scratch", "rule, statement -> rows")
    return stated(program, "rule", "self.copy_of_fired <= self.fired")


def _right_sides(program: Program) -> list[tuple[str, int]]:
    """The statements that share their rows with no other. The fast evaluator counts all their new rows, and those that it computes again."""
    return [(one.label, one.statement) for one in program.rules if one.operator in ("<~", "<+", "<+-", "<-") and not one.module]


@pytest.mark.slow
@pytest.mark.campaign(size=2, regressions=[543406000])
@pytest.mark.parametrize("read_by_rules", [False, True], ids=["read by Python", "read by rules"])
@pytest.mark.parametrize("family", ["all", "classes"])
def test_random_programs_do_the_same_with_it(seeds: Seeds, family: str, read_by_rules: bool) -> None:
    tried = counted = 0
    for seed in seeds:
        source, stream = case(seed, family)
        try:
            plain: type[Bloom] = compiled(source.text)
        except BloomError:
            continue
        counting = staged(plain, reading_counts, traced) if read_by_rules else staged(plain, traced)
        sides = [Side(plain, "naive"), Side(counting, "naive"), Side(counting, "codegen")]
        for given in stream:
            one, *others = (seen(side, given) for side in sides)
            for other in others:
                if {one["raised"], other["raised"]} & ANY_OF_SEVERAL and {one["raised"], other["raised"]} <= OF_RULES:
                    other["raised"] = one["raised"]  # of several errors any may be raised
                assert one == other, f"seed {seed}\n{source.text}"
            fired = [{row[:2]: row[2] for row in side.machine.rows("fired")} for side in sides[1:]]
            if read_by_rules:
                assert fired == [{row[:2]: row[2] for row in side.machine.rows("copy_of_fired")} for side in sides[1:]], f"seed {seed}"
            if not one["raised"] and not given.names and not given.restart:
                for key in _right_sides(plain.program_ir):
                    assert fired[0].get(key, 0) <= fired[1].get(key, 0), f"seed {seed}, {key}\n{source.text}"
            counted += bool(fired[0]) and bool(fired[1])
        tried += 1
    if seeds.are_fixed:
        assert tried > seeds.size // 2
        assert counted > 2 * tried


def test_why_does_not_deny_a_displayed_count() -> None:
    class Counted(Chat, stages=[traced]):
        pass

    chat: Any = Counted(provenance=True)
    chat.tick()
    shown = tuple(next(iter(chat.fired)))
    for ask in chat.why, chat.why_not:
        with pytest.raises(UsageError, match="holds bloompy's counts"):
            ask("fired", shown)

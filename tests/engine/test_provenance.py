"""Why rows hold and why others do not, in programs that one steps by hand; `docs/provenance.md` has whole answers, which are tested as well."""

from __future__ import annotations

import re
import time

import pytest

from bloompy import Bloom, Node, Row, agg, exec_source, param, row, rule, scratch, table
from bloompy.engine.incremental.evaluator import IncrementalEvaluator
from bloompy.engine.provenance.recursion_ranks import recursive_groups
from bloompy.errors import UsageError
from bloompy.program import machine_of
from tests.engine.text_programs import after, written

STORIES = """
# messages, timers, and what `<+` asked for
said = interface.input("x")
kept = table("x")
beat = periodic(1.0)
echo = loopback("x")
sent = channel("@to, x")
seen = table("x, how")
self.kept <+ self.said
self.echo <~ self.kept
self.sent <~ ((self.me, k.x) for k in self.kept)
self.seen <= ((e.x, "echo") for e in self.echo)
self.seen <= ((s.x, "sent") for s in self.sent)
self.seen <= ((b.no, "beat") for b in self.beat)
> said.insert("a")
>
>
? seen ("a", "echo") -> seen('a', 'echo') rule, echo('a') message, kept('a') next, said('a') inserted
? seen ("a", "sent") -> seen('a', 'sent') rule, sent('local', 'a') message, kept('a') next, said('a') inserted
? seen (1, "beat") -> seen(1, 'beat') stayed, seen(1, 'beat') rule, beat(1, 2.0) timer

# a message from elsewhere
message = channel("@to, x")
heard = table("x")
self.heard <= ((m.x,) for m in self.message)
> message.insert(("local", 1))
? heard 1 -> heard(1) rule, message('local', 1) received

# what last put a row of a soft table there
hello = interface.input("node, no")
near = table("node", ttl_s=3.0)
self.near <= ((h.node,) for h in self.hello)
> hello.insert(("b", 1))
> hello.insert(("b", 2))
>
? near "b" -> near('b') refreshed, near('b') rule, hello('b', 2) inserted
> near.insert("b")
>
? near "b" -> near('b') refreshed, near('b') inserted

# two rules derive it
a, b, c = table("x"), table("x"), scratch("x")
self.c <= self.a
self.c <= self.b
> a.insert(1); b.insert(1)
? c 1 -> c(1) rule/rule, a(1) inserted, b(1) inserted

# no row supports itself through others
a, b, c = table("x"), scratch("x"), scratch("x")
self.b <= self.a
self.b <= self.c
self.c <= self.b
> a.insert(1)
? b 1 -> b(1) rule, a(1) inserted

# nor by a condition that is true for another reason as well
e, v = table("a, b"), scratch("a")
self.v <= ((x.b,) for x in self.e if x.a in self.v or x.a == 3)
> e.insert((3, 3), (3, 1))
? v 3 -> v(3) rule, e(3, 3) inserted

# a merged value has all that made it, the greatest one only itself
edge, reach = table("a, b"), scratch("a -> to: lset")
seen, most = interface.input("no, x: int"), lattice.lmax()
self.reach <= ((e.a, e.b) for e in self.edge)
self.reach <= ((e.a, r.to) for e in self.edge for r in self.reach if r.a == e.b)
self.most <= (s.x for s in self.seen)
> edge.insert((1, 2), (2, 3)); seen.insert((1, 3), (2, 7), (3, 5))
? reach 1 -> reach(1, {2, 3}) merged, edge(1, 2) inserted, reach(2, {3}) rule, reach(1, {2}) rule, edge(2, 3) inserted
? most (7,) -> most(7) rule, seen(2, 7) inserted

# an upsert of a merging row replaces what was there
level, put = table("k -> v: lmax"), interface.input("k, v")
self.level <+- self.put
> level.insert(("a", 7))
> put.insert(("a", 3))
>
? level "a" -> level('a', 3) next, put('a', 3) inserted

# a row that was deleted and derived again did not stay
source, kept, drop = table("x"), table("x"), interface.input("x")
self.kept <= self.source
self.kept <- self.drop
> source.insert(1)
> drop.insert(1)
? kept 1 -> kept(1) stayed, kept(1) rule, source(1) inserted
>
? kept 1 -> kept(1) rule, source(1) stayed, source(1) inserted

# that all have voted rests on every vote
open, agent, vote, done = table("tx"), table("name"), table("tx, name"), scratch("tx")
self.done <= (o.tx for o in self.open if not any((o.tx, a.name) not in self.vote for a in self.agent))
> open.insert(1); agent.insert("x", "y"); vote.insert((1, "x"), (1, "y"), (2, "x"))
? done 1 -> done(1) rule, open(1) inserted, vote(1, 'x') inserted, vote(1, 'y') inserted

# who deleted a row
item, close = table("x"), interface.input("x")
self.item <- self.close
> item.insert(1, 2)
> close.insert(1)
> item.delete(2)
>
! item 1 -> item(x=1) was there from tick 1 to tick 2, then P.go deleted it for close(x=1), no rule fills it
! item 2 -> item(x=2) was there from tick 1 to tick 2, then it was deleted from outside, no rule fills it
! item 9 -> no rule fills it, and nobody ever inserted such a row

# rules of the tick before
said, kept = interface.input("x"), table("x")
self.kept <+ (s for s in self.said if s.x > 3)
> said.insert(1)
>
! kept 1 -> in the previous tick: if s.x > 3: false with s.x = 1

# of all bindings the one that came nearest
a, b, c = table("x, k"), table("k"), scratch("k")
self.c <= ((y.k,) for x in self.a if x.x > 1 for y in self.b if y.k == x.k)
> a.insert((1, "k"), (2, "k"), (0, "k"))
! c "k" -> for y in self.b: there is no b(k='k')

# a row in the way, and another row of the key
a, shut, b = table("k -> v"), table("k"), scratch("k -> v")
self.b <= (a for a in self.a if a.k not in self.shut)
> a.insert((1, 5), (2, 5)); shut.insert(1)
! b 1 -> if a.k not in self.shut: there is shut(k=1)
! b (2, 9) -> this key has b(k=2, v=5), for a in self.a: there is no a(k=2, v=9)
"""
"""Programs; `>` before a tick, what is done, `?` why a row holds and `!` why not, with the answer."""

STORY = dict(story.split("\n", 1) for story in STORIES.strip().removeprefix("# ").split("\n\n# "))


def answer(program: Bloom, mark: str, name: str, key: object) -> str:
    """How each row of an answer came about; or what speaks against one, and what the nearest rule lacked."""
    if mark == "?":
        return ", ".join(f"{fact.text} {'/'.join(one.how for one in several)}" for fact, several in program.why(name, key).derivations.items())
    found = program.why_not(name, key)
    lacked = [": ".join(filter(None, (found.nearest.where, found.nearest.steps[-1].text, found.nearest.steps[-1].said)))] if found.nearest else []
    return re.sub(r", <[^>]*>:\d+,", "", ", ".join([*found.reasons, *lacked]))


@pytest.mark.slow
@pytest.mark.parametrize("title", STORY)
def test_a_story(title):
    lines = STORY[title].splitlines()
    begins = next(i for i, line in enumerate(lines) if line[0] in ">?!")
    program = written("\n".join(lines[:begins]))(provenance=True)
    for line in lines[begins:]:
        if line[0] == ">":
            after(program, line[1:].strip())
        else:
            asked, told = line[2:].split(" -> ")
            name, key = asked.split(" ", 1)
            assert answer(program, line[0], name, eval(key)) == told


class Routes(Bloom):
    limit = param(100)
    link = table("src, dst -> cost: int")
    closed = table("node")
    path = scratch("src, dst, hop, cost")
    best = scratch("src, dst -> cost")

    @rule
    def paths(self):
        self.path <= ((l.src, l.dst, l.dst, l.cost) for l in self.link if l.src not in self.closed)
        self.path <= ((l.src, p.dst, l.dst, l.cost + p.cost)
                      for l in self.link for p in self.path if l.dst == p.src and l.cost + p.cost < self.limit)
        self.best <= ((p.src, p.dst, agg.min(p.cost)) for p in self.path)


@pytest.fixture
def routes():
    return after(Routes(provenance=True), "link.insert(('a', 'b', 1), ('b', 'c', 2), ('c', 'a', 4))")


# --- why


@pytest.mark.slow
def test_ticks_can_be_asked_about_at_any_time(routes):
    [row] = [row for row in routes.best if row[:2] == ("a", "b")]
    assert routes.why(row).root == routes.why("best", ("a", "b")).root  # a row knows its collection
    after(routes, "link.delete(('a', 'b')); link.insert(('c', 'd', 1))")
    assert routes.why("best", ("b", "d")).root.row == ("b", "d", 3)
    assert routes.why("best", ("a", "c"), tick=1).root.tick == routes.why("best", ("a", "c")).root.tick == 1  # the last in which it held
    with pytest.raises(UsageError, match=r"there is no best\('a', 'c', _\) in tick 2"):
        routes.why("best", ("a", "c"), tick=2)
    with pytest.raises(UsageError, match="local has no tick 7"):
        routes.why("best", ("a", "c"), tick=7)


def test_restored_rows_come_from_the_store():
    program = written('kept = table("x", durable=True)')(provenance=True)
    machine_of(program).restore({"kept": [(1,)]})
    assert answer(after(program, ""), "?", "kept", 1).endswith("restored")


def test_the_other_evaluator_and_a_node_keep_a_record_as_well():
    program = after(Routes(provenance=True, evaluator="naive"), "link.insert(('a', 'b', 1))")
    assert len(program.why("best", ("a", "b")).inputs) == 1
    program = Routes(provenance=True)
    with Node(program):
        program.link.insert(("a", "b", 1))
        deadline = time.monotonic() + 30
        while ("a", "b") not in program.best and time.monotonic() < deadline:
            time.sleep(0.005)
        assert [fact.text for fact in program.why("best", ("a", "b")).inputs] == ["link('a', 'b', 1)"]


# --- why not


def test_why_and_why_not_send_one_to_the_other(routes):
    with pytest.raises(UsageError, match="there is no best.* in any tick") as told:
        routes.why("best", ("a", "z"))
    assert told.value.hint == "ask why_not"
    with pytest.raises(UsageError, match="is there in tick 1") as told:
        routes.why_not("best", ("a", "c"))
    assert told.value.hint == "ask why"


# --- how it is asked, and shown


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("bset", ("a", "c")), "Routes has no collection 'bset'"),
        (("best", 3), "3 is neither a row nor a key"),
        (("best",), "does not name a row"),
        (((1, 2),), "does not name a row"),
    ],
)
def test_questions_that_make_no_sense(routes, arguments, message):
    with pytest.raises(UsageError, match=message):
        routes.why(*arguments)


def test_without_a_record_there_is_no_answer():
    assert type(machine_of(Routes()).evaluator) is IncrementalEvaluator  # nothing stands before it
    with pytest.raises(UsageError, match="Routes does not record its ticks") as told:
        after(Routes(), "").why("best", ("a", "c"))
    assert told.value.hint == "create it as Routes(…, provenance=True)"
    with pytest.raises(UsageError, match="local has not ticked yet"):
        Routes(provenance=True).why("best", ("a", "c"))


def test_a_row_that_could_be_of_several_collections():
    class One(Row):
        x: int

    class Same(Bloom):
        a, b = table(One), table(One)

    program = after(Same(provenance=True), "a.insert((1,)); b.insert((1,), (2,))")
    with pytest.raises(UsageError, match="may belong to a, b"):
        program.why(next(iter(program.a)))
    assert program.why(program.b[2]).root.collection == "b"


class Odd:
    """A value that shows as a text, or not at all."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __repr__(self) -> str:
        if not self.text:
            raise RuntimeError("no")
        return self.text


def test_values_are_shown_and_never_obeyed():
    program = written("a, b = table('x'), scratch('x')\nself.b <= self.a")(provenance=True)
    values = Odd("\x1b[2J<script>"), "<b>\u202e\x1b[1m", Odd("")
    program.a.insert(*((value,) for value in values))
    program.tick()
    for value in values:
        for found in (program.why("b", (value,)), program.why_not("b", ("no\x1b<b>",))):
            assert str(found).replace("\n", "").isprintable()
            assert not any(text in found._repr_html_() for text in ("<script>", "<b>", "\x1b"))
    assert "b(x=<Odd: RuntimeError in repr>)" in str(program.why("b", (values[2],)))


@pytest.mark.slow
def test_long_answers_are_cut(routes):
    found = routes.why("best", ("a", "c"), limit=2)
    assert len(found.derivations) == 2
    assert "not traced further" in str(found)
    program = after(written("a, n = table('x'), scratch('-> n')\nself.n <= ((agg.count(),) for x in self.a)")(provenance=True), "a.insert(*range(2_000))")
    found = program.why("n", (2_000,))
    assert len(str(found).splitlines()) < 20
    assert "and 1,988 more" in str(found)
    assert len(found._repr_html_()) < 20_000


@pytest.mark.parametrize("second_column", ["0", "agg.count()", "agg.rank(i.name)"])
def test_a_reason_has_nothing_that_the_head_has_read_for_another_row(second_column: str) -> None:
    text = f"""
from bloompy import *
class P(Bloom):
    item = table("name")
    price = table("name -> cents")
    label = scratch("cents, n")
    @rule
    def rules(self):
        self.label <= ((self.price[i.name].cents, {second_column}) for i in self.item)
"""
    program = exec_source(text)["P"](provenance=True)
    prices = {"apple": 1, "pear": 2, "plum": 3}
    program.item.insert(*prices)
    program.price.insert(*prices.items())
    program.tick()
    for label in program.label:
        reason = str(program.why(label))
        # A rank also depends on the rows before it.
        expected = [name for name, cents in prices.items() if cents == label.cents or "rank" in second_column and cents < label.cents]
        assert [name for name in prices if f"price(name='{name}'" in reason] == expected


@pytest.mark.parametrize("schema", ["-> a, b, c", "a -> b, c", "a, b -> c"])
def test_why_follows_a_row_past_a_deletion_by_a_key_of_any_length(schema: str) -> None:
    class Kept(Bloom):
        kept = table(schema)
        drop = scratch("a, b, c")

        @rule
        def dropping(self):
            self.kept <- (row(d) for d in self.drop)

    program = Kept(provenance=True)
    program.kept.insert((1, 2, 3))
    program.tick()
    program.tick()
    assert "tick 1" in str(program.why("kept", (1, 2, 3)))
    program.drop.insert((1, 2, 3))
    program.tick()
    program.tick()
    assert "dropping" in str(program.why_not("kept", (1, 2, 3)))


def test_only_collections_that_depend_on_themselves_within_a_tick_count_as_recursive() -> None:
    """To explain one row of a recursive view, a running node computes the whole view. For any other view it looks up only that row."""
    program = written("""
        given, later = table("n"), table("n")
        plain, own, even, odd = (scratch("n") for _ in range(4))
        self.plain <= self.given
        self.later <+ (x.n + 1 for x in self.later if x.n < 5)
        self.own <= self.plain
        self.own <= (x.n - 1 for x in self.own if x.n > 0)
        self.even <= self.plain
        self.even <= (x.n - 1 for x in self.odd if x.n > 0)
        self.odd <= (x.n - 1 for x in self.even if x.n > 0)
    """).program_ir
    assert recursive_groups(program.rules, program.schemas) == {"own": {"own"}, "even": {"even", "odd"}, "odd": {"even", "odd"}}

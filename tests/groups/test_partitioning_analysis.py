"""What `partitioned` accepts and refuses, what it says then, and how much work the analysis does."""

from __future__ import annotations

import json
import re
import sys
from textwrap import dedent, indent

import pytest
from click.testing import CliRunner

from bloompy import Bloom, exec_source, module
from bloompy.commands.commands import main
from bloompy.errors import NotPartitionable, UsageError
from bloompy.language.analysis.partitioning.choices import MAX_CHOICES, choices_text, partition_choices
from bloompy.language.analysis.partitioning.solver import LocalityConstraint
from bloompy.language.analysis.rule_authors import is_input_guard
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.groups.partitioning import plan_of, spanning_invariants
from bloompy.stages import asked, partitioned, staged, traced
from bloompy.values.partition_hash import PartitionKey
from tests.groups.test_partitions_agree import LAYOUT, ME, difference

# The shop counts its orders in the simplest way, because only the keys of its rows matter here.
pytestmark = pytest.mark.filterwarnings("ignore:two rows of order in one tick both see the old stock:SyntaxWarning")

IMPORTS = "from bloompy import *\nfrom bloompy.stages import traced\n"
SHOP = """
beat = periodic(1.0)
order = interface.input("item, buyer")
note = channel("@to, text")
shown = interface.output("text")
sizes = table("size")
stock = table("item -> count", default=0)

@bootstrap
def start(self):
    self.sizes <= [(0,), (1,), (2,), (4,)]

@rule
def sell(self):
    self.stock <+- ((o.item, self.stock[o.item].count + 1) for o in self.order)
"""


def class_text(body):
    return f"{IMPORTS}class P(Bloom):\n{indent(dedent(body), '    ')}\n"


def program_of(body):
    return exec_source(class_text(body), name="<shop>")["P"]


def shop(statement, declaration="", kind="rule"):
    """Return a program that must be partitioned by item, with one more statement in the method `extra`."""
    return program_of(f"{SHOP}\n{declaration}\n@{kind}\ndef extra(self):\n    {statement}")


def refusal_of(program, **arguments):
    with pytest.raises(NotPartitionable) as caught:
        partitioned(program, **arguments)
    return caught.value


def orders(*items):
    return [(float(time), [("insert", "order", ((item, "ann"),))]) for time, item in enumerate(items)]


# --- refusals

# For each kind: a statement, a declaration that it needs, what the message says, and what the remedy says.
REFUSED = {
    "join": (
        "self.shown <= ((s.count,) for o in self.order for s in self.stock if s.item == o.buyer)",
        "",
        "combines rows that are partitioned by order.item and by stock.item, whose values can differ",
        "connected by a message to self.me",
    ),
    "join of a table with itself": (
        "self.shown <= ((s.item,) for s in self.stock for t in self.stock if s.count < t.count)",
        "",
        "combines two rows that can differ in stock.item",
        "make the two values equal",
    ),
    "negation": (
        "self.shown <= ((o.item,) for o in self.order if o.buyer not in self.stock)",
        "",
        "partitioned by order.item and by stock.item",
        "make the two values equal",
    ),
    "lookup with a default": (
        "self.shown <= ((self.stock[o.buyer].count,) for o in self.order)",
        "",
        "partitioned by order.item and by stock.item",
        "make the two values equal",
    ),
    "deletion": (
        "self.stock <- (o.buyer for o in self.order)",
        "",
        "partitioned by order.item and by stock.item",
        "make the two values equal",
    ),
    "equality under or": (
        "self.shown <= ((o.item,) for o in self.order if any(s.item == o.item or s.count > 3 for s in self.stock))",
        "",
        "reads rows with any value of stock.item",
        "that column equals order.item",
    ),
    "truth of a collection": (
        "self.shown <= ((o.item,) for o in self.order if not self.stock)",
        "",
        "reads rows with any value of stock.item",
        "that column equals order.item",
    ),
    "length of a collection": (
        "self.shown <= ((len(self.stock),) for o in self.order)",
        "",
        "aggregates rows with different values of stock.item",
        "group by that column too",
    ),
    "length of another key's rows": (
        "self.shown <= ((len(self.stock(item=o.buyer)),) for o in self.order)",
        "",
        "partitioned by order.item and by the rows behind len(",
        "make the two values equal",
    ),
    "aggregate without groups": (
        "self.shown <= (agg.sum(s.count) for s in self.stock)",
        "",
        "aggregates rows with different values of stock.item",
        "group by that column too",
    ),
    "rank among all rows": (
        "self.shown <= (agg.rank(s.count) for s in self.stock)",
        "",
        "aggregates rows with different values of stock.item",
        "group by that column too",
    ),
    "aggregate as a key": (
        "self.top <+- ((agg.max(o.buyer), o.item) for o in self.order)",
        'top = table("buyer -> item")',
        "the result decides top.buyer",
        "send the result in a message to self.me",
    ),
    "key from a timer": (
        "self.stock <- (b.no for b in self.beat)",
        "",
        "cannot tell in advance which of them owns stock.item",
        "take that value from a message",
    ),
    "key that the rule may not compute": (
        'self.note <~ (("a", s.size) for _ in self.beat for s in self.sizes if s.size == 0 or 4 // s.size in self.stock)',
        "",
        "cannot tell in advance which of them owns stock.item",
        "take that value from a message",
    ),
    "table without a key": (
        "self.last <+- (o.item for o in self.order)",
        'last = table("-> item")',
        "changes last, which has no key column",
        "give last a key column",
    ),
    "lattice": ("self.most <= (s.count for s in self.stock)", "most = lattice.lmax()", "changes most, which has no key column", "give most"),
    "kept random number": ("self.salt <+- (self.rand for _ in self.beat)", 'salt = table("-> value")', "changes salt", "give salt"),
    "tick number": ("self.shown <= ((self.step,) for o in self.order)", "", "reads self.step", "keep a counter for each key"),
    "terminal": ("self.shown <= self.typed", "typed = stdio()", "reads typed, but each partition has its own", "your own code"),
    "dead letters": ("self.shown <= ((d.error,) for d in self.dead_letter)", "", "reads dead_letter, but each", "your own code"),
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", REFUSED)
def test_a_refusal_names_the_statement_the_columns_and_a_remedy(kind):
    statement, declaration, reason, remedy = REFUSED[kind]
    program = shop(statement, declaration)
    refusal = partition_choices(program.program_ir).refusal
    assert refusal.message.startswith("P cannot be partitioned: a statement of P.extra ")
    assert reason in refusal.message
    assert remedy in refusal.hint
    assert refusal.text.strip() == statement
    assert refusal_of(program).message == refusal.message


def test_a_program_without_input_has_nothing_to_partition():
    program = program_of('beat = periodic(1.0)\nshown = interface.output("no")\n@rule\ndef show(self):\n    self.shown <= (b.no for b in self.beat)')
    assert "nothing to partition" in refusal_of(program).message


def test_a_count_of_beats_cannot_name_the_owner():
    declarations = """
due = scratch("size")
beats = table("-> count", default=0)

@rule
def counting(self):
    self.due <= (s for _ in self.beat for s in self.sizes)
    self.beats <+- (self.beats.count + 1 for d in self.due)
"""
    assert "which of them owns stock.item" in refusal_of(shop("self.stock <- (b.count for b in self.beats)", declarations)).message
    assert plan_of(partitioned(shop("self.stock <- (d.size for d in self.due)", declarations))).guards


def test_a_function_may_tell_a_stored_key_from_an_equal_one():
    # If `sizes` has 1, and an order has 1.0, the two texts differ.
    statement = "self.shown <= (o.item for o in self.order if o.item == str(o.buyer) if str(self.sizes[o.buyer].size) in self.stock)"
    assert "stock.item" in refusal_of(shop(statement)).message


@pytest.mark.parametrize("traced_first", [True, False])
def test_rules_cannot_read_the_counts_of_one_partition(traced_first):
    declarations = 'fired = scratch("rule, statement -> rows")\ntotals = table("rule -> rows")'
    program = shop("self.totals <+- ((f.rule, agg.sum(f.rows)) for f in self.fired)", declarations)
    with pytest.raises(NotPartitionable, match="reads fired, but each partition has its own"):
        partitioned(staged(program, traced)) if traced_first else staged(partitioned(program), traced)


# --- accepted programs


def test_a_guard_comes_after_the_conditions_that_protect_its_value():
    conditions = "if -t.size not in self.stock if s.size if -t.size == -4 // s.size"
    program = shop(f'self.note <~ (("a", s.size) for s in self.sizes for t in self.sizes {conditions})')
    assert difference(program, partitioned(program), orders(-1, -2, -4)) == ("", 3)


def test_a_random_number_that_is_kept_for_a_key_is_drawn_by_its_owner():
    program = shop("self.salt <= ((s.size, self.rand) for s in self.sizes)", 'salt = table("size -> value")', "bootstrap")
    split = partitioned(program)
    assert plan_of(split).keys["salt"] == PartitionKey(0)
    assert difference(program, split, orders(1, 2)) == ("", 2)


def test_only_the_owner_answers_a_question():
    program = shop("self.unsold <= (s for s in self.sizes if s.size not in self.stock)", 'unsold = scratch("size")')
    split = partitioned(staged(program, asked("unsold", "size")))
    members = [Membership(split(ME), LAYOUT, member) for [member] in LAYOUT]
    for member in members:
        if member.is_own("stock", (1, 5)):
            member.program.stock.insert((1, 5))
    assert [row for member in members for row in member.program.unsold.ask(size=1)] == []
    assert [row for member in members for row in member.program.unsold.ask(size=2)] == [(2,)]


def test_a_row_expires_at_its_owner():
    program = shop("self.stock <- (g.item for g in self.gone)", 'held = table("buyer, item", ttl_s=1)\ngone = expired(held)')
    for by in ((), "gone.item", "held.item"):
        keys = plan_of(partitioned(program, by)).keys
        assert keys["held"] == keys["gone"] == PartitionKey(1)


WATCHED = 'wanted = scratch("text")\n@rule\ndef show(self):\n    self.wanted <= (o.{} for o in self.order)'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "declaration", "spans"),
    [
        ("(s for s in self.stock if s.count > 1)", "", False),
        ("(s for s in self.stock if len(self.order(item=s.item)) > 1)", "", False),
        ("(s for s in self.stock if len(self.stock) > 1)", "", True),
        ("(s for s in self.stock for t in self.stock if s.item < t.item)", "", True),
        ("(s for s in self.wanted if s.text not in self.stock)", WATCHED.format("item"), False),
        ("(s for s in self.wanted if s.text not in self.stock)", WATCHED.format("buyer"), True),
        ("(d for d in self.dead_letter)", "", True),
    ],
)
def test_an_invariant_never_stands_in_the_way(statement, declaration, spans):
    program = shop(statement, declaration, "invariant")
    split = partitioned(program)
    assert (spanning_invariants(split) is not None) == spans
    assert any(rule.kind == "invariant" for rule in split.program_ir.rules) != spans
    assert difference(program, split, orders(1, 2, 1, 3)) == ("", 4)

    class Outer(Bloom):
        inner = module(split)

    # As a module, it has all its rows at one node.
    assert sum(rule.kind == "invariant" and not is_input_guard(rule) for rule in Outer.program_ir.rules) == 1


def test_a_subclass_is_analysed_again():
    names = {"Split": partitioned(program_of(SHOP))}
    subclass = IMPORTS + "class Sub(Split):\n    @rule\n    def extra(self):\n        {}\n"
    guarded = exec_source(subclass.format("self.stock <- (s.size for _ in self.beat for s in self.sizes)"), names)["Sub"]
    assert (len(plan_of(guarded).guards), len(plan_of(names["Split"]).guards)) == (1, 0)
    with pytest.raises(NotPartitionable, match=r"Sub cannot be partitioned: a statement of Sub\.extra"):
        exec_source(subclass.format("self.stock <- (o.buyer for o in self.order)"), names)


# --- arguments

LOG = """
beat = periodic(1.0)
visit = interface.input("page, user")
seen = table("page, user -> last")

@rule
def keep(self):
    self.seen <+- ((v.page, v.user, self.now) for v in self.visit)
"""
BOTH_WORK = 'this works: by="visit.page" or by="visit.user"'


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "message", "hint"),
    [
        ({}, "P can be partitioned in several ways", 'choose one: by="visit.page" or by="visit.user"'),
        ({"by": "page"}, """by='page' is not of the form "collection.column\"""", BOTH_WORK),
        ({"by": None}, "by=None is not of the form", BOTH_WORK),
        ({"by": [3]}, "by=3 is not of the form", BOTH_WORK),
        ({"by": "vist.page"}, "P has no collection 'vist'", "visit"),
        ({"by": "visit.url"}, "visit has no column 'url'", "its columns are page, user"),
        ({"by": "visit.page[0]"}, "no rule takes this item out of the column", BOTH_WORK),
        ({"by": "seen.last"}, "it is not part of the key of seen", BOTH_WORK),
        ({"by": "beat.no"}, "each partition has its own beat", BOTH_WORK),
        ({"by": "dead_letter.no"}, "each partition has its own dead_letter", BOTH_WORK),
        ({"by": ["visit.page", "visit.user"]}, "by= names both visit.page and visit.user", "keep one of them"),
        ({"by": ["visit.page", "seen.user"]}, "P.keep combines rows that are partitioned by visit.page and by seen.user", BOTH_WORK),
        ({"everywhere": "vist"}, "P has no such collection", "visit"),
        ({"everywhere": [["visit"]]}, "P has no such collection", ""),
        ({"everywhere": "beat"}, "the periodic beat cannot be at every partition", "take it out of everywhere="),
        ({"everywhere": "seen"}, "a rule changes it from partitioned rows", "take it out of everywhere="),
        ({"everywhere": "visit", "by": "visit.page"}, "by= names it too", "take it out of everywhere="),
        ({"everywhere": "visit"}, "nothing to partition", BOTH_WORK),
    ],
)
def test_wrong_arguments(arguments, message, hint):
    refusal = refusal_of(program_of(LOG), **arguments)
    assert message in refusal.message
    assert hint in refusal.hint


def test_any_collection_can_name_the_choice():
    program = program_of(LOG)
    for by in ("visit.user", "seen.user", ["visit.user", "seen.user"], {"seen.user"}, iter(["seen.user"])):
        assert plan_of(partitioned(program, by)).keys == {"visit": PartitionKey(1), "seen": PartitionKey(1)}
    with pytest.raises(UsageError, match="partitioned already"):
        partitioned(partitioned(program, "seen.user"))


PEERS = 'peer = table("address")\n@rule\ndef tell(self):\n    self.note <~ ((p.address, s.item) for s in self.stock for p in self.peer)'


def test_settings_can_be_at_every_partition():
    program = program_of(SHOP + PEERS)
    assert refusal_of(program).hint.endswith('everywhere="peer". You must then insert the rows of peer at each partition')
    split = partitioned(program, everywhere="peer")
    assert plan_of(split).broadcast == {"peer"}
    assert difference(program, split, [(0.0, [("insert", "peer", (("a",), ("b",)))]), *orders(1, 2, 3)]) == ("", 4)


# --- bloompy check


@pytest.fixture
def check(tmp_path):
    def run(body, *options):
        (tmp_path / "shop.py").write_text(class_text(body))
        return CliRunner().invoke(main, ["check", f"{tmp_path}/shop.py:P", *options]).stdout

    yield run
    sys.modules.pop("shop", None)


def test_check_lists_the_choices(check):
    assert check(LOG).endswith('\nPartitioning\n  partitioned(…) accepts:\n    by="visit.page" or by="visit.user"\n')
    expected = {"choices": [[["visit.page"], ["visit.user"]]], "everywhere": [], "refusal": None}
    assert json.loads(check(LOG, "--json"))["partitioning"] == expected
    assert "by=&quot;visit.page&quot;" in check(LOG, "--html")


def test_check_explains_the_settings(check):
    section = " ".join(check(SHOP + PEERS).partition("\nPartitioning\n")[2].split())
    assert section.endswith('by="order.item" everywhere="peer" You must then insert the rows of peer at each partition.')


def test_check_names_the_statement_in_the_way(check):
    body = f"{SHOP}    self.stock <- (o.buyer for o in self.order)"
    line = len(class_text(body).splitlines())
    section = " ".join(check(body).partition("\nPartitioning\n")[2].split())
    assert re.fullmatch(rf"not possible: shop.py:{line}: a statement of P.sell combines rows .* hint: make the two values .*", section)
    refusal = json.loads(check(body, "--json"))["partitioning"]["refusal"]
    assert (refusal["file"].endswith("shop.py"), refusal["line"], "order.item" in refusal["message"]) == (True, line, True)


# --- cost


@pytest.fixture
def steps(monkeypatch):
    """Count how often the solver looks at a rule. Unlike time, that is the same on every machine."""
    counted = []
    narrow = LocalityConstraint.narrow

    def counting(constraint, domains):
        counted.append(None)
        assert len(counted) < 300_000, "the search explodes"
        return narrow(constraint, domains)

    monkeypatch.setattr(LocalityConstraint, "narrow", counting)
    return counted


def large_program(declarations, statements):
    return program_of("\n".join([*declarations, "@rule", "def all(self):", *(f"    {statement}" for statement in statements)]))


@pytest.mark.slow
def test_a_long_chain_of_collections(steps):
    declarations = [f't{number} = table("a, b")' for number in range(200)]
    statements = [f"self.t{number + 1} <= ((x.b, x.a) for x in self.t{number})" for number in range(199)]
    choices = partition_choices(large_program(declarations, [*statements, "self.t199 <- (x for x in self.t199 if x.a[0] == 1)"]).program_ir)
    assert choices_text(choices) == ['by="t0.a" or by="t0.b"']
    assert len(steps) < 10_000


def star(inputs):
    """Return the declarations and statements of a program in which each input can have either column as its key."""
    declarations = ['hub = table("a, b")', *(f'in{number} = interface.input("a, b")' for number in range(inputs))]
    return declarations, [f"self.hub <= (x for x in self.in{number} if x.a == x.b)" for number in range(inputs)]


@pytest.mark.slow
def test_a_contradiction_behind_many_free_choices(steps):
    declarations, statements = star(200)
    # Each of these allows both columns of `hub`. Only a search shows that they cannot hold together.
    statements += ["self.other <= self.hub", "self.hub <= ((x.b, x.a) for x in self.other)"]
    refusal = partition_choices(large_program([*declarations, 'other = table("a, b")'], statements).program_ir).refusal
    assert re.search(r"partitioned by other\.(.) and by hub\.\1,", refusal.message)
    assert len(steps) < 30_000


@pytest.mark.slow
def test_each_listed_choice_works_although_there_are_too_many_to_list(steps):
    program = large_program(*star(20))
    [choices] = partition_choices(program.program_ir).parts
    assert len(set(choices)) == MAX_CHOICES
    for keys in choices:
        assert plan_of(partitioned(program, keys)) is not None


@pytest.mark.slow
def test_two_hundred_free_choices(steps):
    [choices] = partition_choices(large_program(*star(200)).program_ir).parts
    assert len(choices) == MAX_CHOICES


@pytest.mark.slow
def test_the_largest_programs(steps):
    from bloompy_fs.rules.namenode import NameNode
    from bloompy_mr.policies import jobtracker_class
    from bloompy_paxos import MultiPaxos

    for program in (NameNode, jobtracker_class(), MultiPaxos):
        assert "cannot be partitioned: a statement of" in partition_choices(program.program_ir).refusal.message
    assert len(steps) < 10_000

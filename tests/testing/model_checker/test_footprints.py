"""A step that is cached by its footprint equals the step that the evaluator computes."""

from __future__ import annotations

from functools import cache
from random import Random

import pytest

from bloompy import exec_source
from bloompy.errors import RuleError
from bloompy.testing.model_checker import Model
from bloompy.testing.model_checker.semantics import footprint_cache, footprints
from bloompy.testing.model_checker.semantics.state_space import StateSpace
from tests.testing.model_checker.planting import plant

pytestmark = pytest.mark.slow

HEAD = """
from bloompy import Bloom, channel, interface, invariant, rule, table

class Voter(Bloom):
    lie = interface.input("a, b")
    vote = channel("@to, a, b")
    echo = channel("@to, a")
    got = table("a, b")
    last = table("a -> b")
    marks = table("a")

    @rule
    def handle(self):
        self.vote <~ (("x", lie.a, lie.b) for lie in self.lie)
        self.got <= ((m.a, m.b) for m in self.vote)
"""

RULES = [
    "self.echo <~ (('y', m.a) for m in self.vote if len(self.got(a=m.a)) >= 2)",
    "self.echo <~ (('y', m.b) for m in self.vote if len(self.got(b=m.a)) == 1)",
    "self.echo <~ (('y', m.a) for m in self.vote if (m.b, m.a) in self.got)",
    "self.echo <~ (('y', m.a) for m in self.vote if (m.a + 1, 0) not in self.got)",
    "self.echo <~ (('y', self.last[m.b].b) for m in self.vote if m.b in self.last)",
    "self.echo <~ (('y', g.b) for m in self.vote for g in self.got if g.a > m.a)",
    "self.echo <~ (('y', 7) for m in self.vote if any(g.a > m.a for g in self.got))",
    "self.echo <~ (('y', 8) for m in self.vote if 1 in self.marks)",
    "self.echo <~ ((self.me, m.b) for m in self.vote)",
    "self.echo <~ ((self.me, b) for m in self.vote for b in (m.a, m.b))",
    "self.marks <+ (e.a for e in self.echo)",
    "self.marks <= (m.b for m in self.vote if m.a)",
    "self.marks <- (m.a for m in self.vote if m.b == 2)",
    "self.last <+- ((m.a, m.b) for m in self.vote)",
    "self.last <+ ((m.b, m.a) for m in self.vote)",
    "self.last <+- ((e.a, len(self.marks)) for e in self.echo)",
    "self.last <+- ((0, m.a / 1) for m in self.vote if m.b == 1)",
    "self.last <- (e.a for e in self.echo)",
    "self.got <- ((m.b, 0) for m in self.vote)",
]

RULES_WITHOUT_FOOTPRINTS = [
    "self.marks <= (g.a for g in self.got if g.b == 1)",
    "self.echo <~ (('y', sum(g.b for g in self.got)) for m in self.vote)",
    "self.echo <~ (('y', self.step) for m in self.vote)",
]


@cache
def program(rules):
    return exec_source(HEAD + "".join(f"        {rule}\n" for rule in rules), {"__name__": "voters"})["Voter"]


def space_of(rules, lies):
    model = Model("set", atomic=True)
    for address in "xy":
        model.add(program(rules), address)
    for lie in lies:
        model.input("y", "lie", lie)
    return StateSpace(model)


def steps_of_x(space):
    """Return what each vote does in the first states of "x". Texts tell equal values of different forms apart."""
    sender, receiver = space.automata[1], space.automata[0]
    [(_, start)] = space.initial()
    votes = [sender.outcomes(space.local(start, 1), (lie.no,))[0].messages[0] for lie in sender.inputs]

    def content(local):
        return repr({table: sorted(rows) for table, rows in local.rows.items()})

    steps = {}
    queue = [space.local(start, 0)]
    for local in queue:
        for vote in votes:
            results = steps[content(local), space.messages[vote].row] = set()
            for outcome in receiver.outcomes(local, (vote,)):
                after = receiver.local_states[outcome.local]
                results.add((type(outcome.error), content(after), frozenset(repr(space.messages[no].row) for no in outcome.messages)))
                if after not in queue and len(queue) < 30:
                    queue.append(after)
    return steps


def scenario(seed):
    random = Random(seed)
    while True:
        rules = tuple(dict.fromkeys([RULES[seed % len(RULES)], *random.sample(RULES, 2 + seed // len(RULES) % 3)]))
        try:
            program(rules)
        except RuleError:
            continue
        return rules, random.sample([(a, b) for a in range(3) for b in range(3)], 5)


@cache
def evaluated(seed):
    space = space_of(*scenario(seed))
    return steps_of_x(space), space.tick_count()


def cached(seed):
    space = space_of(*scenario(seed))
    space.automata[0].use_footprints()
    return steps_of_x(space), space.tick_count()


SEED_COUNT = len(RULES)


@pytest.mark.campaign(size=SEED_COUNT)
def test_random_handlers_have_the_same_steps_with_fewer_ticks(seeds):
    assert [seed for seed in seeds if cached(seed)[0] != evaluated(seed)[0]] == []
    if seeds.are_fixed:
        assert sum(cached(seed)[1] < evaluated(seed)[1] for seed in seeds) > SEED_COUNT / 2


@pytest.mark.parametrize("rule", RULES_WITHOUT_FOOTPRINTS)
def test_a_program_with_any_other_rule_has_no_footprints(rule):
    assert footprints.footprints_of(space_of((rule,), []).automata[0].program) is None


@pytest.mark.parametrize(
    ("owner", "name", "right", "wrong"),
    [
        (footprints._Handler, "patterns", "yield from self._read_by_clauses(rule.query.body[1:])", "pass"),
        (footprints._Handler, "patterns", "yield self._pattern(written, key)", "pass"),
        (footprints._Handler, "_read_by_clauses", "yield Pattern(self._source_of(clause.collection).table)", "pass"),
        (footprints._Handler, "_read_by", "yield from self._read_by_clauses(expression.body)", "pass"),
        (footprints._Handler, "_read_by", "yield from self._read_by(part)", "pass"),
        (footprint_cache.FootprintCache, "note", "for batch in batches for channel", "for batch in batches[:1] for channel"),
        (footprint_cache.FootprintCache, "_new_bit", "self._masks[events] |= bit", "pass"),
        (footprint_cache, "_is_just_tables", " or state.forms", ""),
    ],
    ids=["clauses", "writes", "scans", "subqueries", "parts", "own messages", "new rows", "forms"],
)
def test_a_planted_mistake_is_found(owner, name, right, wrong, monkeypatch):
    plant(monkeypatch, owner, name, right, wrong)
    assert any(cached(seed)[0] != evaluated(seed)[0] for seed in range(SEED_COUNT))

"""Every row of random programs has derivations that are right and lead back to input; what does not hold is never said to follow."""

from __future__ import annotations

from collections import Counter
from functools import partial
from itertools import islice

import pytest
from attrs import evolve

from bloompy import BloomError
from bloompy.engine.provenance import backward_query, match_cache, stepwise_recursion
from bloompy.engine.provenance.answers import Derivation, Fact
from bloompy.engine.provenance.derivation_search import Prover
from bloompy.engine.provenance.why_graph_builder import prover_of
from bloompy.engine.provenance.why_not import why_not
from bloompy.engine.reference.query import NestedLoopQuery
from tests.random.campaign import case, shown
from tests.random.compare import Side
from tests.random.compiling import compiled
from tests.random.source import Source
from tests.random.streams import Input

pytestmark = pytest.mark.slow

SIZES = {"programs": 3, "views": 2, "growing": 4, "classes": 3}
"""How many programs of each family CI tries."""


def played(source: Source, stream: tuple[Input, ...]) -> Prover | None:
    """A random program after its input, with its past; None if it is refused."""
    try:
        program = compiled(source.text)
    except BloomError:
        return None
    side = Side(partial(program, provenance=True), "codegen")  # type: ignore[arg-type]  # it only makes instances
    for given in stream:
        side.tick(evolve(given, restart=False))  # which would begin another past
    return prover_of(side.machine) if side.machine.step else None


def facts_of(prover: Prover) -> list[Fact]:
    """Every row of every tick."""
    return [
        prover.fact(tick, one.name, row)
        for tick in range(1, prover.replay.last + 1)
        for one in prover.program.collections
        for row in prover.replay.at(tick)[one.name].values()
    ]


def check_founded(prover: Prover, facts: list[Fact], counts: Counter[str]) -> None:
    """Every row has a derivation, every premise holds, and there is no cycle."""
    state: dict[Fact, bool] = {}
    for root in facts:
        stack: list[tuple[Fact, bool]] = [(root, False)]
        while stack:
            fact, done = stack.pop()
            if done:
                state[fact] = True
                continue
            if fact in state:
                assert state[fact], f"{fact.text} in tick {fact.tick} leads back to itself"
                continue
            state[fact] = False
            several = prover.derivations(fact, collapse=False)
            assert several, f"{fact.text} in tick {fact.tick} has no derivation"
            stack.append((fact, True))
            for one in several:
                counts[one.how] += 1
                check_premises(prover, one)
                check_evaluates(prover, one)
                stack += [(premise, False) for premise in one.premises if not state.get(premise)]


def check_premises(prover: Prover, one: Derivation) -> None:
    """What a derivation relies on held, and what it needed absent was absent."""
    for premise in one.premises:
        assert premise.partial or prover.holds(premise), f"{premise.text} in tick {premise.tick} does not hold, below {one.fact.text}"
    for absence in one.absences:
        if absence.key is not None:
            assert absence.key not in prover.replay.at(absence.tick)[absence.collection]
        assert absence.tick <= one.fact.tick


def check_evaluates(prover: Prover, one: Derivation) -> None:
    """The rule, evaluated by the reference evaluator's query on the premises alone, derives the row.

    An aggregate also depends on what kept other bindings out of its group, which is no premise of a row: there the whole tick counts.
    """
    if one.rule is None or prover.program.schemas[one.fact.collection].lattices:
        return
    tick = one.fact.tick - 1 if one.how == "next" else one.message.tick if one.message is not None else one.fact.tick
    facts = {declared.name: {} for declared in prover.program.collections}
    for premise in one.premises:
        assert premise.tick == tick
        facts[premise.collection][prover.program.schemas[premise.collection].key_of(premise.row)] = premise.row
    rules = [rule for rule in prover.rules[one.fact.collection] if prover.rule(rule) == one.rule]
    if any(prover.query(rule).grouping for rule in rules):
        facts = prover.replay.at(tick)
    # No tick stores the values that a recursion asks a subquery for, so we give these to the subquery's original rule.
    inlined = {taken.head: taken for rule in prover.replay.program.rules for taken in rule.taken}
    if one.fact.collection in inlined and prover.program.by_name[one.fact.collection].form:
        rules = [inlined[one.fact.collection]]
        facts = {name: facts[name] for name in prover.program.by_name} | {rules[0].query.body[0].collection: {0: one.fact.row[:-1]}}
    rows = [
        row for rule in rules for row in NestedLoopQuery(rule, prover.program, prover.replay.environment).rows(facts, prover.batch(tick))
    ]
    assert one.fact.row in rows, f"{one.fact.text} does not follow from {[premise.text for premise in one.premises]} by {one.rule.text}"


def check_lacking(prover: Prover, counts: Counter[str]) -> None:
    """Rows that held in an earlier tick and not in the last, and rows that never did: no rule is said to derive one."""
    last = prover.replay.last
    for one in prover.program.collections:
        now = prover.replay.at(last)[one.name]
        rows = [
            row
            for before in range(1, last)
            for row in prover.replay.at(before)[one.name].values()
            if now.get(one.schema.key_of(row)) != row
        ]
        for row in islice(dict.fromkeys(rows), 5):
            found = why_not(prover, one.name, row)
            counts["asked why not"] += 1
            assert found.reasons or found.attempts, f"nothing is said about {one.name}{row}"
            for below in found.walk():
                for attempt in below.attempts:
                    assert attempt.steps
                    assert not attempt.steps[-1].met
                    allowed = prover.program.schemas[below.collection].lattices or attempt.how == "message"
                    assert attempt.reached < 1 or allowed, str(found)
            assert str(found)


REGRESSIONS = {"views": [852192590], "classes": [448987114]}


@pytest.mark.parametrize("family", [pytest.param(family, marks=pytest.mark.campaign(size=size, regressions=REGRESSIONS.get(family, []))) for family, size in SIZES.items()])
def test_every_row_is_founded_in_its_input(family, seeds):
    counts: Counter[str] = Counter()
    for seed in seeds:
        source, stream = case(seed, family)
        prover = played(source, stream[:8])
        if prover is not None:
            try:
                check_founded(prover, facts_of(prover), counts)
                check_lacking(prover, counts)
            except Exception as error:
                raise AssertionError(f"seed {seed}\n{shown(source, stream[:8])}") from error
    if seeds.are_fixed:
        assert counts["rule"] > 6
        assert counts["stayed"] + counts["merged"] > 6


def all_derivations(source: Source, stream: tuple[Input, ...]) -> dict[Fact, set]:
    """The kind, premises and absences of each derivation of each row, in no order."""
    prover = played(source, stream)
    return {
        fact: {(one.how, frozenset(one.premises), frozenset(one.absences)) for one in prover.derivations(fact, collapse=False)}
        for fact in (facts_of(prover) if prover else ())
    }


REGRESSIONS = {"views": [852192590], "classes": [448987114]}


@pytest.mark.parametrize("family", [pytest.param(family, marks=pytest.mark.campaign(size=size, regressions=REGRESSIONS.get(family, []))) for family, size in SIZES.items()])
def test_the_shortcuts_find_the_same_derivations_as_plain_loops(family, seeds, monkeypatch):
    def derivations_with(few_rows):
        monkeypatch.setattr(backward_query, "FEW_ROWS", few_rows)
        monkeypatch.setattr(match_cache, "FEW_ROWS", few_rows)
        return all_derivations(source, stream[:8])

    for seed in seeds:
        source, stream = case(seed, family)
        with_shortcuts = derivations_with(few_rows=0)
        with monkeypatch.context() as patch:
            patch.setattr(stepwise_recursion, "_recursive_scans", lambda *_: None)
            assert derivations_with(few_rows=10**9) == with_shortcuts, f"seed {seed}\n{shown(source, stream[:8])}"

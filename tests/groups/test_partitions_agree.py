"""Each way to partition a random program gives the rows and messages of the whole program, tick by tick."""

from __future__ import annotations

import warnings
from collections import Counter
from itertools import product
from random import Random

import pytest
from attrs import evolve

from bloompy.engine.input_checks import staged_rows
from bloompy.errors import RuleError, UsageError
from bloompy.language.analysis.partitioning import key_search
from bloompy.language.analysis.partitioning.choices import partition_choices
from bloompy.language.analysis.partitioning.equal_terms import Terms
from bloompy.language.analysis.partitioning.rule_accesses import RuleAccesses
from bloompy.program import machine_of
from bloompy.runtime.groups import partitioning
from bloompy.runtime.groups.membership import Membership
from bloompy.stages import partitioned
from bloompy.values import partition_hash
from bloompy.values.partition_hash import PartitionKey
from tests.groups.keyed_programs import ClassGenerator, Generator, WideGenerator
from tests.misleading import misleading_rules_accepted
from tests.random.campaign import case
from tests.random.compare import _class_or_error

pytestmark = pytest.mark.slow

ME = "n1"
LAYOUT = (("a",), ("b",), ("c",))


def difference(whole_class, split_class, ticks):
    """Run both on the same input, a list of (time, operations). Return (the first difference or "", how many ticks were compared)."""
    whole = machine_of(whole_class(ME, evaluator="naive"))
    members = [Membership(split_class(ME), LAYOUT, member) for [member] in LAYOUT]
    parts = [machine_of(member.program) for member in members]
    owners = members[0].owners
    sent_so_far = set()
    expected_violations = set()
    violations = set()
    whole.evaluator.on_violation = lambda violation: expected_violations.update(violation.rows)
    for part in parts:
        part.evaluator.on_violation = lambda violation: violations.update(violation.rows)

    def at_owners(name, operation, row):
        [staged] = staged_rows(whole.program.by_name[name], operation, (row,), ME)
        owner = owners.of_staged(whole.program.by_name[name], staged)
        return [parts[owner or 0]] if owner is not None or not owners.is_copied(name) else parts

    count = 0
    for now, operations in ticks:
        for operation, name, rows in operations:
            for row in rows:
                try:
                    machines = [*at_owners(name, operation, row), whole]
                except UsageError:  # Only the rules may fill this collection.
                    continue
                for machine in machines:
                    machine.stage(name, operation, (row,))
        batch = whole.take(now)
        try:
            expected = whole.run(batch)
        except Exception:
            # The tick is rolled back. Rows of different partitions need not conflict, so the partitions drop the same input untried.
            for part in parts:
                part.take(now)
            expected_violations &= violations
            continue
        try:
            results = [part.run(evolve(part.take(now), rand=batch.rand)) for part in parts]
        except Exception as error:
            return f"tick {count + 1} raises {error!r} at a partition", count
        # The partitions do not check an invariant that spans them.
        if violations - expected_violations or (violations != expected_violations and not partitioning.plan_of(split_class).spanning):
            return f"in tick {count + 1}, the invariants report {violations} instead of {expected_violations}", count
        expected_sent = {(name, row) for name, rows in expected.sent.items() for row in rows}
        sent = {(name, row) for tick in results for name, rows in tick.sent.items() for row in rows}
        sent_so_far |= expected_sent
        # A second partition may come to derive a standing message that the first has sent already. That is a repeated message.
        if not expected_sent <= sent <= sent_so_far:
            return f"tick {count + 1} sends {sorted(map(repr, sent ^ expected_sent))}", count
        for collection in whole.program.collections:
            name = collection.name
            if collection.kind in ("temporary", "stdio"):
                continue
            held = [set(part.evaluator.read(name).values()) for part in parts]
            rows = set(whole.evaluator.read(name).values())
            if set().union(*held) != rows or (owners.is_copied(name) and any(part_rows != rows for part_rows in held)):
                return f"after tick {count + 1}, {name} has {held} instead of {rows}", count
            if any(owners.of_row(name, row) not in (None, index) for index, part_rows in enumerate(held) for row in part_rows):
                return f"after tick {count + 1}, a row of {name} is at the wrong partition: {held}", count
        for name, row in sorted(expected_sent, key=repr):
            address = whole.program.schemas[name].address
            if whole.program.by_name[name].kind == "loopback":
                whole.deliver(name, row)
            elif address is not None and row[address] == ME:
                for machine in (whole, parts[owners.of_row(name, row) or 0]):
                    machine.deliver(name, row)
        for part, tick in zip(parts, results, strict=True):
            for name, rows in tick.sent.items():
                for row in rows if whole.program.by_name[name].kind == "loopback" else ():
                    part.deliver(name, row)
        count += 1
    return "", count


def split_classes(program, random):
    """Return the program partitioned in up to three of the ways that the analysis offers."""
    choices = partition_choices(program.program_ir)
    ways = list(product(*(random.sample(part, min(len(part), 3)) for part in choices.parts[:6]), *(part[:1] for part in choices.parts[6:])))
    chosen = random.sample(ways, min(len(ways), 3)) if choices.refusal is None else []
    return [partitioned(program, by=[key for keys in way for key in keys], everywhere=choices.everywhere) for way in chosen]


def random_case(seed, with_classes=False):
    """Return the text of a program, its class or None, and its input. One in four is from the generators that test the evaluator."""
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore", SyntaxWarning)
        if seed % 4 == 3:
            source, stream = case(seed, "classes" if with_classes else ("programs", "views", "growing")[seed % 3])
            program = _class_or_error(source.text)
            ticks = [(given.now, given.operations) for given in stream]
            return source.text, program if isinstance(program, type) and "nan" not in repr(ticks) else None, ticks
        generator = (ClassGenerator if with_classes else (WideGenerator, Generator)[seed % 2])(Random(seed))
        ticks = [(0.4 * step, generator.operations(ME)) for step in range(14)]
        try:
            return generator.text, generator.program(), ticks
        except RuleError:
            return generator.text, None, ticks


def compare(seeds, with_classes=False):
    """Compare the program of each seed with its partitions. Return counts of what the comparisons covered."""
    counts = Counter()
    for seed in seeds:
        text, program, ticks = random_case(seed, with_classes)
        classes = split_classes(program, Random(seed)) if program else []
        counts["accepted" if classes else "refused"] += 1
        for split in classes:
            problem, compared = difference(program, split, ticks)
            assert not problem, f"seed {seed}, by {split.__group__.by}: {problem}\n{text}"
            plan = partitioning.plan_of(split)
            counts.update(ways=1, ticks=compared, guarded=bool(plan.guards), in_tuples=any(key.path for key in plan.keys.values()))
            counts.update(spanning=bool(plan.spanning), checked=any(rule.kind == "invariant" for rule in split.program_ir.rules))
    return counts


@pytest.mark.campaign(size=120)
def test_random_programs(seeds):
    counts = compare(seeds)
    if seeds.are_fixed:
        assert counts["accepted"] >= 40
        assert min(counts["refused"], counts["guarded"], counts["in_tuples"]) >= 5
        assert min(counts["spanning"], counts["checked"]) >= 1
        assert counts["ticks"] > 8 * counts["ways"]


@pytest.mark.campaign(size=16)
def test_random_programs_with_classes(seeds):
    counts = compare(seeds, with_classes=True)
    if seeds.are_fixed:
        assert counts["accepted"] >= 6
        assert min(counts["guarded"], counts["in_tuples"]) >= 1
        assert counts["ticks"] > 8 * counts["ways"]


def test_the_comparison_notices_equal_instances_with_different_owners(monkeypatch):
    # `repr` would not do as the mistake: whether equal instances have different texts depends on the hash seed.
    monkeypatch.setattr(partition_hash, "_stand_in", id)
    with pytest.raises(AssertionError, match=r"seed \d+, by"):
        compare(range(200), with_classes=True)


@pytest.mark.parametrize("mistake", ["no guards", "another key"])
def test_the_comparison_notices_a_wrong_plan(mistake, monkeypatch):
    right_plan = partitioning.partition_plan

    def wrong_plan(program, by, everywhere):
        plan = right_plan(program, by, everywhere)
        if mistake == "no guards":
            return evolve(plan, guards={})
        others = {name: PartitionKey((key.column + 1) % program.schemas[name].width) for name, key in plan.keys.items() if name == "request"}
        return evolve(plan, keys={**plan.keys, **others})

    monkeypatch.setattr(partitioning, "partition_plan", wrong_plan)
    with pytest.raises(AssertionError, match=r"seed \d+, by"):
        compare(range(120))


def _without_probes(record_read):
    return lambda self, name, columns, role, scope: record_read(self, name, columns, role, scope) if role == "scan" else None


def _without_head(init):
    def planted(self, *arguments):
        init(self, *arguments)
        self.accesses = [access for access in self.accesses if access.role != "head"]

    return planted


# For each mistake: the owner and name of a function, and what makes a wrong function of the right one.
PLANTED = {
    "negations and lookups do not count": (RuleAccesses, "_record_read", _without_probes),
    "heads do not count": (RuleAccesses, "__init__", _without_head),
    "groups do not count": (RuleAccesses, "_find_group_terms", lambda _: lambda self, head: None),
    "a guard may compute what the rule skips": (RuleAccesses, "_skippable_term", lambda _: RuleAccesses._term),
    "all items of a tuple are equal": (Terms, "item", lambda item: lambda self, term, *path: _first_item(item, self, term, path)),
    "a scratch is where its invariant looks": (key_search.KeySearch, "feeders_of", lambda _: lambda self, invariant: []),
    "unread tables need no key": (key_search, "_keeps_rows", lambda _: lambda collection: False),
    "1 and 1.0 hash differently": (partition_hash, "digest", lambda digest: lambda value: digest(repr(value))),
}
LATE_SEEDS = {"groups do not count": 40, "a scratch is where its invariant looks": 70}
"""The first seeds that show the rare mistakes. To save time, the search for these begins there."""


def _first_item(item, terms, term, path):
    for index in path:
        terms.items[term, index] = term = item(terms, term, 0)
    return term


@pytest.mark.parametrize("mistake", PLANTED)
def test_the_comparison_notices_a_wrong_analysis(mistake, monkeypatch):
    owner, name, spoil = PLANTED[mistake]
    monkeypatch.setattr(owner, name, spoil(getattr(owner, name)))
    with pytest.raises(AssertionError, match=r"seed \d+, by") as caught:
        compare(range(LATE_SEEDS.get(mistake, 0), 900))
    print(mistake, str(caught.value).partition("\n")[0][:150])

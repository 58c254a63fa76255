"""Drops the changed rows that flip no answer of a rule's tests, before they are joined with the bindings that ask these tests.

`planning/keyed_tests.py` finds the tests. The check is only a shortcut, so it is skipped wherever the join itself is cheap. If a test
raises an error, its key counts as flipped, so the rule itself raises the error if some binding asks for that key.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from itertools import compress, islice, repeat
from operator import is_not, itemgetter
from typing import Any

from bloompy.engine.planning.join_paths import rows_along
from bloompy.engine.planning.keyed_tests import KeyedTest, Stage, scan_test, stages_of
from bloompy.engine.planning.query_planner import Probe, ScanAll, plan
from bloompy.engine.rows.relation import Relation
from bloompy.engine.rows.tick_types import PlainRow
from bloompy.engine.rule_codegen.single_rule_runner import RuleRunner
from bloompy.language.ir.nodes import Clause, Exists

MANY = 16
"""A changed row is only checked if its join could read more rows than this."""

type Changed = list[tuple[int, Relation]]
"""Changed relations, each with the position of its scan or the number of its site."""
type Loops = list[tuple[Relation, tuple[int, ...]]]
"""The loops of a join: the relation that each reads, and the columns by which it probes that relation."""


class FlipFilter:
    """Checks the changes of one rule's inputs. Each scan and site is analysed when it first changes."""

    def __init__(self, runner: RuleRunner) -> None:
        self._runner = runner
        self._schemas = runner.workspace.schemas
        self._relations = runner.workspace.relations
        self._scans: dict[int, tuple[Loops, KeyedTest | None]] = {}
        self._sites: dict[int, tuple[Loops, list[Stage], int]] = {}

    def of_scans(self, scans: Changed) -> Changed:
        """Return the changed scans without the upserts that make no difference to the rule."""
        remaining = []
        for position, relation in scans:
            if relation.deleted and relation.inserted:
                if position not in self._scans:
                    query = self._runner.derivation.query
                    test = scan_test(query, position, self._schemas)
                    self._scans[position] = self._loops(query.body, position) if test else [], test
                loops, test = self._scans[position]
                if test is not None and _most_rows(loops) > MANY:
                    relation = self._without_idle_upserts(position, relation, test)
            if relation.deleted or relation.inserted:
                remaining.append((position, relation))
        return remaining

    def _without_idle_upserts(self, position: int, relation: Relation, test: KeyedTest) -> Relation:
        """Return a relation whose delta lacks the pairs of rows that the rule can't tell apart."""
        key_of = _getter(test.joined)
        old, new = (
            [*zip(map(key_of, rows), self._runner.answers(position, None, rows, False), strict=True)]
            for rows in (relation.deleted, relation.inserted)
        )
        same = set(old).intersection(new)
        deleted = [row for row, answer in zip(relation.deleted, old, strict=True) if answer not in same]
        return relation.with_delta(deleted, [row for row, answer in zip(relation.inserted, new, strict=True) if answer not in same])

    def of_sites(self, sites: Changed) -> Changed:
        """Return the changed sites, with one deleted and one inserted row at most for each key that has flipped."""
        remaining = []
        for number, relation in sites:
            loops, stages, last_number = self._sites.get(number) or self._analyse_site(number)
            deleted = relation.deleted
            inserted = relation.inserted
            # Without a join, the whole rule runs only once, however many rows have changed.
            runs = 1 if self._runner.sites[number].clauses is not None else len(deleted) + len(inserted)
            if not stages or _most_rows(loops) <= MANY * runs:
                remaining.append((number, relation))
                continue
            for stage in stages:
                if stage.path != () and (deleted or inserted):
                    inserted = self._affected_rows(stage, [*deleted, *inserted])
                    deleted = []
                deleted = deleted and self._flipping(stage, deleted)
                inserted = inserted and self._flipping(stage, inserted)
            if deleted or inserted:
                remaining.append((last_number, relation.with_delta(deleted, inserted)))
        return remaining

    def _analyse_site(self, number: int) -> tuple[Loops, list[Stage], int]:
        """Return the loops of a site's own join, its stages, and the number of the site that joins the rows of the last stage."""
        runner = self._runner
        body = runner.derivation.query.body
        site = runner.sites[number]
        loops = self._loops((*body, *site.clauses), len(body) + site.driver) if site.clauses else self._loops(body, None)
        stages = stages_of(number, runner.sites, self._schemas) if loops else []
        last_site = stages[-1].test.site if stages else None
        self._sites[number] = loops, stages, number if last_site is None else runner.number_of(last_site)
        return self._sites[number]

    def _loops(self, body: tuple[Clause, ...], driver: int | None) -> Loops:
        """Plan a join, and return its loops."""
        layouts = self._runner.workspace.layouts.for_inspection()
        steps = [step for step in plan(body, layouts, driver) if isinstance(step, Probe | ScanAll) and layouts.is_loop(step)]
        return [(self._relations[step.scan.collection], step.columns if isinstance(step, Probe) else ()) for step in steps]

    def _affected_rows(self, stage: Stage, changed: list[PlainRow]) -> list[PlainRow]:
        """Return the rows of a stage's own relation whose part in its test depends on the `changed` rows of another relation."""
        all_rows = self._relations[stage.test.scan.collection].rows.values()
        rows = all_rows if stage.path is None else rows_along(stage.path, changed, self._relations)
        return [*rows] if stage.test.key else [*islice(rows, 1)]

    def _flipping(self, stage: Stage, rows: list[PlainRow]) -> list[PlainRow]:
        """Return the rows for which the answer of a test has flipped, without those that would find the same bindings again."""
        if stage.test.answer is not None:
            rows = _one_for_each(stage.test.key, rows)
            old = self._runner.answers(None, stage.number, rows, True)
            if isinstance(self._runner.sites[stage.number].enclosing[-1], Exists) and None in old:
                rows = [*compress(rows, map(is_not, old, repeat(None)))]
                old = [*filter(partial(is_not, None), old)]
            new = self._runner.answers(None, stage.number, rows, False)
            rows = [*compress(rows, map(is_not, old, new, strict=True))]
        return _one_for_each(stage.test.joined, rows)


def _one_for_each(columns: tuple[int, ...], rows: list[PlainRow]) -> list[PlainRow]:
    """Return one row for each value in some columns, in the order in which the values first appear."""
    return rows if len(rows) < 2 else [*dict(zip(map(_getter(columns), rows), rows, strict=True)).values()]


def _most_rows(loops: Loops) -> int:
    """Return an upper bound on the rows that a join reads for one changed row, in the old state or in the new."""
    most = 1
    for relation, columns in loops:
        size = relation.size + len(relation.deleted)
        if columns and size > MANY and type(index := relation.index(columns)) is dict:
            size -= max(0, len(index) - 1)  # Each of the other buckets has at least one row.
        most *= size
    return most


def _getter(columns: tuple[int, ...]) -> Callable[[PlainRow], Any]:
    """Return a function that extracts some columns, or none, from a row."""
    return itemgetter(*columns) if columns else itemgetter(slice(0))

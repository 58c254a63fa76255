"""Refuses a run in which a function has kept state that its code doesn't show, as with `heapq.heappush(HEAP, value)`.

Rules by columns call a function only once for each distinct input, and in any order. A rule whose code visibly keeps state is therefore
evaluated row by row. This module notices all other changes afterwards, as a worker does after each task.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import ModuleType
from typing import Any

from bloompy.base.user_code.kept_state import changed_variables, state_in
from bloompy.base.user_code.objects import MISSING, SCALARS
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.engine.names.references import add_rule, named_by_query
from bloompy.engine.rows.tick_types import Environment
from bloompy.errors import MisleadingRule
from bloompy.language.ir.nodes import Rule
from bloompy_mr.flows.report import Run


@contextmanager
def refusing_unseen_state(rules: Iterable[Rule], environment: Environment, report: Run) -> Iterator[None]:
    """Raise MisleadingRule at the end of the block if the rules have changed such state, and some step has gone by columns."""
    named = [(name, value, rule) for rule in rules for name, value in _seemingly_constant(rule, environment)]
    if not named:
        yield
        return
    from bloompy_mr.jobs.state_watch import Effect, StateWatch  # Imported late, because most flows have nothing to watch.

    watch = StateWatch((name, value) for name, value, _ in named)
    yield
    if any(step.by_columns for step in report.steps):
        for change in watch.changes():
            if change.effect is Effect.KEPT:
                rule = next((rule for name, _, rule in named if change.name.startswith(name)), named[0][2])
                message = f"a function keeps state in {change.name}, but for a large input it isn't called once for each row, nor in order"
                hint = "use an aggregate such as agg.top or agg.count, or a key; to call it for each row in memory, use tick() instead"
                raise MisleadingRule(message, rule.span, hint=hint)


def _seemingly_constant(rule: Rule, environment: Environment) -> Iterator[tuple[str, Any]]:
    """Yield the names and values of the data that a rule's code mentions, unless that code visibly changes some."""
    walk = Walk(QUICK_ITEMS)
    add_rule(walk, rule.scope, named_by_query(rule.query), environment)
    if state_in(walk) or any(changed_variables(walk)):
        return
    for reached in walk.reached:
        value = reached.value
        # The walk has followed code already, and a rule that uses an iterator calls its functions for each row.
        is_known = callable(value) or isinstance(value, ModuleType | Iterator)
        if reached.use is not None and not (is_known or reached.is_internal or value is MISSING or type(value) in SCALARS):
            yield reached.name, value

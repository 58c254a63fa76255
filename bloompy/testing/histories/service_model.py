"""Builds the model of `models.service`, and explains why a history doesn't fit it.

The model is the class alone (`lone_service.py`), so a history that fits it is linearizable, whatever the class does. The converse needs
care: the class alone has no clock and no peers, and never has two calls at once. If a history that doesn't fit has an answer which may
depend on any of these, the verdict is therefore "unknown", and says what to write.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from typing import Any

from bloompy.base.human_readable_text import listed
from bloompy.program import Bloom, machine_of
from bloompy.testing.histories.history import History
from bloompy.testing.histories.linearization_search import LinearizationSearch
from bloompy.testing.histories.lone_service import NO_ANSWER, LoneService, Tables
from bloompy.testing.histories.models import INCONSISTENT, Diagnosis, Model
from bloompy.testing.histories.operation import Operation
from bloompy.testing.histories.search_budget import SearchBudget
from bloompy.testing.histories.service_calls import observers_of, subjects_of, waiting_operations
from bloompy.testing.histories.service_dependencies import hidden_dependencies

_RESTART = Operation("", "a restart", status="info")
"""A crash and a restart of the node. Like any operation whose outcome is unknown, it may take effect at any time, or never."""
_MAX_RESTARTS = 3
_RESTART_CONFIGURATIONS = 200_000

_STEP_COST = 50
"""Running a call takes about as long as a search needs for this many configurations."""

_REMEDY = (
    "{} is compared with itself running alone, with one call at a time and a clock that stands still. If clients shouldn't notice any "
    "difference, this is a bug. Otherwise, choose other calls with model.add_client(address, service, *calls, times=None), or name a "
    "class that answers as they expect with model.linearizable(service, against=…), or check the history with a Model of your own."
)


def service_model(instance: Bloom, *, knows_address: bool, other_influences: Callable[[], Iterable[str]] = tuple) -> Model:
    """Return the model that runs an instance alone.

    Args:
        instance: a service that has not ticked yet.
        knows_address: whether it has the same address as the real service.
        other_influences: returns a phrase for everything that may change the real service, and that its history leaves out.
    """
    spec = _ServiceSpecification(instance, knows_address, other_influences)
    alone = spec.alone
    return Model(
        f"service {type(instance).__name__}",
        alone.initial,
        spec.step,
        observes=spec.observes,
        show=alone.describe,
        process_matters=False,
        step_cost=_STEP_COST,
        diagnose=spec.diagnose,
    )


class _ServiceSpecification:
    """The functions of the model for one service."""

    def __init__(self, instance: Bloom, knows_address: bool, other_influences: Callable[[], Iterable[str]]) -> None:
        self._service = service = type(instance)
        subjects_of(service)  # This raises an error for a class that is no service.
        self._observers = observers_of(service)
        self._machine = machine_of(instance)
        self._knows_address = knows_address
        self._other_influences = other_influences
        self.alone = LoneService(instance)

    def observes(self, operation: Operation) -> bool:
        return operation.function in self._observers

    def step(self, tables: Tables, operation: Operation) -> Any:
        """Apply a call. One that waits takes effect at a moment when the class would answer it at once, like the `acquire` of a lock."""
        after, result = self.alone.outcome(tables, operation.function, operation.argument)
        if result is NO_ANSWER or not operation.returned(result):
            return INCONSISTENT
        return tables if self.observes(operation) else after

    def diagnose(self, history: History) -> Diagnosis:
        """Explain a history that ends with its first wrong answer."""
        cause = self._lost_rows(history)
        left_out = (f"the history leaves out {influence}" for influence in self._other_influences())
        doubt = next(chain(self._hidden_dependencies(history), self._waits(history), left_out), None)
        return Diagnosis(cause) if doubt is None else Diagnosis(cause, doubt, _REMEDY.format(self._service.__name__))

    def _hidden_dependencies(self, history: History) -> Iterator[str]:
        # Any answer counts, and not only the last. An earlier one may have forced the search into an order that never happened.
        answered = dict.fromkeys(operation.function for operation in reversed(history.operations) if operation.ok)
        for name, phrases in hidden_dependencies(self._machine, answered, self._knows_address).items():
            yield f"{name} depends on {listed(phrases)}"

    def _waits(self, history: History) -> Iterator[str]:
        """Yield a phrase for each call that may have had an effect while it waited, as those of a barrier do."""
        names = waiting_operations(self._service)
        waiting = (operation for operation in history if operation.function in names)
        doubtful = (call for call in waiting if not call.ok or any(_overlap(call, other) for other in history if other is not call))
        for call in doubtful:
            yield f"{call.function} may have had an effect while it waited"

    def _lost_rows(self, history: History) -> str:
        """If the history would be right had the node crashed, return a sentence that names the tables which it lost."""

        def step(tables: Tables, operation: Operation) -> Any:
            if operation is not _RESTART:
                return self.step(tables, operation)
            try:
                return self.alone.after_restart(tables)
            except Exception:  # A bootstrap rule fails on these rows, so the node could not have come back.
                return INCONSISTENT

        model = Model("restarting service", self.alone.initial, step, observes=self.observes, process_matters=False, step_cost=_STEP_COST)
        outcome = LinearizationSearch([*[_RESTART] * _MAX_RESTARTS, *history], model).run(SearchBudget(_RESTART_CONFIGURATIONS, None))
        lost: set[str] = set()
        tables = self.alone.initial
        for operation in outcome.order:
            after = step(tables, operation)
            if operation is _RESTART:
                lost |= {name for name, old, new in zip(self.alone.table_names, tables, after, strict=True) if old != new}
            tables = after
        declared = self._machine.program.by_name
        if volatile := sorted(name for name in lost if not declared[name].durable):
            return f"The answers would fit if a crash had lost the rows of {listed(volatile)}. If they must survive, write durable=True."
        if lost:
            return f"The answers would fit if a restart had changed the rows of {listed(sorted(lost))}, as a bootstrap rule may."
        if delayed := [name for name in self.alone.table_names if declared[name].delayed]:
            return f'A crash can undo acknowledged changes of {listed(delayed)}, because of durable="delayed".'
        return ""


def _overlap(first: Operation, second: Operation) -> bool:
    return not (first.precedes(second) or second.precedes(first))

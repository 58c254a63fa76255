"""Notes the order in which calls reach their services, which is nearly always an order that explains their answers.

Without that hint, a check may take exponential time on a correct history. If two pushes to a queue overlap, for example, only a much later
pop shows which came first, and by then the search has guessed the order of many other pairs.
"""

from __future__ import annotations

from attrs import evolve

from bloompy.engine.rows.tick_types import TickBatch
from bloompy.runtime.services.protocol import protocol_of
from bloompy.testing.histories import History, Operation, Recorder
from bloompy.testing.histories.service_calls import observers_of, waiting_operations
from bloompy.testing.model_checker.description.model import ModelDescription


class _AnyResult:
    """The result of a call that has run, but whose client never got the answer."""

    def __eq__(self, other: object) -> bool:
        return True


class ArrivalOrder:
    """The calls of one run that change a service, and that do so in the tick in which they first arrive."""

    def __init__(self, model: ModelDescription, recorder: Recorder) -> None:
        self._recorder = recorder
        self._functions: dict[str, frozenset[str]] = {}  # for each client, the names of such operations at its service
        self._channels: set[str] = set()  # the channels of their requests
        for client, service in model.services_called.items():
            cls = model.members[model.number(service)].program_class
            operations = protocol_of(cls).operations
            self._functions[client] = frozenset(operations) - observers_of(cls) - waiting_operations(cls)
            self._channels |= {operations[name].channels[-1].name for name in self._functions[client]}
        self._invocations: dict[str, int] = {}  # for each caller, the position of its call's beginning in the history
        self._arrivals: dict[int, int] = {}  # for these positions, the length of the history when the call arrived; in that order

    def ticked(self, address: str, batch: TickBatch) -> None:
        """Take note of the calls that begin or arrive in a tick."""
        if address in self._functions:
            for caller, *_ in batch.events.get("call", ()):
                self._invocations[caller] = self._recorder.last_invocation(address)
        for channel, rows in batch.events.items():
            for _, _, caller, *_ in rows if channel in self._channels else ():
                if caller in self._invocations:
                    self._arrivals.setdefault(self._invocations[caller], self._recorder.event_count)

    def narrowed(self, history: History) -> History:
        """Return a history in which each of these calls happens at the moment of its arrival, and one that never arrived is missing.

        If the result is linearizable, so is the original, even if we have noted the wrong moments. An operation only ever gets a part of
        its own interval, and one with an unknown outcome may anyway take effect with any result, or never.
        """
        ranks = {invoked: rank for rank, invoked in enumerate(self._arrivals)}
        scale = 2 * len(ranks) + 1  # This leaves room for all arrivals between any two events.
        operations: list[Operation] = []
        for operation in history:
            event_count = self._arrivals.get(operation.invoked)
            end = operation.completed
            if event_count is not None and (operation.unknown or (operation.ok and event_count <= (end or 0))):
                moment = (event_count - 1) * scale + 2 * ranks[operation.invoked] + 1
                result = operation.result if operation.ok else _AnyResult()
                operations.append(evolve(operation, status="ok", result=result, invoked=moment, completed=moment + 1))
            elif not (operation.unknown and operation.function in self._functions.get(str(operation.process), ())):
                operations.append(evolve(operation, invoked=operation.invoked * scale, completed=None if end is None else end * scale))
        return History(operations)

"""The methods with which a test calls the services of a model. `service_clients.py` has the nodes that make these calls."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from bloompy.errors import UsageError
from bloompy.program.services import offers_of
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.description.stimuli import TimerFiring
from bloompy.testing.model_checker.description.work import WorkDescription

if TYPE_CHECKING:
    pass


class ServiceDescription(WorkDescription):
    """A description to which a test can add the clients of services."""

    def add_client(self, address: str, service: str, *calls: str | tuple[str, Mapping[str, Any]], may_time_out: bool = False) -> None:
        """Add a node that calls the operations of a service and reads its public collections, one call at a time.

            model.add(Office, "office")
            model.add_client("ann", "office", ("book", {"seat": 7, "buyer": "ann"}), ("sold", {"seat": 7}))

        Like the client of `connect`, it repeats a request until it has the answer, so its calls survive `loss` and crashes of the service.

        In the history for `every_history`, a call's argument is its only argument, the tuple of all of them, or None. If the operation
        raises an exception, the result is a `Raised`. A read has its `(column, value)` pairs as the argument, and returns a set of rows.

        Args:
            address: the address of the new node.
            service: the address of a node that you have already added.
            *calls: for each call, the name of an operation or public collection, and a dict with its arguments or with the values to
                select. If the dict would be empty, the name is enough.
            may_time_out: whether the client may give up on a call at any time, and move on to the next. It withdraws a call that waits.

        Raises:
            UsageError: the service doesn't exist, or doesn't offer one of the names.
            TypeError: a call doesn't match the signature of its operation.
            RowError: an argument has the wrong type.
        """
        __tracebackhide__ = True
        # Most models have no service, so we import this module on first use.
        from bloompy.testing.model_checker.description.service_clients import asking, scripted_client

        cls = self.members[self.number(service)].program_class
        if not offers_of(cls):
            hint = "declare an @operation, or a table with public=True; for raw channels, use model.client"
            raise UsageError(f"{service} runs {cls.__name__}, which offers nothing to clients", hint=hint)
        if not calls:
            raise UsageError(f"the client {address!r} makes no calls", hint='pass them after the service, as in ("book", {"seat": 7})')
        script = [asking(cls, (service, address, f"{address}/{no}"), call, may_time_out) for no, call in enumerate(calls, 1)]
        asks = (ask for _, ask in script)
        self.add(scripted_client(cls), address)
        self.client(address, [operation for operation, _ in script], lambda *_: next(asks), may_time_out=may_time_out)
        if not may_time_out:
            self._resting_clients.append(self.number(address))
        elif any(again is not None for _, ask in script for *_, again in [ask.row]):
            self._let_client_repeat(self.number(address))
        self._let_clients_repeat()

    def _let_clients_repeat(self) -> None:
        """Let the clients of services repeat their requests once the model can lose one. Until then, that would only add states."""
        forgets_waiters = any(stimulus.collection == WAITERS for member in self.members for stimulus in member.inputs)
        while self._resting_clients and (self.loss or self.crashes or forgets_waiters):
            self._let_client_repeat(self._resting_clients.pop())

    def _let_client_repeat(self, node: int) -> None:
        from bloompy.testing.model_checker.description.service_clients import REPEAT_TIMER

        if self.until_s is None:
            inputs = self.members[node].inputs
            inputs.append(TimerFiring(-1 - len(inputs), node, REPEAT_TIMER, None))

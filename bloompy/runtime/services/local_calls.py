"""`OperationHandle`: an operation as an attribute of an instance. Calling it runs the ticks that a node would run for that call."""

from __future__ import annotations

from typing import Any, Self

from bloompy.engine.machine import Machine
from bloompy.errors import UsageError, Withdrawn
from bloompy.language.compiler.operations import Operation
from bloompy.language.declarations import Collection, CollectionHost
from bloompy.runtime.services.protocol import CALL_RECORDS, RESPONSE, WITHDRAWN, protocol_of
from bloompy.runtime.services.remote_operations import checked_arguments, result_of
from bloompy.schema import PlainRow

_CALLER = "by hand"


class OperationHandle(Collection[Any, *tuple[Any, ...]]):
    """An operation of a program. Call it like a method, or read the calls of the last tick as those of any collection.

    Attributes:
        reply: the answers of the last tick.
        waiting: with `waits=True`, the calls that wait for an answer.
    """

    @classmethod
    def of(cls, name: str, operation: Operation[..., Any], host: CollectionHost) -> Self:
        """Return the handle for the operation with this full name."""
        handle = cls("input", operation.schema, operation.span).bind(name, host)
        attributes = vars(handle)
        attributes |= {"__doc__": operation.__doc__, "__signature__": operation.__signature__}
        for part, schema in operation.parts.items():
            attributes[part] = Collection("scratch", schema, operation.span).bind(f"{name}.{part}", host)
        return handle

    def insert(self, *rows: Any) -> None:
        """Refuse rows, because a call needs an id and gets an answer."""
        raise UsageError(f"{self._name} is an operation, so you cannot insert rows into it", hint=f"call it: {self._name}(…)")

    def __call__(self, /, *arguments: Any, **named: Any) -> Any:
        """Run the operation, and all ticks that follow from it. Return its result, or raise the exception that refuses it.

        A call that would have to wait raises `Withdrawn`, since nothing else can happen meanwhile.
        """
        __tracebackhide__ = True
        machine = self._host
        if not isinstance(machine, Machine) or machine.program_class is None or machine.on_stage is not None:
            hint = "call it through `connect(Class, address)`, and in a simulation, pass sim=sim"
            raise UsageError(f"{self._name}(…) needs a tick, but this program runs in a node, which ticks itself", hint=hint)
        operation = protocol_of(machine.program_class).operations[self._name]
        values = checked_arguments(operation, arguments, named)
        channel = operation.channels[-1].name
        with machine.lock:
            machine.by_hand.settle()
            records = machine.read(CALL_RECORDS) if CALL_RECORDS in machine.program.by_name else {}
            _, last_number, *_ = records.get(_CALLER, (_CALLER, 0))
            header = machine.me, "", _CALLER, last_number + 1, machine.now
            if not operation.declared.waits:
                responses = _responses_to(machine, channel, (*header, *values))
            else:
                responses = _responses_to(machine, channel, (*header, False, *values))
                responses = responses or _responses_to(machine, channel, (*header, True, *values))
        *_, status, data = responses[0]
        if status == WITHDRAWN:
            hint = "to let several calls wait for each other, run the class in a simulation, and use connect(…, sim=sim)"
            raise Withdrawn(f"{self._name} would have to wait, which a call without a node can't do, so it is withdrawn", hint=hint)
        return result_of(machine.program_class, operation, status, data)


def _responses_to(machine: Machine, channel: str, request: PlainRow) -> list[PlainRow]:
    machine.deliver(channel, request)
    return machine.by_hand.settle(taking=RESPONSE)

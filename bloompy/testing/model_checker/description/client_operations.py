"""Turns the operations that a test passes to `Model.client` into stimuli."""

from __future__ import annotations

from typing import Any

from bloompy.errors import UsageError
from bloompy.program import machine_of
from bloompy.runtime.calls.reply_matching import PendingCalls
from bloompy.testing.fault_search.random_clients import Ask, Asking
from bloompy.testing.histories.operation import freeze
from bloompy.testing.model_checker.description.model import ModelNode, check_collection
from bloompy.testing.model_checker.description.stimuli import ClientOperation
from bloompy.testing.model_checker.description.templates import Choices, filled


class OperationMaker:
    """Builds and validates the operations of one client. `Model.client` explains the arguments."""

    def __init__(self, node: int, member: ModelNode, ask: Asking, *, may_time_out: bool) -> None:
        self._node = node
        self._address = member.address
        self._ask = ask
        self._may_time_out = may_time_out
        self._machine = machine_of(member.make())  # It never ticks.
        self._calls = PendingCalls(self._machine.program)

    def operation(self, template: Any, choices: Choices) -> ClientOperation:
        """Return the operation of a template. The caller gives it its `no`."""
        __tracebackhide__ = True
        match filled(template, choices):
            case tuple([str(function), argument]):
                pass
            case other:
                hint = 'pass pairs of a function and its argument, as in [("read", None)]'
                raise UsageError(f"{other!r:.80} is not an operation", hint=hint)
        asked = self._ask(self._address, choices.number, function, argument)
        if not isinstance(asked, Ask):
            raise UsageError(f"ask returned {asked!r:.80} for {function!r}", hint="return Ask(request, row, reply)")
        check_collection(self._machine.program, asked.request)
        (_, reply_columns), request_columns = self._calls.correlation(asked.request, asked.reply)
        request = self._machine.program.by_name[asked.request]
        row = request.schema.check(request.name, asked.row)
        if request.kind != "channel":
            self._machine.stage(request.name, "insert", (row,))  # This reports a collection that cannot be filled from outside.
        return ClientOperation(
            no=0,
            node=self._node,
            collection=request.name,
            operation="insert",
            rows=(row,),
            times=None,
            when=None,
            function=function,
            argument=freeze(argument),
            reply=asked.reply,
            reply_key=tuple(zip(reply_columns, (row[column] for column in request_columns), strict=True)),
            result=asked.result,
            may_time_out=self._may_time_out,
            text="" if request.wording is None else request.wording(row),
        )

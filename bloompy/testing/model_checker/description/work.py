"""The methods with which a test gives work to the nodes of a model: inputs, and the operations of clients."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal

from bloompy.errors import UsageError
from bloompy.language.ir.nodes import Collection as Declared
from bloompy.program import machine_of
from bloompy.testing.model_checker.description.model import check_flag, checked_times
from bloompy.testing.model_checker.description.requirements import RequirementDescription, check_predicate
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput
from bloompy.testing.model_checker.description.view import NodeView

if TYPE_CHECKING:
    from bloompy.testing.fault_search.random_clients import Asking


class WorkDescription(RequirementDescription):
    """A description to which a test can add inputs and clients."""

    def input(
        self,
        address: str,
        collection: str,
        *rows: Any,
        operation: Literal["insert", "delete", "upsert"] = "insert",
        times: int | None = 1,
        when: Callable[[NodeView], bool] | None = None,
        optional: bool | None = None,
    ) -> None:
        """Declare an external input that may arrive at a node at any time, or not at all.

            model.input("b", "post", ("hi back",), when=lambda node: "hello" in node.log)

        Args:
            address: the node's address.
            collection: the name of an input, a table, or any other collection that can be written from outside the program.
            *rows: the rows, which all arrive in the same tick.
            operation: what to do with the rows, which is "insert", "delete" or "upsert".
            times: the maximum number of times that the input may arrive, or None for no limit.
            when: a function that takes a view of the node. The input can only arrive while this function returns True.
            optional: by default, an input may never arrive, and the goals must be reached without it. Pass False if it always arrives,
                as the inputs of a barrier must. Pass True to make `@random_faults` omit only the inputs that are marked like this.

        Raises:
            UsageError: the node doesn't exist, the collection can't be written from outside or doesn't support the operation, a message is
                addressed to a different node, or `when` is not a function that returns a value.
            RowError: a row doesn't match the collection's schema.
        """
        node, member = self._node_with_collection(address, collection)
        if not rows:
            raise UsageError(f"no rows for {collection!r}", hint='as in model.input("a", "put", (1, "x"))')
        if when is not None:
            check_predicate(when)
            self._late_binding.add_predicate(f"the `when` of {collection} at {address}", when)
        if optional is not None:
            check_flag("optional", optional)
        # Staging the rows on a throwaway machine reports a wrong collection or row now, and not during the search.
        machine = machine_of(member.make())
        declared = machine.program.by_name[collection]
        _check_operation(declared, operation)
        self._check_destinations(address, declared, rows)
        machine.stage(collection, operation, rows)
        no = -1 - len(member.inputs)
        member.inputs.append(ExternalInput(no, node, collection, operation, rows, checked_times(times), when, optional=optional))

    def _check_destinations(self, address: str, collection: Declared, rows: Sequence[Any]) -> None:
        """Raise UsageError for a message that is addressed to anyone but the node at which it would arrive."""
        if collection.kind != "channel" or (column := collection.schema.address) is None:
            return
        name = collection.name
        for row in collection.schema.check_all(name, rows):
            if (destination := row[column]) != address:
                message = f"the message {name} {row!r:.200} is for {destination!r}, but would arrive at {address!r}"
                hint = f"write model.input({destination!r}, {name!r}, …), or correct the row, or let a rule of {address} send it"
                raise UsageError(message, hint=hint)

    def client(self, address: str, operations: Iterable[tuple[str, Any]], ask: Asking, *, may_time_out: bool = False) -> None:
        """Make a node act as a client that runs a sequence of operations, one at a time.

            def ask(client, number, function, argument):
                return Ask(function, (number, argument), "done", lambda reply: reply.value)

            model.add(Register, "a")
            model.client("a", [("write", 1), ("read", None)], ask)

        Each operation may start at any time after the previous one has finished, and you can check the results with `every_history`. If the
        node crashes during an operation, the outcome of that operation is recorded as unknown.

        Args:
            address: the address of a node that you have already added. Its program must declare the collections for the requests and
                replies.
            operations: the operations to run, as `(function, argument)` pairs.
            ask: a function that turns an operation into a request by returning an `Ask`, as in `Clients.work`.
            may_time_out: whether the client may give up on an operation at any time and move on to the next one. The outcome of the
                abandoned operation is then unknown.

        Raises:
            UsageError: the node or collection doesn't exist, an operation is malformed, or `ask` doesn't return an `Ask`.
            RowError: a request doesn't match the schema of its collection.
        """
        # Most models have no clients, so we import these modules on first use.
        from bloompy.runtime.calls.reply_matching import PendingCalls
        from bloompy.testing.fault_search.random_clients import Ask
        from bloompy.testing.histories.operation import freeze

        self.number(address)
        operations = list(operations)
        if not operations or not all(isinstance(pair, tuple) and len(pair) == 2 and isinstance(pair[0], str) for pair in operations):
            raise UsageError(f"operations={operations!r:.80}", hint='give pairs of a function and its argument, as in [("read", None)]')
        for function, argument in operations:
            self._request_count += 1
            asked = ask(address, self._request_count, function, argument)
            if not isinstance(asked, Ask):
                raise UsageError(f"ask returned {asked!r:.80} for {function!r}", hint="return Ask(request, row, reply)")
            node, member = self._node_with_collection(address, asked.request)
            machine = machine_of(member.make())
            (_, reply_columns), request_columns = PendingCalls(machine.program).correlation(asked.request, asked.reply)
            request = machine.program.by_name[asked.request]
            row = request.schema.check(request.name, asked.row)
            if request.kind != "channel":
                machine.stage(request.name, "insert", (row,))  # This reports a collection that cannot be filled from outside.
            operation = ClientOperation(
                no=-1 - len(member.inputs),
                node=node,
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
                may_time_out=may_time_out,
                text="" if request.wording is None else request.wording(row),
            )
            member.inputs.append(operation)
            self._late_binding.add_predicate(f"the result of {function} at {address}", asked.result)


def _check_operation(collection: Declared, operation: str) -> None:
    """Raise UsageError if a collection has no such operation."""
    if operation not in ("insert", "delete", "upsert"):
        raise UsageError(f"operation={operation!r}", hint='give "insert", "delete" or "upsert"')
    if operation == "delete" and collection.kind != "table":
        message = f"{collection.name!r} is not a table, so an input cannot delete its rows"
        raise UsageError(message, hint="leave out operation= to insert them")

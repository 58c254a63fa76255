"""The methods with which a test gives work to the nodes of a model: inputs, and the operations of clients."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from copy import copy
from functools import partial
from typing import TYPE_CHECKING, Any, Literal, Self

from attrs import evolve

from bloompy.errors import UsageError
from bloompy.language.ir.nodes import Collection as Declared
from bloompy.program import machine_of
from bloompy.testing.model_checker.description.menus import MenuEntry
from bloompy.testing.model_checker.description.model import check_flag, checked_times
from bloompy.testing.model_checker.description.requirements import RequirementDescription, check_predicate
from bloompy.testing.model_checker.description.stimuli import ExternalInput
from bloompy.testing.model_checker.description.templates import Choices, filled, is_random, open_parts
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
            model.input("a", "post", lambda n: (f"post {n}",), times=None)

        With `times=None`, each random run decides how often and when the input arrives. A row or a value may then be a function, which
        gets a number that is unique in the run, or a Hypothesis strategy. The model checker can't try all such rows, so it uses the first
        few, and names them in its verdict.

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
        times = checked_times(times)
        is_constant = self._check_template(f"the input {collection} at {address}", rows, times)
        machine = machine_of(member.make())
        declared = machine.program.by_name[collection]
        _check_operation(declared, operation)

        def make(choices: Choices) -> ExternalInput:
            __tracebackhide__ = True
            drawn = filled(rows, choices)
            self._check_destinations(address, declared, drawn)
            # Staging the rows on a throwaway machine reports a wrong collection or row now, and not during the search.
            machine.stage(collection, operation, drawn)
            return ExternalInput(0, node, collection, operation, drawn, 1, when, optional=optional)

        if is_constant:
            stimulus = self._add_stimulus(evolve(make(Choices.of(1)), times=times))
            if times is None:
                self.menu.append(MenuEntry(stimulus, None))
        elif times is None:
            self._add_to_menu(make)
        else:
            for _ in range(times):
                self._add_stimulus(make(self._next_choices()))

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

    def client(self, address: str, operations: Iterable[Any], ask: Asking, *, may_time_out: bool = False, times: int | None = 1) -> None:
        """Make a node act as a client that runs operations, one at a time.

            def ask(client, number, function, argument):
                return Ask(function, (number, argument), "done", lambda reply: reply.value)

            model.add(Register, "a")
            model.client("a", [("write", lambda n: n), ("read", None)], ask, times=None)

        With `times=None`, the operations are a menu, from which each random run draws how many to run, of which kinds, and when. The model
        checker uses the first few, and names them in its verdict.

        Each operation may start at any time after the previous one has finished, and you can check the results with `every_history`. If the
        node crashes during an operation, the outcome of that operation is recorded as unknown.

        Args:
            address: the address of a node that you have already added. Its program must declare the collections for the requests and
                replies.
            operations: the operations to run, as `(function, argument)` pairs. A pair, or a part of it, may be a function that gets a
                number which is unique in the run. With `times=None`, it may also be a Hypothesis strategy.
            ask: a function that turns an operation into a request by returning an `Ask`, as in `Clients.work`.
            may_time_out: whether the client may give up on an operation at any time and move on to the next one. The outcome of the
                abandoned operation is then unknown.
            times: how often the client runs all its operations, in the given order, or None to let the search choose.

        Raises:
            UsageError: the node or collection doesn't exist, an operation is malformed, or `ask` doesn't return an `Ask`.
            RowError: a request doesn't match the schema of its collection.
        """
        # Most models have no clients, so we import this module on first use.
        from bloompy.testing.model_checker.description.client_operations import OperationMaker

        node = self.number(address)
        times = checked_times(times)
        check_flag("may_time_out", may_time_out)
        templates = list(operations)
        if not templates:
            raise UsageError(
                f"the client {address!r} has no operations", hint='pass pairs of a function and its argument, as in [("read", None)]'
            )
        maker = OperationMaker(node, self.members[node], ask, may_time_out=may_time_out)
        if times is None:
            self._late_binding.add_predicate(f"the ask of the client {address}", ask)
        for template in templates * (times or 1):
            self._check_template(f"an operation of {address}", template, times)
            make = partial(maker.operation, template)
            example = self._add_to_menu(make) if times is None else self._add_stimulus(make(self._next_choices()))
            self._late_binding.add_predicate(f"the result of {example.function} at {address}", example.result)

    def _declared_work(self) -> list[ExternalInput]:
        """Return the fixed inputs and operations, and an example for each entry of the menu."""
        stimuli = [stimulus for member in self.members for stimulus in member.inputs if isinstance(stimulus, ExternalInput)]
        return [*stimuli, *(entry.example for entry in self.menu if entry.make is not None)]

    def _check_template(self, title: str, template: Any, times: int | None) -> bool:
        """Return whether a template is a constant. Raise UsageError if fixed work would have the same random value in every run."""
        parts = list(open_parts(template))
        if times is None:
            for part in parts:
                self._late_binding.add_predicate(f"a function in {title}", part)
        elif is_random(template):
            raise UsageError(
                f"{title} has a strategy, but it comes a fixed number of times, so all runs would have the same value",
                hint="pass times=None",
            )
        return not parts

    def _next_choices(self) -> Choices:
        self.numbers_used += 1
        return Choices.of(self.numbers_used)

    def _add_stimulus[T: ExternalInput](self, unnumbered: T) -> T:
        """Add fixed work to its node, and return it with its `no`."""
        inputs = self.members[unnumbered.node].inputs
        stimulus = evolve(unnumbered, no=-1 - len(inputs))
        inputs.append(stimulus)
        return stimulus

    def _add_to_menu[T: ExternalInput](self, make: Callable[[Choices], T]) -> T:
        """Add an entry to the menu, and return its example, which has shown that the template works."""
        no = len(self.menu) + 1

        def make_numbered(choices: Choices) -> T:
            __tracebackhide__ = True
            return evolve(make(choices), no=no)

        example = make_numbered(Choices.of(1))
        self.menu.append(MenuEntry(example, make_numbered))
        return example

    def _with_sample(self, sample: Sequence[ExternalInput]) -> Self:
        """Return a copy of this model, which has a sample as fixed work instead of its menu."""
        model = copy(self)
        model.members = [evolve(member, inputs=list(member.inputs)) for member in self.members]
        model.menu = []
        model.sample = tuple(sample)
        for piece in sample:
            model._add_stimulus(piece)
        # A sample gives different work to nodes that have equal menus. Renaming only saves states, so the search can do without it.
        model.groups = [group for group in self.groups if not any(piece.node in group for piece in sample)]
        return model


def _check_operation(collection: Declared, operation: str) -> None:
    """Raise UsageError if a collection has no such operation."""
    if operation not in ("insert", "delete", "upsert"):
        raise UsageError(f"operation={operation!r}", hint='give "insert", "delete" or "upsert"')
    if operation == "delete" and collection.kind != "table":
        message = f"{collection.name!r} is not a table, so an input cannot delete its rows"
        raise UsageError(message, hint="leave out operation= to insert them")

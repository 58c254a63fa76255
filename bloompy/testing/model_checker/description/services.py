"""The methods with which a test calls the services of a model, and checks their answers.

`service_clients.py` has the nodes that make these calls, and `drawn_calls.py` their arguments. Most models have no service, so we import
those modules on first use.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import count, cycle, islice
from typing import TYPE_CHECKING, Any

from attrs import evolve

from bloompy.base.human_readable_text import listed
from bloompy.errors import UsageError
from bloompy.program import Bloom
from bloompy.runtime.groups.shape import single_node_class
from bloompy.testing.model_checker.description.deadlines import WAITERS
from bloompy.testing.model_checker.description.stimuli import ClientOperation, TimerFiring
from bloompy.testing.model_checker.description.templates import Choices, filled
from bloompy.testing.model_checker.description.work import WorkDescription

if TYPE_CHECKING:
    from bloompy.testing.fault_search.random_clients import Ask
    from bloompy.testing.histories import History, Operation, Result

type Call = str | tuple[str, Mapping[str, Any]]
"""The name of an operation or public collection, alone or with values by name."""

_DEFAULT_CLIENTS = 3
"""With three clients, one can observe a race between the other two."""

_LIKELY_WRONG_CONFIGURATIONS = 100_000
"""The limit for a history that the order of arrivals should have explained. If the check gives up, shrinking finds an easier history."""


class ServiceDescription(WorkDescription):
    """A description to which a test can add the clients of services.

    Attributes:
        narrowed: in a simulation, a function that gives the calls of a history the order in which they have reached their services.
    """

    narrowed: Callable[[History], History] | None = None

    def linearizable(self, *services: str, against: type[Bloom] | Callable[[str], Bloom] | None = None) -> None:
        """Require the calls of a service to be linearizable, which means that they get answers that its class could have given alone.

            model.add(Office, "office")
            model.linearizable("office")

        This adds three clients, which call all operations and read all public collections, with arguments that are drawn from their types.
        To choose the calls or their arguments, use `add_client` first, and your clients will be used instead.

        It then adds an `every_history` property with a name such as "office is linearizable", which checks the history of these clients
        against `models.service`.

        Args:
            *services: the address of a node that you have already added. If several nodes make up one service, pass all that take calls.
            against: a simpler class that says how the service must behave, or a function that takes an address and returns its instance.
                Use this if the service needs other nodes to answer. The default clients then call only what this class offers.

        Raises:
            UsageError: a node doesn't exist or offers nothing, `against` offers something that the service lacks, or bloompy can't draw an
                argument.
        """
        __tracebackhide__ = True
        from bloompy.testing.histories.linearizability import CONFIGURATIONS, linearizable
        from bloompy.testing.histories.service_calls import check_offers_all, waiting_operations
        from bloompy.testing.histories.service_model import service_model
        from bloompy.testing.model_checker.description.drawn_calls import whole_menu

        if not services:
            raise UsageError("model.linearizable needs the address of a service", hint='write model.linearizable("office")')
        members = [self.members[self.number(service)] for service in services]
        instance = members[0].make() if against is None else _instance_of(against, services[0])
        specification = type(instance)
        for member in members:
            check_offers_all(member.program_class, specification)
        if not any(service in services for service in self.services_called.values()):
            names = (name for number in count(1) if all(member.address != (name := f"client{number}") for member in self.members))
            for service in islice(cycle(services), max(_DEFAULT_CLIENTS, len(services))):
                self._add_client(next(names), service, whole_menu(specification), specification, may_time_out=False, times=None)

        # The test may go on after this call, so we look at its clients and inputs only when the first history comes.
        influences = partial(self._unrecorded_influences, services, is_own_class=against is None)
        model = service_model(instance, knows_address=len(services) == 1, other_influences=influences)
        other_clients = cache(partial(self._other_clients, services))
        # Such a call only waits for other nodes, which may carry it out even after it has been withdrawn.
        forwarded = {name for member in members for name in waiting_operations(member.program_class)} - waiting_operations(specification)

        def check(history: History) -> Result:
            if others := other_clients():
                history = history.where(lambda operation: operation.process not in others)
            if forwarded:
                history = history.map(partial(_unknown_if_withdrawn, forwarded))
            if self.narrowed is None:
                return linearizable(history, model).require()
            result = linearizable(self.narrowed(history), model)
            if not result._valid:  # Another order than that of the arrivals may explain the answers.
                result = linearizable(history, model, configurations=_LIKELY_WRONG_CONFIGURATIONS if against is None else CONFIGURATIONS)
            return result.require()

        self.every_history(f"{listed(services)} {'is' if len(services) == 1 else 'are'} linearizable", check)

    def _other_clients(self, services: Sequence[str]) -> set[str]:
        clients = {self.members[piece.node].address for piece in self._declared_work() if isinstance(piece, ClientOperation)}
        return {client for client in clients if self.services_called.get(client) not in services}

    def _unrecorded_influences(self, services: Sequence[str], is_own_class: bool) -> Iterator[str]:
        """Yield a phrase for everything in the model that may change these services, and that their history lacks."""
        if is_own_class:
            with_inputs = {self.members[piece.node].address for piece in self._declared_work()}
            yield from (f"the inputs of {service}" for service in services if service in with_inputs)
        else:  # A simpler class promises that inputs don't matter, but it doesn't show that the nodes exchange messages.
            others = (service for service in self.services_called.values() if service not in services)
            yield from (f"the calls of {service}" for service in others)
        yield from (f"what the main of {member.address} does" for member in self.members if member.has_main)

    def add_client(self, address: str, service: str, *calls: Call, may_time_out: bool = False, times: int | None = 1) -> None:
        """Add a node that calls the operations of a service and reads its public collections, one call at a time.

            model.add(Office, "office")
            model.add_client("ann", "office", ("book", {"seat": 7, "buyer": "ann"}), ("sold", {"seat": 7}))
            model.add_client("bob", "office", ("book", {"buyer": "bob"}), "sold", times=None)

        Like the client of `connect`, it repeats a request until it has the answer, so its calls survive `loss` and crashes of the service.

        With `times=None`, the calls are a menu, as for `client`, and the arguments that you leave out are drawn from their types. Most come
        from a few values, such as "a" and "b" or 1 and 2, so that calls meet. Others are unique, and a few are "", 0 or -1. A read for
        which you select nothing gets all rows, or those of a drawn key. A call that waits is withdrawn after at most a second.

        In the history for `every_history`, a call's argument is its only argument, the tuple of all of them, or None. If the operation
        raises an exception, the result is a `Raised`. A read has its `(column, value)` pairs as the argument, and returns a set of rows.

        Args:
            address: the address of the new node.
            service: the address of a node that you have already added.
            *calls: for each call, the name of an operation or public collection, alone or with a dict of its arguments or of the values to
                select. A value may be a function that gets a number which is unique in the run, and in a menu also a Hypothesis strategy.
                A menu without any calls has all that the service offers.
            may_time_out: whether the client may give up on a call at any time, and move on to the next. It withdraws a call that waits.
            times: how often the client makes all its calls, in the given order, or None to let the search choose.

        Raises:
            UsageError: the service doesn't exist or doesn't offer one of the names, or bloompy can't draw an argument.
            TypeError: a call doesn't match the signature of its operation.
            RowError: an argument has the wrong type.
        """
        __tracebackhide__ = True
        from bloompy.testing.model_checker.description.drawn_calls import whole_menu

        cls = self.members[self.number(service)].program_class
        everything = whole_menu(cls)
        if not calls and times is not None:
            hint = 'pass them after the service, as in ("book", {"seat": 7}), or let the search choose them with times=None'
            raise UsageError(f"the client {address!r} makes no calls", hint=hint)
        self._add_client(address, service, calls or everything, cls, may_time_out=may_time_out, times=times)

    def _add_client(
        self, address: str, service: str, calls: Sequence[Call], specification: type[Bloom], *, may_time_out: bool, times: int | None
    ) -> None:
        """Add a client. The class `specification` tells which drawn arguments are keys, and which calls may wait forever."""
        __tracebackhide__ = True
        from bloompy.testing.histories.service_calls import argument_of, waiting_operations
        from bloompy.testing.model_checker.description.drawn_calls import DrawnCall, partitioning_column, payloads_of
        from bloompy.testing.model_checker.description.service_clients import ask_for, parsed_call, scripted_client

        member = self.members[self.number(service)]
        cls = member.program_class
        parsed = [parsed_call(cls, call) for call in calls]
        templates: list[Any] = []
        for subject, named in parsed:
            self._check_template(f"the call of {subject.name} by {address}", named, times)
            if times is None:
                column = partitioning_column(member.group_class or cls, subject)
                templates.append(DrawnCall(subject, named, payloads_of(specification), len(self.services_called) + 1, column))
            else:
                templates.append((subject.name, partial(_fixed_argument, partial(argument_of, subject), named)))
        positions = count(1)
        withdrawn = waiting_operations(cls).intersection(subject.name for subject, _ in parsed)
        if not may_time_out:
            # A drawn call may rightly never get an answer, such as the `acquire` of a lock that nobody releases. Unlike a timeout, a
            # withdrawal tells the client whether the call has happened, which keeps the history easy to check.
            withdrawn &= waiting_operations(specification) if times is None else frozenset()

        def ask(client: str, number: int, function: str, argument: Any) -> Ask:
            caller = f"{client}/{number if times is None else next(positions)}"
            # A repeated request has the same effects as a slow one, so only a client that must get its answer needs to repeat.
            return ask_for(cls, (service, client, caller, 1), function, argument, repeats=not may_time_out, withdraws=function in withdrawn)

        self.add(scripted_client(cls), address)
        self.client(address, templates, ask, may_time_out=may_time_out, times=times)
        self.services_called[address] = service
        if times is None:
            self.menu_clients.add(address)
        if withdrawn:
            self._let_client_repeat(self.number(address))
        elif not may_time_out:
            self._resting_clients.append(self.number(address))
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


def _fixed_argument(argument_of: Callable[[Mapping[str, Any]], Any], named: Mapping[str, Any], number: int) -> Any:
    __tracebackhide__ = True
    return argument_of(filled(named, Choices.of(number)))


def _unknown_if_withdrawn(functions: Container[str], operation: Operation) -> Operation:
    return evolve(operation, status="info") if operation.status == "fail" and operation.function in functions else operation


def _instance_of(against: type[Bloom] | Callable[[str], Bloom], address: str) -> Bloom:
    """Return an instance of the argument `against`. Raise UsageError unless it is a class or a function that makes one."""
    make = single_node_class(against) if isinstance(against, type) else against
    if not callable(make) or not isinstance(instance := make(address), Bloom):
        hint = "pass a Bloom class, or a function such as lambda address: Office(address, seats=3); for a Model, use every_history"
        raise UsageError(f"against={against!r:.80} is not a service", hint=hint)
    return instance

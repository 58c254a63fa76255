"""`connect`, which makes the operations and public collections of a service the attributes of a client.

The client is a node whose program has only the channels of `protocol.py`, so its calls are routed, authenticated and paced like any other.
"""

from __future__ import annotations

import re
import secrets
import time
import types
from itertools import count
from typing import TYPE_CHECKING, Any, NoReturn, cast

from attrs import evolve

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import BloomError, UsageError
from bloompy.program import Bloom
from bloompy.program.class_cache import cached_per_class, modules_of
from bloompy.runtime.calls.repeated_requests import Repeats
from bloompy.runtime.node import Node
from bloompy.runtime.services.exchanges import Exchanges
from bloompy.runtime.services.protocol import ServedCollection, protocol_of
from bloompy.runtime.services.remote_collections import RemoteCollection
from bloompy.runtime.services.remote_operations import RemoteOperation, checked_timeout
from bloompy.runtime.services.wording import worded_channels
from bloompy.runtime.transports.addresses import split_address

_PROMPT = Repeats(longest_pause_s=2.0, is_heartbeat=False)
_WAITING_CALL = Repeats(longest_pause_s=1.5, is_heartbeat=True)
_POLL = Repeats(longest_pause_s=5.0, is_heartbeat=True)


def connect[P: Bloom](service: type[P], address: str, *, timeout_s: float = 30.0, sim: Any = None, **options: Any) -> Connection[P]:
    """Connect to the node or group that runs a class, for the duration of a `with` or `async with` block.

        ```
        with connect(Office, address) as office:
            owner = office.book("Hamlet", 7, buyer="ann")
            rows = office.sold(show="Hamlet")
            for change in office.sold.watch(show="Hamlet"):
                print(change.inserted, change.deleted)
        ```

    The client has a method for each `@operation`, and an attribute for each collection with `public=True`. In a coroutine, write
    `await office.book.aio(…)`, `await office.sold.aio(…)` and `async for`. Threads and tasks can share a client.

    A call is resent until it has an answer or its timeout has passed, and takes effect only once. It raises the exception with which the
    operation has refused it, or else `CallTimeout`, whose method `retry` repeats it safely.

    Args:
        service: the class that the service runs, or a base class that has the operations and collections that you need.
        address: the address of the node or group.
        timeout_s: how long a call or read keeps trying. For a single call, write `office.book.within(5)(…)`.
        sim: a `Simulation`, to which the client is added as a node. Pass `name=` to choose its address.
        **options: further arguments for the client's `Node`, such as `secret` and `tls`.

    Raises:
        UsageError: the class has neither operations nor public collections.
    """
    if not (isinstance(service, type) and issubclass(service, Bloom)):
        raise UsageError(f"connect needs the class of a service, but got {service!r:.80}", hint="write connect(Office, address)")
    if not isinstance(address, str) or not address:
        hint = "pass the address of the node or group as a str, such as node.address"
        raise UsageError(f"connect({service.__name__}, {address!r:.80}): this is not an address", hint=hint)
    timeout_s = checked_timeout(timeout_s)
    if sim is None:
        if "transport" not in options:
            _check_address(address)
        node = Node(client_class(service)(), **options)
        return Connection(service, Exchanges(node, address, secrets.token_urlsafe(12), timeout_s, time.monotonic))
    name = options.pop("name", None) or next(free for number in count(1) if (free := f"client{number}") not in sim.nodes)
    return Connection(service, Exchanges(sim.add(client_class(service), name, **options), address, name, timeout_s, lambda: sim.now))


def _check_address(address: str) -> None:
    """Raise UsageError unless an address is that of a node or a group on TCP."""
    try:
        for member in re.split("[,/]", address):
            split_address(member)
    except BloomError:
        hint = 'write "host:port", or the members of a group as in "a:4001,b:4001,c:4001"; this is not the web port'
        raise UsageError(f"{address!r:.200} is not the address of a service", hint=hint) from None


@cached_per_class
def client_class(service: type[Any]) -> type[Bloom]:
    """Return a program that has only the channels to a service. Its attribute `__service__` is the service's class."""
    protocol = protocol_of(service)
    if not protocol.subjects:
        hint = "declare an @operation, or a table with public=True; for raw channels, use Node.call"
        raise UsageError(f"{service.__name__} offers nothing to clients", hint=hint)
    repeats = dict.fromkeys((channel.name for channel in protocol.requests), _PROMPT)
    for name, subject in protocol.subjects.items():
        if isinstance(subject, ServedCollection):
            repeats[subject.poll.name] = _POLL
        elif subject.declared.waits:
            repeats[name] = _WAITING_CALL
    body = {"__module__": __name__, "__service__": service, "__repeats__": repeats}
    cls: Any = types.new_class(f"{service.__name__}Client", (Bloom,), {}, lambda namespace: namespace.update(body))
    cls.program_ir = evolve(cls.program_ir, collections=(*cls.program_ir.collections, *worded_channels(service)))
    return cast(type[Bloom], cls)


class Connection[P: Bloom]:
    """The result of `connect`. Entering it returns the client. In a notebook or fixture, you can call `start` and `stop` instead.

    Attributes:
        exchanges: sends the client's requests.
    """

    def __init__(self, service: type[P], exchanges: Exchanges) -> None:
        self.exchanges = exchanges
        self._service = service
        self._real_node: Node[Any] | None = exchanges.node if isinstance(exchanges.node, Node) else None

    def start(self) -> P:
        """Start the client's node in a thread of its own, and return the client."""
        if self._real_node is not None:
            self._real_node.start()
        return self._client()

    def stop(self) -> None:
        """Withdraw the calls that still wait, end all watches, and stop the client's node."""
        self.exchanges.say_farewell()
        if self._real_node is not None:
            self._real_node.stop()

    def __enter__(self) -> P:
        return self.start()

    def __exit__(self, *error: object) -> None:
        self.stop()

    async def __aenter__(self) -> P:
        if self._real_node is not None:
            await self._real_node.__aenter__()
        return self._client()

    async def __aexit__(self, *error: Any) -> None:
        self.exchanges.say_farewell()
        if self._real_node is not None:
            await self._real_node.__aexit__(*error)

    # Type checkers must not see this method, or they would accept any attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> NoReturn:
            """Explain that the client is what `with` returns."""
            if not name.startswith("_") and name in self._service._declared:
                raise AttributeError(f"write `with connect(…) as client:` or `client = connect(…).start()`, and then client.{name}")
            raise AttributeError(f"'Connection' object has no attribute {name!r}", name=name, obj=self)

    def _client(self) -> P:
        service = self._service
        exchanges = self.exchanges
        protocol = protocol_of(service)
        members: dict[str, Any] = {name: RemoteCollection.of(served, exchanges) for name, served in protocol.collections.items()}
        members |= {name: RemoteOperation(service, served, exchanges, exchanges.timeout_s) for name, served in protocol.operations.items()}
        return cast(P, Client(service, exchanges.address, members))


class Client:
    """The operations and public collections of a service, or of one of its inner modules. `members` has them by their dotted names."""

    def __init__(self, service: type[Any], address: str, members: dict[str, Any]) -> None:
        # Any identifier could be the name of a member, so our own attributes have other names.
        vars(self).update({"": (service, address)}, **{name: member for name, member in members.items() if "." not in name})
        for prefix, module in modules_of(service).items():
            inner = {name.removeprefix(f"{prefix}."): member for name, member in members.items() if name.startswith(f"{prefix}.")}
            if inner:
                vars(self)[prefix] = Client(module.program, address, inner)

    def __getattr__(self, name: str) -> NoReturn:
        service, _ = vars(self).get("", (Bloom, ""))
        if name in service._declared:
            raise AttributeError(f"{service.__name__}.{name} is neither an @operation nor a collection with public=True")
        offered = [member for member in vars(self) if member]
        raise AttributeError(f"{service.__name__} has no {name!r}; {did_you_mean(name, offered, 'it offers ' + ', '.join(offered))}")

    def __dir__(self) -> list[str]:
        return [member for member in vars(self) if member]

    def __repr__(self) -> str:
        service, address = vars(self)[""]
        return f"<client of {service.__name__} at {address}: {', '.join(dir(self))}>"

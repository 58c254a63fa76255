"""Errors in a node's store, transport and calls (BLM4xx)."""

from typing import Any, Protocol

from bloompy.errors.base import BloomError
from bloompy.errors.evaluation import UsageError


class StoreError(BloomError):
    """A node cannot open, read or write its store. The node stops, since its last writes may be lost.

    The message names the file, which bloompy leaves unchanged. Free some space on the disk, stop the other node that uses the store, or
    restore the file from a copy.

    Example:
        class Shop(Bloom):
            item = table("name", durable=True)

        with Node(Shop(), store="no/such/directory/shop.db"):
            pass
    """

    code = "BLM401"


class TransportError(BloomError):
    """A node cannot listen on its address, or a transport has wrong arguments.

    Give a "host:port" on this machine that is not in use. Port 0 takes any free port.

    Example:
        with Node(Bloom(), listen="localhost"):
            pass
    """

    code = "BLM402"


class AuthenticationError(BloomError):
    """A peer does not have the shared secret, or you tried to let a node without a secret listen for other machines.

    Give all nodes the same `secret`, or give them TLS contexts that require certificates. Without either, a server is only for the account
    that started it, and a `call` between two accounts raises this error at once.

    Example:
        with Node(Bloom(), listen="192.0.2.1:4000"):
            pass
    """

    code = "BLM403"


class CertificateError(AuthenticationError):
    """A directory of TLS certificates is incomplete or damaged, or two peers do not accept each other's certificates.

    The message names the file or the peer. `bloompy cert show DIRECTORY` shows what a directory contains.

    Example:
        Node(Bloom(), tls="no-such-directory")
    """

    code = "BLM407"


class IncompatibleVersion(BloomError):
    """Two versions cannot work together: a peer was rejected, or a replica has received a log entry that it does not understand.

    Upgrade the node that has the older version. If a rule raises this error, its node stops, because the node must not continue as if it
    had understood its input.

    A `call` raises it as soon as the handshake fails, and drops its request. A call to a group does so if most members of its partition are
    incompatible and the others can't be reached.

    Example:
        from bloompy.errors import IncompatibleVersion

        class Shop(Bloom):
            order = scratch("kind")
            done = table("kind")

            def known(self, kind):
                if kind != "lamp":
                    raise IncompatibleVersion(f"this version of Shop does not know {kind!r}")
                return kind

            @rule
            def take(self):
                self.done <= (self.known(o.kind) for o in self.order)

        shop = Shop()
        shop.order.insert(("chair",))
        shop.tick()
    """

    code = "BLM408"


class _Retry(Protocol):
    """`CallTimeout.retry`, as type checkers see it. An `except` clause doesn't tell them the operation, so the result has no type."""

    def __call__(self) -> Any: ...
    async def aio(self) -> Any:
        """Repeat the call from a coroutine."""


class CallTimeout(BloomError, TimeoutError):
    """A `call` didn't receive a reply before its timeout.

    Check that the address is correct and that the other node is running. The receiver may already have processed the request, or may still
    do so later, so it is only safe to retry if its rules ignore duplicate requests and you send exactly the same row again.

    Example:
        from bloompy.sim import Simulation

        class Client(Bloom):
            ask = channel("@server, client, no")
            answer = channel("@client, no")

        sim = Simulation(allow="undeliverable")
        call = sim.add(Client, "c").call("ask", ("nobody", "c", 1), reply="answer", timeout_s=1)
        sim.run(for_s=2)
        call.result()
    """

    code = "BLM404"

    reason = ""
    """The part of the message that says why no reply has come, if that is known."""

    status = ""
    """If a service has answered the call of an operation without a result, the status of that answer."""

    retry: _Retry
    """If you have called an operation, `error.retry()` and `await error.retry.aio()` repeat that call, and it takes effect only once."""


class NodeStopped(BloomError):
    """You called a node, client, server or local cluster that is not running.

    Start it with `with` or `async with`. In a simulation, restart the node. If an error has ended it, the traceback shows that error first.
    Only the blocking clients of the file system and the key-value store need no `with`: they connect at their first call.

    Example:
        class Client(Bloom):
            ask = channel("@server, client, no")
            answer = channel("@client, no")

        Node(Client()).call_sync("ask", ("server", "client", 1), reply="answer")
    """

    code = "BLM405"


class ClientClosed(NodeStopped, ValueError):
    """You used a blocking client that is closed, or whose background thread is gone.

    Create a new client, and use it inside its `with` block. After a fork, the child process needs a client of its own.
    """

    code = "BLM410"


class WireError(BloomError):
    """A message is malformed or too long, is on an undeclared channel, or does not fit the schema.

    Send and store only None, bool, int, float, str, bytes, tuples and frozensets. Some other types work if the column declares that type.
    The sender and the receiver must use the same column names for a channel.

    Example:
        from bloompy.runtime.transports import MemoryNetwork

        class Client(Bloom):
            ask = channel("@server, client, no")
            answer = channel("@client, no")

        with Node(Client(), transport=MemoryNetwork().join("client")) as node:
            node.call_sync("ask", ("server", "client", 1j), reply="answer")
    """

    code = "BLM406"
    is_too_large = False
    """Whether a row was fit to be sent, but exceeds the limits of a frame."""


class GroupMismatch(BloomError):
    """A member of a group does not fit its store or the other members: the address, the partition, the history or the tables differ.

    The member stops, and its store keeps all rows. Start all members with the same group address, and give each its own store.
    If the group has gone on to other tables, start the member with the new version. `bloompy group repartition` changes the partitions.

    Example:
        from bloompy.stages import partitioned
        from bloompy.std import LeaseServer

        Locks = partitioned(LeaseServer, by="request.resource")
        Node(Locks(me="127.0.0.1:4001/127.0.0.1:4002"), listen="127.0.0.1:4003")
    """

    code = "BLM409"


class RequestFailed(CallTimeout):
    """The receiver has told a `call` that no reply will come. The reply is too large, or the request has become a dead letter.

    The message has the name and the text of the receiver's error. The same request will probably fail again, so correct it first.
    This is a `CallTimeout`, because that is what you get if this news is lost. Catch it first if you retry after a timeout.
    """

    code = "BLM411"

    is_about_ticket = False
    """Whether a group merely has no record of the call. A request with an id of its own can then be sent again."""


class GroupSealed(CallTimeout):
    """A `call` went to a group that `bloompy group seal` has sealed. The request has no effect.

    Restart one member to open the group again. If the group has moved, use its new address.
    """

    code = "BLM412"


class NoMajority(CallTimeout):
    """A replicated group has no leader, so a `call` or `ask` got no answer, or inserted rows could not be committed.

    A partition needs a majority of its members, and `bloompy group status` shows which of them run. A request that was sent may still take
    effect. If the majority is lost for good, `bloompy group restore --unsealed` makes a new group from the survivors.
    """

    code = "BLM413"


class AmbiguousReply(CallTimeout):
    """The reply to a `call` cannot be told from the reply to another call, because both have the same values in the matched columns.

    Give the request and the reply a key column such as `no`, with a different value in each call. If one reply answers several
    requests, pass `share_reply=True` to their calls. The message says whether the request was sent.

    Example:
        from bloompy.sim import Simulation

        class Client(Bloom):
            pay = channel("@bank, client, amount")
            paid = channel("@client, balance")

        sim = Simulation(allow="undeliverable")
        client = sim.add(Client, "c")
        client.call("pay", ("slow", "c", 1), reply="paid", timeout_s=5)
        client.call_sync("pay", ("slow", "c", 2), reply="paid", timeout_s=1)
    """

    code = "BLM414"


class TooFewOpenFiles(BloomError, OSError):
    """A node or a local cluster cannot start, because the process may not open enough files and connections.

    bloompy has already raised the soft limit as far as it can. Raise the hard limit, which `ulimit -Hn` shows, or run fewer nodes in one
    process. This is an `OSError` with the number EMFILE, too.
    """

    code = "BLM415"


class UnknownServer(UsageError, KeyError):
    """You asked a local cluster to kill or restart a server that it does not have, or to kill one that is down.

    The hint lists the names. `cluster.servers` has the servers that are running. This is a `KeyError`, too.
    """

    code = "BLM416"

    def __str__(self) -> str:
        return str(self.args[0])  # `KeyError` would put the message in quotes.


class Refused(BloomError):
    """An operation has raised an exception, so its call has changed nothing.

    The error has the text of that exception, and is also an instance of its class, if the service's own module or Python defines it.
    You can therefore catch either.
    """

    code = "BLM417"

    raised = ""
    """The name of the class that the operation has raised."""


class Withdrawn(CallTimeout):
    """A call of an operation with `waits=True` has stopped waiting, and the service has confirmed that no rule will answer it.

    Either its timeout has passed, or too many other calls are waiting. It is safe to call again.
    """

    code = "BLM418"


class WatchLost(BloomError):
    """A watch has ended, because the service no longer has all changes since the last one that you read.

    That happens if you read too slowly, or if the service was restored, has changed the collection's columns, or has restarted without
    durable tables. Start a new watch, which begins with a new snapshot.
    """

    code = "BLM419"

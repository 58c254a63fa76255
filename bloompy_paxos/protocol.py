"""The messages between clients and the replicas of a state machine."""

from bloompy import Bloom, channel
from bloompy_paxos.common.client_channel_schemas import MESSAGES


class Service(Bloom):
    """The messages between clients and replicas. `ReplicatedState` adds the rules of a replica.

    `session` identifies a client for the client's whole lifetime, even if its address changes. `number` is the sequence number of a
    request, and stays the same in retries. `acked` is the lowest number for which the client still awaits a reply.

    `kind` is the type of a request. "write" and "member" requests go through the log. "read" is a linearizable read, and "stale" is a read
    that one replica answers alone.

    In a reply, `code` is empty or names an error, and `replica` is the replica that answered. In the leader's status, `peers` describes
    each other replica as (address, last applied entry, seconds since it answered).
    """

    __batch__ = "all"

    # A client asks a replica to run a command.
    request = channel(MESSAGES["request"])
    # A replica answers a request. The reply repeats the request's session and number.
    reply = channel(MESSAGES["reply"])
    # A client asks one replica for its status. The answer repeats the request's number `no`.
    status_request = channel(MESSAGES["status_request"])
    # A replica reports its role, its progress in the log, and the members.
    status = channel(MESSAGES["status"])

"""The messages between clients, the NameNode and DataNodes."""

from bloompy import Bloom, channel
from bloompy_fs.common.client_namenode_schemas import MESSAGES


class Protocol(Bloom):
    """The messages between clients and NameNodes.

    A client in a simulation is a node that runs this class. The NameNode extends the class with its rules.

    `session` identifies a client as long as it runs, even if its address changes. `reqid` numbers its requests, and a retry keeps its
    number. `acked` is the lowest number that the client still waits for. `code` is "" or the name of an errno. `by` is the NameNode that
    answered; if there are several, the client should send its next request to `by`. `status` contains the state of a NameNode, as in
    `bloompy_paxos.protocol.Service`.
    """

    __batch__ = "all"

    # A client asks the NameNode `nn` to carry out the operation `op` on `path`, with the arguments `args`.
    request = channel(MESSAGES["request"])
    # The answer to a request: an error code, or "" and the result.
    response = channel(MESSAGES["response"])
    # A client asks a NameNode for its state. `no` numbers the question, and the reply has the same number.
    status_request = channel(MESSAGES["status_request"])
    # The state of a NameNode: its role, its leader, the progress of its log, and the members of its group.
    status = channel(MESSAGES["status"])


class Reporting(Bloom):
    """The messages between DataNodes and NameNodes.

    `nn` is the address of the NameNode, `address` that of the DataNode, and `node` the DataNode's permanent name. `incarnation` grows when
    the DataNode restarts, and `no` orders the messages of one incarnation.
    """

    __batch__ = "all"

    # After a restart, all DataNodes report all chunks. A NameNode takes these rows in pieces, and its other messages first.
    __bulk__ = "report"

    # A DataNode is alive. It sends its data port, machine, cluster id, free and used bytes, and the latest ballot that it has confirmed.
    # A ballot identifies one term of a leader (see `rules/datanode.py`).
    heartbeat = channel(
        "@nn: str, node: str, incarnation: int, no: int -> "
        "address: str, data: str, host: str, cluster: str, free: int, used: int, ballot: tuple"
    )
    # Accompanies each heartbeat: the rack of the DataNode, and the address of its HTTP server.
    place = channel("@nn: str, node: str, incarnation: int, no: int -> rack: str, web: str")
    # Accompanies each heartbeat: the id of the DataNode's disk.
    mount = channel("@nn: str, node: str, incarnation: int, no: int -> disk: str")
    # Accompanies each heartbeat while the DataNode cannot write to its disk.
    disk_failure = channel("@nn: str, node: str, incarnation: int, no: int -> why: str")
    # The NameNode answers a heartbeat. `registration` is "" if the DataNode belongs to another cluster. `ballot` is () unless the NameNode
    # is the leader.
    heartbeat_ack = channel(
        "@address: str, nn: str, node: str, incarnation: int, no: int, registration: str -> cluster: str, ballot: tuple"
    )
    # A DataNode reports the length and the state of one replica: "ok", "corrupt" or "gone".
    report = channel(
        "@nn: str, node: str, incarnation: int, no: int, chunk: int -> address: str, registration: str, length: int, state: str"
    )
    # The NameNode acknowledges that report, so the DataNode can stop repeating it.
    report_ack = channel("@address: str, nn: str, node: str, chunk: int, no: int, registration: str -> length: int, state: str")
    # The leader orders a DataNode to "copy", "delete" or "verify" a chunk. For a copy, `target` is the data port of the receiver.
    command = channel("@address: str, nn: str, kind: str, chunk: int, target: str, ballot: tuple")

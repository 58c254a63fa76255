"""Lets readers see the bytes that an HDFS client has flushed but not committed (HDFS-265: the visible length of a replica).

Only the DataNodes of the pipeline know how long an open chunk is. So a `stat` or `chunks` request for a file with an open chunk must wait.
The NameNode first asks these DataNodes for the length. We call this query a *probe*. The probe begins after the request has arrived, so its
answers cover every flush that had returned by then. One intact replica is enough; a replica is intact if it is certain to have all bytes
that its DataNode has acknowledged.

When the probe is over, the request is attempted again, and its result gets the length. If the file has a different open chunk by then, a
new probe begins.

In HDFS, the Java client asks a DataNode itself, and other client libraries miss the flushed bytes. Here the NameNode asks on behalf of all
clients.

If no DataNode answers, the request gets the length that the NameNode knows, after 1 to 2 s. A NameNode waits longer in its first
`retention_s`.
"""

from bloompy import agg, row, rule, scratch, table
from bloompy_fs.common.argument_types import Names
from bloompy_fs.common.declarations import read
from bloompy_fs.common.open_chunk_length import (
    LENGTH_UNKNOWN,
    agreed_length,
    anybody_has_bytes,
    are_complete,
    is_certain,
    is_plausible,
    with_last_chunk,
    with_size,
)
from bloompy_fs.common.operations import EVERYWHERE, FIELDS
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.common.paths import name_of, parent_of
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.common.session_names import user_of
from bloompy_fs.placement import registration
from bloompy_fs.rules.wings.pipelines import Pipelines


class Flushes(Pipelines):
    """Adds the flushed bytes of an open chunk to the results of `stat` and `chunks`."""

    # A request for the answers of the DataNodes `nodes` about a chunk that the user is writing, or about an id that is reserved for it.
    to__probe = read(EVERYWHERE, needs=ANYONE, chunk=int, nodes=Names, returns=FIELDS, columns="chunk, nodes")

    # A request waits for the DataNodes `nodes` to report the length of a chunk. `probe` is an id that is unique across restarts.
    probing = table("session: str, reqid: int -> op: str, path: str, args: tuple, chunk: int, nodes: tuple, probe: str, since: float")
    # When this NameNode started.
    running_since = table("-> time: float", default=0.0)
    # The answer of one DataNode to a probe.
    probed = table("probe: str, chunk: int, node: str, length: int, is_intact: bool")

    # A `stat` or `chunks` request of this tick for a file with an open chunk. `committed` is the committed length of that chunk.
    open_read = scratch("session, reqid -> op, path, args, fid, seq, chunk, committed")
    # A probe that begins in this tick.
    new_probe = scratch("session, reqid -> op, path, args, chunk, nodes, probe, since")
    # A DataNode is asked in this tick, for the first time or again.
    question = scratch("probe, chunk, node")
    # All answers to a probe so far, as (node, length, is_intact) for each.
    probe_answers = scratch("probe, chunk -> answers", default=())
    # A request whose probe is over, because the answers suffice or the time is up.
    probe_over = scratch("session, reqid -> op, path, args, chunk, nodes, answers")
    # How many bytes of the open chunk a request may see. There is no row if the answers are inconclusive.
    visible = scratch("session, reqid -> length, answers")
    # The DataNodes from which the client can read that many bytes.
    visible_at = scratch("session, reqid -> nodes", default=())
    # The result of a request, extended by the visible bytes that are not committed.
    amended = scratch("session, reqid -> value")
    # The final result of a request whose probe is over, whether it was extended or not.
    visible_result = scratch("session, reqid -> value")

    @rule
    def begin_probes(self) -> None:
        # Hold back the ordinary result if the file has an open chunk. Begin a probe, unless the request already has one for this chunk.
        self.open_read <= (row(a, c) for c in self.open_chunk for p in self.found(fid=c.fid) for a in self.allowed(path=p.path)
                           if a.op in ("stat", "chunks"))
        self.withheld <= (row(r) for r in self.open_read)
        self.new_probe <= (row(r, nodes=self.open_chunk_nodes[r].nodes, probe=registration(self.epoch.n, self.step), since=self.now)
                           for r in self.open_read if not self.probing(r, chunk=r.chunk))
        self.probing <+- self.new_probe

    @rule
    def _probe_for_writers(self) -> None:
        for p in self.to__probe:
            # Other users must not learn the length of a file that they may not see.
            if not (any(user_of(x.holder) == user_of(p.session) for o in self.owner(p.chunk) for x in self.lease(o))
                    or any(user_of(x.holder) == user_of(p.session) for r in self.reserved(p.chunk) for x in self.lease(r))):
                self.fault <= row(p, order=5, code="EBADF")
            for a in self.allowed(p):
                self.withheld <= row(p)
                self.verdict <= (row(p, code="", result=o.answers) for o in self.probe_over(p, chunk=p.chunk) if p.nodes)
                if not p.nodes:
                    self.verdict <= row(p, code="", result=())
                elif not self.probing(p, chunk=p.chunk):
                    self.new_probe <= row(p, a, probe=registration(self.epoch.n, self.step), since=self.now)

    @rule
    def ask_for_lengths(self) -> None:
        # Ask each live DataNode of the pipeline at once, and again at each sweep, since messages may be lost.
        self.question <= (row(p, node=node) for p in self.new_probe for node in p.nodes)
        self.question <= (row(p, node=node) for t in self.sweep for p in self.probing for node in p.nodes)
        self.length_request <~ (row(q, d, nn=self.me) for q in self.question for d in self.datanode(q.node))
        # Collect the answers, and delete those of finished probes.
        self.probed <= (row(r) for r in self.length_reply)
        self.probed <- (a for t in self.sweep for a in self.probed if not self.probing(probe=a.probe))
        self.probe_answers <= (row(a, answers=agg.collect((a.node, a.length, a.is_intact))) for a in self.probed)

    @rule
    def end_probes(self) -> None:
        # A probe is over as soon as an intact replica has answered, or all DataNodes have.
        waiting = (row(p, answers=self.probe_answers[p.probe, p.chunk].answers) for p in self.probing)
        self.probe_over <= (row(p) for p in waiting if is_certain(p.answers) or are_complete(p.answers, p.nodes))
        # It is also over after `pipeline_patience_s`. But a NameNode that has just started waits longer for a first answer, because the
        # DataNodes need time to register.
        self.running_since <+ self.starting
        self.probe_over <= (row(p) for t in self.sweep for p in waiting
                            if running_s(self._own_stalls[()], p.since, t.time) >= self.pipeline_patience_s
                            and (p.answers or running_s(self._own_stalls[()], self.running_since.time, t.time) >= self.retention_s))
        self.probing <- (row(p) for p in self.probe_over)

    @rule
    def attempt_again(self) -> None:
        # Attempt the request again, because the file may have changed during the probe. If a retry or a write with the same number is
        # handled in this tick, skip this attempt. Also skip it after a failed tick: the client then retries.
        again = (row(p) for p in self.probe_over if "reads" not in self.blamed_work
                 if p not in self.ready_read and p not in self.answered and not self.decree(session=p.session, reqid=p.reqid))
        self.lookup <= ((p.path, parent_of(p.path), name_of(p.path)) for p in again)
        self.attempt <= (row(p, index=0, time=self.now) for p in again)

    @rule
    def see(self) -> None:
        # An intact replica settles the length. Without one, all DataNodes must have answered, or the answers must reach the length that the
        # writer has announced. If the pipeline is unknown, at least one answer must also show some bytes.
        self.visible <= (row(p, length=agreed_length(p.answers)) for r in self.open_read for p in self.probe_over(r, chunk=r.chunk)
                         if is_certain(p.answers) or (r in self.pipeline or anybody_has_bytes(p.answers))
                         and (are_complete(p.answers, p.nodes) or is_plausible(p.answers, self.pipeline[r].announced)))
        # A DataNode forwards only bytes that it has written, so the DataNodes that have not answered also have the visible bytes.
        # Leave out only a DataNode whose replica is too short and not intact.
        self.visible_at <= (row(v, nodes=agg.collect((d.node, d.data, d.host))) for v in self.visible for node in self.probe_over[v].nodes
                            for d in self.datanode(node)
                            if not any(a[0] == node and a[1] < v.length and not a[2] for a in v.answers))
        # If more bytes are visible than committed, correct the size of the file, and for `chunks` also the last chunk.
        longer = (row(r, v, value=self.result[r].value, size=self.fsize[r].size - r.committed + v.length)
                  for r in self.open_read for v in self.visible(r) if v.length > r.committed)
        self.amended <= (row(r, value=with_size(r.value, r.size)) for r in longer if r.op == "stat")
        self.amended <= (row(r, value=with_last_chunk(r.value, r.args, r.size, (r.seq, r.chunk, r.length, self.visible_at[r].nodes)))
                         for r in longer if r.op == "chunks")

    @rule
    def answer_readers(self) -> None:
        # If no uncommitted bytes are visible, return the ordinary result. `stat` also returns the ordinary result if the length is unknown.
        over = (row(r) for r in self.open_read if self.probe_over(r, chunk=r.chunk))
        self.visible_result <= self.amended
        self.visible_result <= (row(r, value=self.result[r].value) for r in over
                                if r not in self.amended and (r in self.visible or r.op == "stat"))
        # If the length is unknown, `chunks` fails, because a reader must not mistake the committed bytes for the whole file.
        self.verdict <= (row(r, code="EAGAIN", result=(LENGTH_UNKNOWN,)) for r in over if r not in self.visible and r.op == "chunks")

    @rule
    def tell_what_is_visible(self) -> None:
        # This is a separate rule so that `Tickets` can replace it, and add tickets to the result.
        self.verdict <= (row(v, code="", result=v.value) for v in self.visible_result)

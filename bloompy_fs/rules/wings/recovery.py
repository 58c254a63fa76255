"""Lease recovery: a file whose writer is gone keeps every byte that DataNodes have acknowledged (HDFS-265; HDFS, MSST 2010, III.A).

Three things take a lease from its writer: the operation `recover`, another client's append after `soft_limit_s` of silence, and
`hard_limit_s` of silence. If the file has no open chunk, the NameNode knows its length, and closes it at once (`Writers`).
Otherwise it recovers the file. So it does if a writer closes its file without committing that chunk. A recovery has three steps:

1. A log entry gives the lease to the NameNode. The old writer can no longer change its pipeline, or commit anything. The index of this
   entry is the new *generation*: the id under which the chunk will be kept.
2. The leader contacts the DataNodes of the chunk's write pipeline. Each stops the old writer for good, makes its replica durable under the
   new generation, and answers with its length.
3. The leader proposes the agreed length. That entry commits the chunk under the new generation, and closes the file.

A replica is *intact* if it surely has all bytes that it has acknowledged.
Two invariants hold, and `tests/fs/rules/test_lease_recovery.py` searches for runs that violate them:

- No acknowledged byte is lost. Step 1 freezes the last pipeline that acknowledged bytes. Each intact replica in that pipeline has all
  acknowledged bytes.
- Once one DataNode has stopped the writer, no further byte is acknowledged. An acknowledgement needs all DataNodes of the pipeline.

Step 2 can be repeated, so a new leader simply asks again. Two leaders may propose different lengths.
Both lengths are safe, and the entry that comes first in the log wins. A replica is allowed to be longer than its chunk, so nobody has to
cut it. While no DataNode answers, the file stays open.

The old writer can still flush between steps 1 and 2, and the file keeps these bytes. The agreed length is that of the shortest intact
replica. If all DataNodes that answer have restarted, none is intact, and the longest replica counts. The leader proposes the length

- at once, if all DataNodes of the pipeline have answered;
- after `pipeline_patience_s`, if an intact replica is among the answers;
- otherwise after `retention_s` (longer for a slow DataNode), if the answers have the length that the writer last told the NameNode.

HDFS differs in three ways. It lets a DataNode lead the recovery, it cuts replicas to the agreed length, and among the replicas of restarted
DataNodes it takes the shortest.
"""

from bloompy import agg, row, rule, scratch, table
from bloompy_fs.common.internal_proposals import OWN, RECOVERED, REVOKE
from bloompy_fs.common.open_chunk_length import (
    UNDER_RECOVERY,
    agreed_length,
    anybody_has_bytes,
    are_complete,
    having,
    is_certain,
    is_plausible,
)
from bloompy_fs.common.own_stalls import running_s
from bloompy_fs.rules.heartbeats import as_peer
from bloompy_fs.rules.wings.pipelines import Pipelines


class Recovery(Pipelines):
    """Takes the lease from a writer that has an open chunk, agrees on the length with the DataNodes, and closes the file."""

    # A log entry of this tick ends the lease of a file with an open chunk. `generation` is the index of that entry.
    revoked = scratch("fid -> generation")
    # An append wants to take over a file with an open chunk, because the old writer's lease has passed the soft limit.
    takeover = scratch("session, reqid -> fid, index")
    # A file is being recovered: the NameNode holds its lease, and the lease number is the new generation.
    recovering = scratch("generation -> fid")

    # When this leader began to ask the DataNodes for this recovery.
    asking_since = table("generation: int -> since: float")
    # A DataNode has stopped the old writer, and has `length` bytes under the new generation.
    stopped = table("generation: int, node: str, length: int, is_intact: bool")
    # All answers in `stopped` for one recovery, as (node, length, is_intact) tuples.
    stopped_answers = scratch("generation -> answers")
    # A recovery that the leader checks in this tick, because an answer has arrived or the sweep timer has fired.
    answers_now = scratch("generation -> fid, nodes, answers, waited_s")
    # The answers of this recovery suffice to fix the length.
    agreed = scratch("generation -> answers")

    # A log entry of this tick ends a recovery. The DataNodes `nodes` have `length` bytes of the open chunk under the new generation.
    recovered = scratch("fid -> seq, chunk, committed, generation, length, nodes, time")

    @rule
    def find_files_that_need_recovery(self) -> None:
        # `Upgrading` replaces this rule.
        self.needs_recovery <= (row(c) for c in self.open_chunk)

    @rule
    def end_leases(self) -> None:
        # Step 1. `open_chunks.py` revokes the lease if `recover` or the writer would close a file with an open chunk.
        # An append also revokes the lease, if the lease is the only reason why it fails. A permission error would take priority over
        # ETXTBSY, so ETXTBSY shows that the user may write the file.
        self.revoked <= (row(t, generation=t.index) for t in self.takeover if self.verdict(t, code="ETXTBSY"))
        # At the hard limit, the leader's entry revokes the lease, unless the file has another lease by now.
        self.revoked <= ((fid, d.index) for d in self.decree(op=REVOKE) for fid, number in [d.args]
                         if self.lease(fid, number=number) and fid in self.open_chunk)
        # The NameNode becomes the holder. A recovery that is already running keeps its generation.
        self.lease <+- (row(r, number=r.generation, holder=OWN) for r in self.revoked if not self.recovering(fid=r.fid))
        self.recovering <= ((x.number, x.fid) for x in self.lease if x.holder == OWN)

    @rule
    def watch_the_hard_limit(self) -> None:
        # Each file gets a log entry of its own, because the index of the entry becomes the generation of its chunk.
        self.proposal <= ((REVOKE, x.fid, 0, REVOKE, "/", (x.fid, x.number)) for x in self.overdue
                          if x in self.open_chunk and not self.recovering(fid=x.fid))

    @rule
    def tell_callers_to_wait(self) -> None:
        # `recover` returns the generation, which tells the client that the file is not closed yet.
        self.result <= (row(r, value=(x.number if x.holder == OWN else r.index,)) for r in self.to_recover if r in self.allowed
                        for c in self.needs_recovery(self.found[r].fid) for x in self.lease(c))
        # An append cannot take over a file with an open chunk at once. It fails with a message that tells the client to try again later.
        self.takeover <= (row(a, c) for a in self.to_append(lease=0) for c in self.needs_recovery(self.found[a].fid)
                          if a.silent == self.holding[c].number)
        self.fault <= (row(t, order=5, code="ETXTBSY") for t in self.takeover)
        self.reason <= (row(t, code="ETXTBSY", words=UNDER_RECOVERY) for t in self.takeover)
        self.reason <= (row(w, code="ETXTBSY", words=UNDER_RECOVERY) for w in self.wanting if self.recovering(fid=w.fid))

    @rule
    def ask_the_pipeline(self) -> None:
        # Step 2. Ask every live DataNode of the pipeline at once. At each sweep, ask again those that have not answered.
        due = (row(r) for r in self.recovering if self.leads and not self.readonly and (self.sweep or r not in self.asking_since))
        self.recovery_request <~ (row(r, c, d, nn=self.me) for r in due for c in self.open_chunk(r.fid)
                                  for node in self.open_chunk_nodes[c].nodes for d in self.datanode(node)
                                  if not self.stopped(generation=r.generation, node=node))
        self.asking_since <+ (row(r, since=self.now) for r in due if r not in self.asking_since)
        self.stopped <= (row(r) for r in self.recovery_reply if r.generation in self.recovering)
        # Clean up after recoveries that have ended.
        self.asking_since <- (a for t in self.sweep for a in self.asking_since if a not in self.recovering or not self.leads)
        self.stopped <- (s for t in self.sweep for s in self.stopped if s.generation not in self.recovering)
        # DataNodes report replicas of the new generation before it is committed. These replicas must not be deleted as garbage.
        self.spared <= (row(h) for r in self.recovering for h in self.hb_chunk(chunk=r.generation))

    @rule
    def agree(self) -> None:
        self.stopped_answers <= (row(s, answers=agg.collect((s.node, s.length, s.is_intact))) for s in self.stopped)
        self.answers_now <= (row(r, s, nodes=self.open_chunk_nodes[r.fid].nodes,
                                 waited_s=running_s(self._own_stalls[()], self.asking_since[r].since, self.now))
                             for s in self.stopped_answers if self.sweep or self.recovery_reply(generation=s.generation)
                             for r in self.recovering(s) if self.leads and not self.readonly)
        for p in self.answers_now:
            # The answers suffice in three cases. First, all DataNodes of the pipeline have answered.
            if p.fid in self.pipeline and are_complete(p.answers, p.nodes):
                self.agreed <= row(p)
            # Second, an intact replica has answered.
            # The leader still waits a moment for the others, so that their replicas can be kept, too.
            if is_certain(p.answers) and p.waited_s >= self.pipeline_patience_s:
                self.agreed <= row(p)
            # Third, the silent DataNodes count as dead by now, and the answers reach the length that the writer has announced.
            # A replica that is not intact has all bytes that were synced, but a silent DataNode might have had more.
            # If the pipeline is unknown and no answer shows any bytes, a dead DataNode may have the only replica.
            # Then the recovery waits until all dead DataNodes are back, or are being decommissioned.
            if (p.waited_s >= self.retention_s and is_plausible(p.answers, self.pipeline[p.fid].announced)
                    and all(p.waited_s >= self._lengthened_timeout[as_peer(node)].seconds for node in p.nodes)
                    and (p.fid in self.pipeline or anybody_has_bytes(p.answers)
                         or not any(s not in self.datanode and s not in self.retiring for s in self.silent))):
                self.agreed <= row(p)
        # Propose the length, with the DataNodes that have that many bytes.
        self.proposal <= ((RECOVERED, a.generation, 0, RECOVERED, "/", (a.generation, length, having(a.answers, length)))
                          for a in self.agreed for length in [agreed_length(a.answers)])

    @rule
    def close_recovered_files(self) -> None:
        # Step 3. The entry counts only while the recovery is running, so a second proposal has no effect.
        self.recovered <= (row(c, generation=generation, length=length, nodes=nodes, time=d.time) for d in self.decree(op=RECOVERED)
                           for generation, length, nodes in [d.args] for r in self.recovering(generation) for c in self.open_chunk(r.fid))
        self.closed <= (row(r) for r in self.recovered)
        # If the chunk has more bytes than were committed, commit it under the new generation, as `Chunks` does for a writer. No quota is
        # checked, because these bytes were already acknowledged.
        longer = (row(r) for r in self.recovered if r.length > r.committed)
        for r in longer:
            self.fchunk <+- row(r, chunk=r.generation)
            self.claimed <= (row(r, node=node, chunk=r.generation) for node in r.nodes if node in self.datanode)
            if len(r.nodes) < self.by_id[r].replication:
                self.outgrown <+- row(r, successor=r.generation)
            self.data_changed <= row(r, lease=r.generation)

"""Lists the DataNodes for administrators, and detects the end of decommissioning.

A DataNode that is being decommissioned can be stopped when all of these conditions hold:

- Each of its chunks has enough replicas elsewhere: as many as its file asks for, or one on every DataNode that stays in service.
- All DataNodes have confirmed the leader's ballot. Otherwise one of them may have deleted a replica and not reported that yet.
- The counts of replicas are complete (see `replica_counts.py`).
- No chunk is missing, because a missing chunk could be on this DataNode.
- No chunk that may have been assigned to this DataNode is still being written. bloompy's writers give up such chunks on request.
- The DataNode has no orphaned chunks (see `histories.py`), and the NameNode is not waiting for reports after a start.
"""

from bloompy import agg, row, rule, scratch
from bloompy_fs.common.declarations import read
from bloompy_fs.common.operations import EVERYWHERE, FIELDS
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.rules.replication import Replication
from bloompy_fs.rules.wings.appending import Appending


class Members(Appending, Replication):
    """The operation `datanodes`, and the end of decommissioning."""

    # A request for the list of DataNodes.
    to_datanodes = read(EVERYWHERE, needs=ANYONE, returns=FIELDS)

    # So many under-replicated chunks have a leaving replica on this DataNode, and `n` replicas that stay.
    short_on_leaving = scratch("node, n -> chunks")
    # How many chunks of a decommissioning DataNode still have too few replicas elsewhere.
    needed = scratch("node -> chunks", default=0)
    # A DataNode that is being decommissioned is in the pipeline of an open chunk. `Pipelines` fills it.
    still_writing = scratch("node")
    # The NameNode knows the DataNodes of this uncommitted chunk, so `still_writing` covers it. `Pipelines` fills it.
    _located_chunk = scratch("chunk")
    # A live DataNode that is being decommissioned may be receiving this uncommitted chunk.
    _possibly_writing = scratch("node, fid, chunk")
    # A DataNode that is being decommissioned can be stopped now.
    free_to_go = scratch("node")
    # One DataNode for the answer to a request. `told` has the fields of `bloompy_fs.files.Member` in their order, without `version`.
    member = scratch("session, reqid, told")

    @rule
    def let_go(self) -> None:
        # A chunk cannot have more replicas than there are DataNodes that stay. Even if no DataNode stays, a chunk needs one replica.
        staying = len([d for d in self.datanode if d not in self.retiring])
        self.short_on_leaving <= (row(p, s, chunks=agg.count()) for p in self.leaving_replica for s in self.short(p.chunk))
        self.needed <= (row(s, chunks=agg.sum(s.chunks)) for s in self.short_on_leaving if s.n < max(1, staying))
        # Chunk ids are log indexes. So an uncommitted chunk with an id below `x.no` was assigned before the decommissioning began.
        self._possibly_writing <= (row(x, u) for x in self.retiring if x in self.datanode
                                   for u in self.unwritten if u.chunk < x.no and u not in self._located_chunk)
        self._awaited_chunk <= (row(w) for w in self._possibly_writing)
        self.free_to_go <= (row(x) for o in self.obeyed for x in self.retiring if x in self.datanode and x not in self.needed
                            and x not in self.estranged and not self._possibly_writing(node=x.node)
                            and x not in self.still_writing and not self.lost and not self.safe_mode and not self.recounting_replicas)

    @rule
    def spare_those_that_go(self) -> None:
        # The leader may have chosen a chain before the decommissioning was applied. The writer then retries, and gets another chain.
        self.fault <= (row(a, order=6, code="EAGAIN") for a in self.to_addchunk for node, data in a.chain if node in self.retiring)
        self.fault <= (row(a, order=6, code="EAGAIN") for a in self.to_append for node, data in a.chain if node in self.retiring)

    @rule
    def tell_members(self) -> None:
        for a in self.allowed(op="datanodes"):
            # List the live DataNodes.
            self.member <= (row(a, d, told=(d.node, d.data, d.host, h.free, h.used, h.seen, d.rack, d.web,
                                            "live" if d not in self.retiring else "left" if d in self.free_to_go else "leaving",
                                            self.mounted[d].disk))
                            for d in self.located for h in self.heard(d))
            # Add the dead DataNodes. A decommissioning DataNode also counts as dead if this NameNode has no record of it.
            self.member <= (row(a, s, told=(s.node, "", s.host, 0, 0, s.seen, s.rack, "", "dead", ""))
                            for s in self.silent if s not in self.datanode)
            self.member <= (row(a, told=(x.node, "", "", 0, 0, 0.0, "", "", "dead", ""))
                            for x in self.retiring if x not in self.datanode and x not in self.silent)
            self.result <= row(a, value=tuple(sorted(m.told for m in self.member(session=a.session, reqid=a.reqid))))

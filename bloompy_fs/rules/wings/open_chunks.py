"""When an open chunk may leave its file.

DataNodes acknowledge the syncs of an HDFS writer without the NameNode (`pipelines.py`). So any open chunk may have synced bytes, and
dropping it would turn them into garbage. One rule holds for every caller:

    Only its own commit, a recovery, `abandon` or the removal of its file ends an open chunk.

Whatever else would close the file begins a recovery (`recovery.py`). Whatever would put another chunk in its place fails.
`commit`, `abandon` and `renumber` rest on the writer's word, which `hdfs/writer_claims.py` first checks with the DataNodes.

Releases before 0.5.0 dropped the chunk. So replicas follow this rule only once their group has adopted the feature `OPEN_CHUNKS`.
"""

from bloompy import agg, invariant, row, rule, scratch
from bloompy_fs.common.log_entry_compatibility import OPEN_CHUNKS
from bloompy_fs.common.open_chunk_length import STILL_OPEN
from bloompy_fs.rules.wings.extensions import ExtensionPoints
from bloompy_fs.rules.wings.recovery import Recovery


class OpenChunks(Recovery, ExtensionPoints):
    """Keeps each open chunk until its length is known."""

    # A request of the writer would go on in this file with another chunk.
    _superseding = scratch("session, reqid -> fid")

    @rule
    def _recover_before_closing(self) -> None:
        self._left_open <= (row(c) for c in self._closing if c in self.needs_recovery and self.open_chunk[c].chunk not in self.written
                            and (c.takes_lease or OPEN_CHUNKS not in self.unadopted_feature))
        # An index can become the id of only one chunk. If an entry closes several such files, the others stay with their writers.
        self.revoked <= (row(fid=agg.min(c.fid), generation=c.index) for c in self._closing if c.index and c in self._left_open)

    @rule
    def _refuse_to_supersede(self) -> None:
        self._superseding <= (row(a, self.found[a]) for a in self.to_addchunk)
        self._superseding <= (row(a, self.found[a]) for a in self.to_append if a.lease)
        for s in self._superseding:
            if s in self.newest and OPEN_CHUNKS not in self.unadopted_feature:
                self.fault <= row(s, order=7, code="EBUSY")
                self.reason <= row(s, code="EBUSY", words=STILL_OPEN)

    @invariant
    def _synced_bytes_never_become_garbage(self) -> None:
        """The replicas of a dropped chunk are deleted. So a file that stays may lose its open chunk only to a recovery or to `abandon`."""
        (u for u in self.undone if self.newest(u.fid, chunk=u.chunk) and OPEN_CHUNKS not in self.unadopted_feature
         and u.fid not in self.recovered and u.fid not in self.removed and not self.to_abandon(chunk=u.chunk))

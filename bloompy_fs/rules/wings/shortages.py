"""Health reports: how many chunks are under-replicated or missing, and which files they belong to."""

from bloompy import row, rule
from bloompy_fs.common.argument_types import PageSize
from bloompy_fs.common.declarations import read
from bloompy_fs.common.operations import EVERYWHERE, FIELDS
from bloompy_fs.common.permissions import ANYONE
from bloompy_fs.rules.wings.fulldisk import FullDisk
from bloompy_fs.rules.wings.histories import Histories
from bloompy_fs.rules.wings.surveys import Surveys


class Shortages(Histories, Surveys, FullDisk):
    """The operations `health` and `short`."""

    # A request for at most `limit` files with under-replicated chunks. Only paths that sort after `after` are returned.
    # If `lost` is set, only files with a missing chunk are returned.
    # With `awaited`, it returns instead the files whose writers hold up a repair or a decommissioning.
    to_short = read(EVERYWHERE, needs=ANYONE, after=str, limit=PageSize, lost=bool, optional={"awaited": False}, returns=FIELDS,
                    columns="after, limit, lost, awaited")
    # A request for the numbers of all, under-replicated and missing chunks.
    to_health = read(EVERYWHERE, needs=ANYONE, returns=FIELDS)

    @rule
    def health(self) -> None:
        # The result has the fields of `bloompy_fs.files.Health`, in their order.
        self.result <= (row(a, value=(self.chunk_count.n, len(self.short), self.missing_count.n, bool(self.safe_mode),
                                      bool(self.readonly), self.orphan_count.n, bool(self.full)))
                        for a in self.allowed(op="health"))

    @rule
    def files_in_danger(self) -> None:
        self.flaw_query <= (row(a, sought="lost" if a.lost else "short", below="/")
                            for a in self.to_short(awaited=False) if a in self.allowed)
        self.flaw_query <= (row(a, sought="awaited", below="/") for a in self.to_short(awaited=True) if a in self.allowed)
        # For each file, the result has its path, and the numbers of its under-replicated and of its missing chunks.
        self.flaw_answer <= (row(p, value=tuple(file[:3] for file in p.files)) for p in self.flaw_page if p.sought != "all")

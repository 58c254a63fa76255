"""Moves a file to another partition. In one transaction, the old partition applies `give`, and the new partition applies `take`.

For the namespace, `give` removes a file and `take` creates one. In two-phase commit, the old partition attaches the file's metadata to its
vote. This *cargo* contains the inode, the list of chunks, and the file's *belongings*: its rows in other tables, such as its permissions.
`per_file` generates the rules that copy a table's rows to `belonging` when a file is `leaving`, and that insert the rows from `arriving`.
A subclass can also write such rules by hand:

```
self.belonging <= (row(t, table="tag", values=(t.word,)) for x in self.leaving for t in self.tag(fid=x.fid))
self.tag <+ ((x.fid, word) for x in self.arriving(table="tag") for (word,) in [x.values])
self.tag <- (t for x in self.removed for t in self.tag(fid=x.fid))
```

Their values must be plain, so take objects and named tuples apart. Otherwise the move fails with EXDEV, and changes nothing. It also fails
if the new partition has no rule for one of the tables.

The chunks themselves stay on their DataNodes.
"""

from bloompy import agg, frozendict, row, rule, scratch
from bloompy_fs.common.argument_types import OtherPath
from bloompy_fs.common.declarations import write
from bloompy_fs.common.operations import ANYTHING, SOMETHING, WRITING, Route
from bloompy_fs.common.paths import name_of, parent_of
from bloompy_fs.common.permissions import WRITE_PARENT
from bloompy_fs.common.session_names import user_of
from bloompy_fs.common.subclassing.arriving_tables import listing_added_tables
from bloompy_fs.common.two_phase_messages import cargo_fault, sorted_belongings
from bloompy_fs.rules.several.rosters import Rosters


class Moving(Rosters, stages=[classmethod(listing_added_tables)]):
    """The operations `give` and `take`, which only transactions use."""

    # A request to receive the file that was at `origin`, and to store it at `path`. With `replace`, it may overwrite a file.
    to_take = write(ANYTHING, needs=WRITE_PARENT, origin=OtherPath, replace=bool, returns=None, route=Route.INTERNAL,
                    columns="path, origin, replace")
    # A request to hand over the file at `path`, which another partition will store at `target`.
    to_give = write(SOMETHING, needs=WRITE_PARENT, target=OtherPath, returns=None, route=Route.INTERNAL)

    # The chunks that travel with a leaving file, as (seq, chunk, length) for each.
    given_chunks = scratch("fid -> chunks", default=())
    # The cargo of a `give` on which this partition votes in this tick.
    offered_cargo = scratch("session, reqid -> cargo")
    # A table of a subclass whose rows this partition takes from `arriving`, with the feature of that class.
    # The stage of this class fills it.
    added_table = scratch("table, feature")
    # A file that this partition hands over in this tick.
    given = scratch("fid")
    # The file that a committed `take` brings. `Transactions.rule_on` fills it.
    cargo = scratch("session, reqid -> fid, replication, time, chunks, belongings")

    @rule
    def pack(self) -> None:
        # Before it votes, a partition checks its `give` without applying it (`trial`). If this check finds no fault, the result is the
        # cargo. The uncommitted chunks of an unfinished file stay behind.
        packed = (row(t, fid=self.found[t.path].fid) for t in self.trial(op="give")
                  if not self.fault(session=t.session, reqid=t.reqid))
        self.leaving <= (row(x) for x in packed)
        self.given_chunks <= (row(x, chunks=agg.collect((c.seq, c.chunk, c.length))) for x in packed for c in self.fchunk(fid=x.fid)
                              if c.length != WRITING or x not in self.unfinished)
        self.offered_cargo <= (row(x, cargo=(b.fid, b.replication, b.time, self.given_chunks[b].chunks,
                                             sorted_belongings({(o.table, o.values) for o in self.belonging(fid=b.fid)})))
                               for x in packed for b in self.by_id(x))
        # The partition votes no if a decision could not carry the cargo. That is not a `fault`, so the share takes its locks until the
        # abort. Logs that were written without this check must replay with the same locks.
        self.verdict <= (row(o, code=code, result=() if code else o.cargo) for o in self.offered_cargo
                         for code in [cargo_fault(self._ops, o.cargo)])

    @rule
    def give(self) -> None:
        # When the transaction commits, the old partition removes the file.
        self.given <= (row(self.found[a.path]) for a in self.allowed(op="give"))
        self.removed <= self.given
        # The move gives an unfinished file its final name. That closes the file, and drops its uncommitted chunks.
        self.closed <= (g for g in self.given if g in self.unfinished)

    @rule
    def take(self) -> None:
        # The destination needs a parent directory. An existing file there needs `replace`, and a directory is never replaced.
        self.fault <= (row(t, order=7, code="ENOENT") for t in self.to_take if parent_of(t.path) not in self.found)
        self.fault <= (row(t, order=8, code="EEXIST") for t in self.to_take for p in self.found(t.path) if p.is_dir or not t.replace)
        # Remove a file that is in the way. Then insert the inode under its old id, with its chunks and belongings.
        arrivals = (row(t, c) for t in self.to_take if t in self.allowed for c in self.cargo(t))
        for x in arrivals:
            self.removed <= row(self.found[x.path])
            self.inode <+- row(x, parent=self.found[parent_of(x.path)].fid, name=name_of(x.path), is_dir=False)
            self.fchunk <+ ((x.fid, seq, chunk, length) for seq, chunk, length in x.chunks)
            self.arriving <= ((x.fid, table, values) for table, values in x.belongings)

    @rule
    def show_moves_to_subclasses(self) -> None:
        # Both halves of a move appear as the rename that the client has asked for. So a subclass's check of renames covers moves, too.
        # Only the partition that takes the file knows `replace`, and only there can a file be in the way.
        self.checked_request <= (row(a, op="rename", target=target, arguments=frozendict(target=target, into=False, replace=False),
                                     user=user_of(by) or self.superuser.user) for a in self.attempt(op="give") for target, by in [a.args])
        self.checked_request <= (row(a, op="rename", path=origin, target=a.path, user=user_of(by) or self.superuser.user,
                                     arguments=frozendict(target=a.path, into=False, replace=replace))
                                 for a in self.attempt(op="take") for origin, replace, by in [a.args])

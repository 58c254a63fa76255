"""Routing: which partition handles a request (BOOM-FS, EuroSys 2010, section 3.4).

Every partition has all directories, so it can look up any path by itself. The files of one directory, with their chunk lists, are all on
one partition, which the method `partition_for_files_in` selects. So `ls`, `create` and the operations on a file need only that partition.
The default is a hash of the directory's id, which a rename keeps. (BOOM-FS hashed whole paths, and used two different hash functions.)

A write is routed when it is applied, because the tree may change until then. If the write has reached the wrong partition, the answer is
EREMOTE with the number of the right one. The client retries there with a new request number. The wrong partition stores its EREMOTE answer,
so a late copy of the request changes nothing.

A change to a directory concerns all partitions, and moving a file between partitions concerns two. Partition 0, the coordinator, carries
out such requests in a transaction (`transactions.py`).

New files and chunks get the id `index * partitions + partition`, where `index` is a position in that partition's log. So two partitions
never give out the same id, and need not ask each other. A client has a session with each partition. To measure a directory, it adds up the
answers of all partitions.
"""

from bloompy import agg, invariant, row, rule, scratch, table
from bloompy_fs.common.client_namenode_schemas import REMOTE
from bloompy_fs.common.division import Placement, placement_by
from bloompy_fs.common.internal_proposals import OWN_SESSIONS
from bloompy_fs.common.operations import paths_sought
from bloompy_fs.common.paths import above, join, lineage, name_of, parent_of
from bloompy_fs.placement import COORDINATOR, partition_of
from bloompy_fs.rules.namenode import NameNode


class Partitioning(NameNode):
    """Decides for each request which partition must handle it, and redirects the client if necessary.

    Params:
        partition: number of this partition, from 0. partitions: the addresses of each partition's NameNodes, ordered by partition number.
    """

    # A transaction has locked this path, with the log entry `index`. `Transactions` fills it.
    lock = scratch("path, index")
    # A directory that directly contains a locked path.
    lock_in = scratch("directory")
    # The coordinator may have acknowledged this transaction, but the user's tables here lack its changes. `Rehearsing` fills it.
    awaited_commit = scratch("tx")
    # A read that is ready now, or has waited for a lock.
    peek = scratch("session, reqid -> op, path, args")
    # A read that must wait, because it could see a transaction that is half done.
    barred = scratch("session, reqid")
    # A read from `barred`, kept for later ticks.
    delayed = table("session: str, reqid: int -> op: str, path: str, args: tuple")

    # A read or write of a client that is routed in this tick. For a write, `index` is an id that is unique across all partitions. For a
    # read it is 0.
    coming = scratch("session, reqid -> index, op, path, args, time")
    # The final destination of a rename.
    aim = scratch("session, reqid -> path, replace")
    # A path whose partition must be found: the path of a request, or the destination of a rename.
    sought = scratch("path")
    # The deepest existing directory above a sought path, and the partition that has the files of this directory.
    nearest = scratch("path -> directory, partition")
    # The path of this request is a directory, whose files are on this partition.
    on_directory = scratch("session, reqid -> partition")
    # This request changes a directory, so all partitions take part.
    whole = scratch("session, reqid")
    # This request moves a file from one partition to another.
    crossing = scratch("session, reqid")
    # This request needs a transaction: it is in `whole` or in `crossing`.
    joint = scratch("session, reqid")
    # This request goes to `partition`. It is an exception to the usual routing by the parent directory of the path.
    exception = scratch("session, reqid -> partition, directory")
    # The partition that must handle a request. `directory` is the directory that selected the partition, or "". The client caches it.
    site = scratch("session, reqid -> partition, directory")
    # This partition checks its share of the transaction `tx` without applying it, in order to vote. `Transactions` fills it.
    trial = scratch("session, reqid -> tx, index, op, path, args, time")
    # The number of this partition, and whether the partition has only one NameNode. Cluster invariants read this row.
    here = scratch("-> partition, alone")
    # Has a row if a user's `partition_for_files_in` applies. A group of replicas must first adopt a class that has it.
    overridden_division = scratch("why")

    def _placement_of(self, directory: str, fid: int) -> Placement:
        """Return where `partition_for_files_in` puts the files of a directory."""
        return placement_by(self.partition_for_files_in, directory, fid, len(self.partitions), self.has_members())

    def _partition_of_directory(self, directory: str, fid: int, is_overridden: bool) -> int:
        """Return the partition that has the files of a directory now."""
        if self._ops.divides and not is_overridden:
            return partition_of(fid, len(self.partitions))  # Other replicas may still lack the user's class.
        return self._placement_of(directory, fid).partition

    def _partition_of_found(self, directory: str) -> int:
        """Do the same for a directory that is in `found`."""
        return self._partition_of_directory(directory, self.found[directory].fid, bool(self.overridden_division))

    @rule
    def adopt_the_division(self) -> None:
        # Replicas override this rule.
        if self._ops.divides:
            self.overridden_division <= ("no replicas",)

    @rule
    def look_later(self) -> None:
        # A read waits while its path, or a directory above it, is locked. `ls` and `stat` of a directory also wait while an entry in it is
        # locked. So no client sees a change on one partition, and then misses it on another.
        self.lock_in <= ((parent_of(k.path),) for k in self.lock)
        self.peek <= self.ready_read
        if self._ops.takes_turns:
            # A user's rule may fail for a read that has waited, too. So that read passes through `wings/mistakes.py` again.
            for d in self.delayed:
                if any(self.lock(path=over) for over in lineage(d.path)) or (d.op in self._ops.at_contents and d.path in self.lock_in):
                    self.barred <= row(d)
                elif not (self.awaited_commit and d.op in self._ops.of_users):
                    self.answerable_read <= d
            # No lock covers the user's own tables, so each read of the user waits for such a commit.
            self.barred <= (row(r) for c in self.awaited_commit for r in self.peek if r.op in self._ops.of_users)
            self.barred <= (row(d) for c in self.awaited_commit for d in self.delayed if d.op in self._ops.of_users)
        else:
            self.peek <= self.delayed
        self.barred <= (row(r) for r in self.peek for over in lineage(r.path) if self.lock(path=over))
        self.barred <= (row(r) for r in self.peek if r.op in self._ops.at_contents and r.path in self.lock_in)
        self.delayed <+ (r for r in self.peek if r in self.barred)
        self.delayed <- (d for d in self.delayed if d not in self.barred)

    @rule
    def come(self) -> None:
        # The id for a new file or chunk is `index * partitions + partition`, so two partitions never give the same id.
        self.coming <= (row(d, index=d.index * len(self.partitions) + self.partition) for d in self.decree
                        if d.op in self._ops.writes and d.session not in OWN_SESSIONS and d not in self.answered and d not in self.stale)
        # A request number must identify only one request. So if a read has the same number as a log entry of this tick, the read is
        # ignored.
        self.coming <= (row(r, index=0, time=self.now) for r in self.peek
                        if r not in self.barred and not self.decree(session=r.session, reqid=r.reqid))

    @rule
    def seek_once_more(self) -> None:
        # `Namespace.seek` covers only new reads. Look up the paths of reads that have waited, too.
        self.lookup <= ((path, parent_of(path), name_of(path))
                        for c in self.coming if not c.index for path in paths_sought(c.op, c.path, c.args))

    @rule
    def route(self) -> None:
        # Find the final destination of each rename, as `Namespace.rename` does.
        self.aim <= (row(c, path=join(target, name_of(c.path)) if into and self.found(target, is_dir=True) else target, replace=replace)
                     for c in self.coming(op="rename") for target, into, replace, _ in [c.args])
        self.sought <= (row(c) for c in self.coming)
        self.sought <= (row(a) for a in self.aim)
        # Find the deepest existing directory above each path. Each ancestor is a prefix of the next, so the deepest sorts last.
        deepest = (row(s, directory=agg.max(over)) for s in self.sought for over in above(s.path) if self.found[over].is_dir)
        self.nearest <= (row(d, partition=self._partition_of_found(d.directory)) for d in deepest)
        self.on_directory <= (row(c, partition=self._partition_of_found(p.path))
                              for c in self.coming for p in self.found(c.path, is_dir=True))

    @rule
    def spread_requests(self) -> None:
        # All partitions have all directories, so all must take part in creating, removing, changing or renaming a directory.
        several = (c for c in self.coming if len(self.partitions) > 1)
        for c in several:
            if c.op == "mkdir" and self.found[parent_of(c.path)].is_dir:
                self.whole <= row(c)
            if c.op in self._ops.on_all_partitions and c.op != "rename" and c in self.on_directory:
                self.whole <= row(c)
            if c in self.on_directory:
                self.whole <= (row(a) for a in self.aim(c) if self.found[parent_of(a.path)].is_dir)
            # Renaming a file needs two partitions if its source and its destination are on different ones.
            if c not in self.on_directory and self.nearest[self.aim[c].path].partition != self.nearest[c.path].partition:
                self.crossing <= row(c)
        self.joint <= self.whole
        self.joint <= self.crossing

    @rule
    def place_requests(self) -> None:
        # Transactions go to the coordinator. A request that concerns no path is handled by the partition that receives it.
        self.exception <= (row(j, partition=COORDINATOR, directory="") for j in self.joint)
        self.exception <= (row(c, partition=self.partition, directory="") for c in self.coming if c.op in self._ops.anywhere)
        # Reads of a directory, like `ls`, go to the partition with its files. Only that partition knows how many files there are, and
        # when they changed.
        self.exception <= (row(c, directory=c.path, partition=self.on_directory[c].partition)
                           for c in self.coming if c.op in self._ops.at_contents)
        # Each partition answers a read of a subtree, such as `summary`, for its own files. The client merges the answers.
        self.exception <= (row(c, partition=self.partition, directory="") for c in self.coming
                           if c.op in self._ops.at_each_partition and c in self.on_directory)
        # Renaming a directory fails if the destination has no parent directory. Only the partition of the destination can tell whether a
        # file is in the way, so that partition reports the error.
        self.exception <= (row(c, partition=self.nearest[self.aim[c].path].partition, directory="") for c in self.coming
                           if c in self.on_directory and c not in self.whole)
        # Every other request goes to the partition of the nearest directory above its path.
        self.site <= self.exception
        self.site <= (row(c, self.nearest[c.path]) for c in self.coming if c not in self.exception)

    @rule
    def attempts(self) -> None:
        # This replaces `Sessions.attempts`. Attempt a request only if it belongs to this partition and needs no transaction.
        self.attempt <= (c for c in self.coming if c not in self.joint and self.site[c].partition == self.partition)
        # A trial is checked for faults like any attempt. But it is never allowed, so it changes nothing.
        self.allowed <= (a for a in self.attempt if a not in self.trial and not self.fault(session=a.session, reqid=a.reqid))
        self.allowed <= (a for x in self.irrevocable for a in self.attempt(x))

    @rule
    def refuse_to_join_files_of_several(self) -> None:
        # `concat` moves no chunk lists between partitions, so all its source files must be on this partition.
        apart = (row(a) for a in self.attempt(op="concat") for (sources,) in [a.args] for source in sources
                 for p in self.found(parent_of(source), is_dir=True) if self._partition_of_found(p.path) != self.partition)
        self.fault <= (row(a, order=5, code="ENOTSUP") for a in apart)
        self.reason <= (row(a, code="ENOTSUP", words="these files are on different partitions; move them into one directory first")
                        for a in apart)

    @rule
    def send_away(self) -> None:
        # Tell the client which partition to ask.
        self.verdict <= (row(x, code=REMOTE, result=(x.partition, x.directory)) for x in self.site if x.partition != self.partition)
        # Store this answer for a write. Otherwise a late copy could be applied here, after the tree has changed.
        self.answered <+ (v for v in self.verdict(code=REMOTE) if self.coming[v].index)

    @rule
    def belong(self) -> None:
        # Invariants of the cluster compare nodes by their rows, so put these params into a row.
        self.here <= [(self.partition, len(self.partitions[self.partition]) == 1)]

    @invariant
    def files_lie_at_their_directory(self) -> None:
        """Every file is on the partition that the id of its directory selects. For a user's method, `dividing.py` checks the files."""
        (i for i in self.inode(is_dir=False) if not self._ops.divides if partition_of(i.parent, len(self.partitions)) != self.partition)

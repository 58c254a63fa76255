"""Keeps each file on the partition that a user's `partition_for_files_in` names, so that no partition denies a file that another one has.

The results of that method for all directories are the *division*. It can change in two ways:

- A directory is made or renamed. Each partition votes no if one of its files would belong elsewhere. A yes has a checksum of the new
  results, and the coordinator commits only if all checksums are equal.
- A NameNode starts with another method or other params, or its group adopts a class. It then *doubts* its division, and takes no requests
  until the leaders of all other partitions report the same checksum. A leader reports only if its own files are in place.

Each NameNode stores its confirmed checksum. So after a restart with the same division, it needs no other partition.
The default division has the checksum 0. The plain class sends nothing by itself, unless its store was used with another division.
"""

from bloompy import agg, channel, row, rule, scratch, table
from bloompy_fs.common.division import CHECKSUM_MODULUS, METHOD, SAME_EVERYWHERE, checksum_term, misplaced_words
from bloompy_fs.common.extension_checks import RULE_FAILED
from bloompy_fs.common.internal_proposals import TRANSACTIONS
from bloompy_fs.common.paths import ROOT, join, parent_of
from bloompy_fs.common.two_phase_messages import IMMOVABLE, PREPARE, STEPS, UNREACHED
from bloompy_fs.rules.several.rehearsing import Rehearsing

UNCONFIRMED = -1
"""Takes the place of the stored checksum during a doubt."""
QUIET_DOUBT_S = 3.0
"""For this long, a NameNode in doubt leaves requests unanswered, so that clients resend them. Then it rejects them with the reason."""
PLACING = ("mkdir", "rename")
"""The operations that give a directory a path."""


class Dividing(Rehearsing):
    """Checks new paths of directories, and compares the division with those of the other partitions."""

    # A NameNode in doubt asks for the checksum of a partition.
    division_query = channel("@address: str, asker: str")
    # The leader of that partition answers.
    division_report = channel("@address: str, partition: int, checksum: int")

    # The checksum that the other partitions have confirmed, with all changes since. There is no row while no override applies.
    # Each NameNode has its own row, so snapshots and backups leave it out.
    confirmed_division = table("-> checksum: int", durable=True)
    # This process has found its division confirmed, while the user's method applied, or while it did not.
    trusted_division = table("-> is_overridden: bool")
    # The last report of a partition during the present doubt.
    reported_division = table("partition: int -> checksum: int")
    # The present doubt has begun at this time. Requests get this `code`; "" leaves them unanswered.
    division_doubted = table("-> since: float, code: str", default=(0.0, ""))

    # Each directory that has a path.
    divided_path = scratch("fid, path")
    # The partition of its files.
    divided_directory = scratch("fid, path -> partition")
    # The checksum of all these rows.
    division_checksum = scratch("-> checksum", default=0)
    # This partition has files that belong elsewhere. A server refuses such a store, but a group may get them just before an adoption.
    division_breach = scratch("words")
    # Has a row if a user's method applies, or has applied to this store. Without one, a tick skips the rules about doubts.
    guarded_division = scratch("flag")
    # This NameNode doubts its division, for this reason.
    division_doubt = scratch("-> words")
    # Another partition that has not confirmed the division.
    unconfirming_partition = scratch("partition")
    # The answer to requests during a doubt.
    division_refusal = scratch("-> code, words")

    # A share on which this partition votes would give the directory `fid` this path.
    planned_directory = scratch("session, reqid, fid -> path")
    # What the method says of that path.
    planned_placement = scratch("session, reqid, fid -> path, partition, problem")
    # The division makes a request fail.
    division_fault = scratch("session, reqid, code, words")

    # -- requests

    @rule
    def place_new_directory_paths(self) -> None:
        if self._ops.divides:
            # A new directory will get the number of its transaction as its id. The locks keep a renamed subtree as it is until the commit.
            self.planned_directory <= (row(t, fid=t.tx) for t in self.trial(op="mkdir") if self.overridden_division)
            self.planned_directory <= (row(t, fid=p.fid, path=self.goal[t].path) for t in self.trial(op="rename")
                                       if self.overridden_division for p in self.found(t.path, is_dir=True))
            self.planned_directory <= (row(p, fid=d.fid, path=join(p.path, d.name)) for p in self.planned_directory
                                       for d in self.child_directory(parent=p.fid))
            self.planned_placement <= (row(p, partition=partition, problem=problem) for p in self.planned_directory
                                       for partition, problem in [self._placement_of(p.path, p.fid)])
            sums = (row(session=p.session, reqid=p.reqid, total=agg.sum(checksum_term(p.fid, p.partition, len(self.partitions))))
                    for p in self.planned_placement)
            self.voted_division <= (row(s, result=(s.total % CHECKSUM_MODULUS,)) for s in sums if s.total)

    @rule
    def refuse_to_misplace_files(self) -> None:
        if self._ops.divides:
            for p in self.planned_placement:
                if p.problem:
                    self.division_fault <= row(p, code=RULE_FAILED, words=p.problem)
                elif p.partition != self.partition and self.children[p.fid].n > self.children[p.fid].directories:
                    self.division_fault <= row(p, code=IMMOVABLE, words=f"the files of {p.path} would belong to partition {p.partition}, "
                                               f"but are on partition {self.partition}; move them one by one, or copy the directory")
            # An edited method may fail for a directory that exists. That directory takes no files, so that the mended method is free.
            self.division_fault <= (row(a, code=RULE_FAILED, words=problem) for a in self.attempt if a.op in ("create", "begin", "take")
                                    for p in self.found(parent_of(a.path), is_dir=True)
                                    for _, problem in [self._placement_of(p.path, p.fid)] if problem)
            self.division_fault <= (row(g, code=RULE_FAILED, words=problem) for g in self.goal if self.found(g.origin, is_dir=False)
                                    for p in self.found(parent_of(g.path), is_dir=True)
                                    for _, problem in [self._placement_of(p.path, p.fid)] if problem)
            self.fault <= (row(f, order=9) for f in self.division_fault if self.overridden_division)
            self.reason <= (row(f, words=agg.min(f.words)) for f in self.division_fault if self.overridden_division)

    @rule
    def compare_voted_divisions(self) -> None:
        # A partition without an override votes (), which stands for the default.
        self.objection <= (row(t, code=f"{RULE_FAILED} the partitions disagree in {METHOD} about the new path; {SAME_EVERYWHERE}")
                           for c in self.counted(code="") if c.cargo and self.share[c].op in PLACING for t in self.transaction(c.tx)
                           if any(o.cargo != c.cargo for o in self.counted(tx=c.tx)) and not any(o.code for o in self.counted(tx=c.tx)))

    # -- the whole division

    @rule
    def sum_up_the_division(self) -> None:
        if self._ops.divides:
            self.divided_path <= [(ROOT, "/")]
            self.divided_path <= ((d.fid, join(p.path, d.name)) for p in self.divided_path for d in self.child_directory(parent=p.fid))
            self.divided_directory <= (row(p, partition=self._placement_of(p.path, p.fid).partition)
                                       for o in self.overridden_division for p in self.divided_path)
            self.division_checksum <= (agg.sum(checksum_term(d.fid, d.partition, len(self.partitions))) % CHECKSUM_MODULUS
                                       for d in self.divided_directory)
            self.division_breach <= (misplaced_words(d.path, self.partition, d.partition) for d in self.divided_directory
                                     if d.partition != self.partition for c in self.children(d.fid) if c.n > c.directories)

    @rule
    def doubt_the_division(self) -> None:
        is_overridden = bool(self.overridden_division)
        checksum = self.division_checksum.checksum
        # The checksum does not cover a prepared share, for which an earlier method may have voted.
        is_stored = self.confirmed_division(checksum=checksum) and not any(p.op in PLACING for p in self.prepared)
        self.guarded_division <= ("yes" for o in self.overridden_division)
        self.guarded_division <= ("yes" for c in self.confirmed_division)
        for g in self.guarded_division:
            if self.division_breach:
                self.division_doubt <= f"{min(b.words for b in self.division_breach)}; change the method or its params"
            elif not (self.trusted_division(is_overridden=is_overridden) or is_stored):
                self.division_doubt <= f"not all partitions have confirmed its {METHOD}; start them, and {SAME_EVERYWHERE}"
            elif not is_overridden:
                self.confirmed_division <- self.confirmed_division
            else:
                # The votes have confirmed all changes since then, so the stored checksum follows them.
                self.trusted_division <+- (is_overridden,)
                self.confirmed_division <+- (checksum,)
        self.division_doubted <- (d for d in self.division_doubted if not self.division_doubt)
        for d in self.division_doubt:
            # Others may rely on a report of the new division. So a return to the old one needs a confirmation, too.
            self.confirmed_division <+- (UNCONFIRMED,)
            self.division_doubted <+- ((since, UNREACHED if t.time - since > QUIET_DOUBT_S else "") for t in self.retry
                                       for since in [self.division_doubted.since or t.time])

    @rule
    def confirm_the_division(self) -> None:
        for d in self.division_doubt:
            self.unconfirming_partition <= (p.partition for p in self.partition_members if p.partition != self.partition
                                            and not self.reported_division(p.partition, checksum=self.division_checksum.checksum))
            self.division_query <~ ((address, self.me) for t in self.retry for p in self.partition_members
                                    if p.partition != self.partition for address in p.members)
            # A leader in doubt takes no new work, so it soon comes to rest. Until then, files and directories may still arrive.
            if not (self.unconfirming_partition or self.prepared or self.waiting):
                self.trusted_division <+- (bool(self.overridden_division),)
        self.reported_division <+- ((r.partition, agg.min(r.checksum)) for r in self.division_report if self.division_doubt)
        self.reported_division <- (r for r in self.reported_division if not self.division_doubt)
        self.division_report <~ ((q.asker, self.partition, self.division_checksum.checksum) for q in self.division_query
                                 if self.leads and not self.division_breach
                                 and not (self.division_doubt and (self.prepared or self.waiting)))

    @rule
    def take_no_work_in_doubt(self) -> None:
        # Only the leader acts on a doubt, and does so before the log. So replicas need not agree on it.
        self.division_refusal <= ((self.division_doubted.code, f"partition {self.partition} takes no requests, because {d.words}")
                                  for d in self.division_doubt)
        for x in self.division_refusal:
            for r in self.asked:
                if r.op not in self._ops.anywhere and r not in self.answered and not self.waiting(session=r.session, reqid=r.reqid):
                    # The outcome of a transaction is still open, so the retry of its request must not fail.
                    if self.transaction(session=r.session, reqid=r.reqid):
                        self.unfit <= row(r, order=3, code="")
                    else:
                        self.unfit <= row(r, order=3, code=x.code)
                        self.reason <= row(r, x)
            self.unloggable_share <= (row(i, code=x.code, result=(x.words,)) for i in self.instruct if self.leads and i.number >= 0
                                      and i.number % STEPS == PREPARE and (TRANSACTIONS, i.number) not in self.answered)

"""Rolling upgrades: how replicas behave while a member of their group may still run version 0.1.0.

All replicas must apply each log entry in the same way. So until the group has adopted the feature `PIPELINES`, the leader proposes only
what 0.1.0 understands. Meanwhile, the replicas record neither the write pipelines of HDFS clients nor block ids.
Readers can already see what HDFS clients have flushed, because that changes no state.

Only the DataNodes know how many bytes an HDFS writer has flushed. Version 0.1.0 does not ask them, so it would lose these bytes when it
closes the file. For this reason, the file of a dead HDFS writer stays open until the upgrade is over, and the NameNode recovers it then.
"""

from typing import NoReturn

from bloompy import row, rule, scratch
from bloompy.base.version import version
from bloompy.errors import IncompatibleVersion
from bloompy_fs.common.directory_removal import without_condition
from bloompy_fs.common.log_entry_compatibility import RMDIR, keeps_a_limit, without_pipelines
from bloompy_fs.rules.namenode import NameNode

UPGRADE_FIRST = "this has to wait until all NameNodes run bloompy 0.2.0 or later; `bloompy fs namenodes` shows their versions"
"""The message for a request that cannot be carried out during an upgrade."""


def stop_beside(member: str) -> NoReturn:
    """Stop this NameNode, because a member has a version that is too old for a rolling upgrade."""
    message = f"the NameNode at {member} has an early bloompy 0.1.0, which cannot be in one group with bloompy {version()}"
    raise IncompatibleVersion(message, hint="stop all NameNodes, then start all of them with the new version")


class Upgrading(NameNode):
    """Keeps the log entries compatible with version 0.1.0 while `before_pipelines` has a row."""

    # A proposal in the form in which it goes to the log.
    entry = scratch("session, reqid -> acked, op, path, args")
    # A request that has to wait for the end of the upgrade.
    premature = scratch("session, reqid")

    @rule
    def propose_what_all_understand(self) -> None:
        # After the upgrade, proposals pass unchanged. During the upgrade, they lose the arguments that earlier versions do not know.
        # An `rmdir` then relies on its client's check of the path, as it does in those versions.
        self.entry <= (row(p, args=without_condition(p.op, p.args) if RMDIR in self.unadopted_feature else p.args)
                       for p in self.proposal if not self.before_pipelines)
        self.entry <= (row(p, args=without_pipelines(p.op, without_condition(p.op, p.args)))
                       for b in self.before_pipelines for p in self.proposal if p.op != "announce")
        # Version 0.1.0 has no `announce`, so we answer this operation with success and do not log it.
        # That is safe, because `announce` only records a length, which readers also get from DataNodes.
        self.verdict <= (row(f, code="", result=()) for b in self.before_pipelines for f in self.fresh(op="announce"))

    @rule
    def find_recoverable_files(self) -> None:
        self.recoverable <= (row(q) for q in self.quiet if q.looks * self.tend_s > self.soft_limit_s and q not in self.kept_open)

    @rule
    def find_files_that_need_recovery(self) -> None:
        self.needs_recovery <= (row(c) for c in self.open_chunk if not self.before_pipelines)

    @rule
    def wait_for_the_upgrade(self) -> None:
        for b in self.before_pipelines:
            # During the upgrade, the lease of an HDFS writer must not expire, even if its file has no open chunk.
            # The writer's request for a new chunk may already be in the log.
            # If the lease expired, the writer would fill that chunk after its lease has ended.
            self.kept_open <= (row(p) for p in self.piped)
            # `recover` must wait, because it names no lease. It could end the lease of an HDFS writer whose `append` is still in the log.
            self.premature <= (row(r) for r in self.asked(op="recover") if r not in self.answered)
            # A `quota` request that leaves one limit unchanged must wait, because 0.1.0 would remove that limit.
            self.premature <= (row(r) for r in self.asked(op="quota") if keeps_a_limit(r.args))
        self.unfit <= (row(p, order=2, code="EAGAIN") for p in self.premature)
        self.reason <= (row(p, code="EAGAIN", words=UPGRADE_FIRST) for p in self.premature)

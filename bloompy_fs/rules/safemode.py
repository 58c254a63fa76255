"""Manual safe mode: the namespace is read-only, and no chunk is copied or deleted (HDFS: `dfsadmin -safemode`).

An administrator uses it to freeze the file system, for a backup or to investigate a problem. The command goes through the log, so it holds
on all replicas and across restarts, until another command ends it.

`Replication.safe_mode` is a different state. In that state, a NameNode has just started, and repairs nothing until it has the block
reports. Clients can still write meanwhile.
"""

from bloompy import row, rule, table
from bloompy_fs.common.argument_types import SafeModeTurn
from bloompy_fs.common.declarations import write
from bloompy_fs.common.operations import EVERYWHERE, Route
from bloompy_fs.common.permissions import SUPERUSER
from bloompy_fs.rules.sessions import Sessions


class SafeMode(Sessions):
    """The operation `safemode`."""

    # A request to switch safe mode on or off. `turn` is "enter" or "leave".
    to_safemode = write(EVERYWHERE, needs=SUPERUSER, turn=SafeModeTurn, returns=None, route=Route.EACH, columns="turn, time")

    # Has a row while safe mode is switched on.
    readonly = table("-> since: float", durable=True)

    @rule
    def turn_safe_mode(self) -> None:
        # Entering safe mode twice keeps the time of the first command.
        self.readonly <+ ((s.time,) for s in self.to_safemode(turn="enter") if s in self.allowed and not self.readonly)
        self.readonly <- (r for s in self.to_safemode(turn="leave") if s in self.allowed for r in self.readonly)

    @rule
    def refuse_changes(self) -> None:
        # Every change to names or files fails. `safemode` itself is not in `changes`, so an administrator can still end safe mode.
        self.fault <= (row(a, order=1, code="EROFS") for r in self.readonly for a in self.attempt if a.op in self._ops.changes)

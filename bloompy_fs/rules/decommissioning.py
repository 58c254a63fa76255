"""Decommissioning: an administrator retires a DataNode without losing replicas (HDFS: `dfsadmin -refreshNodes` with an exclude file).

This module only keeps the list of retiring DataNodes. Other rules do the work:

- `Racks` gives them no new chunks.
- `Replication` no longer counts their replicas, so its usual repair copies the chunks elsewhere. The replicas can still be read.
- `Members` reports when a retiring DataNode can be stopped.

The command may name any DataNode, alive or not. It stays in effect until another command cancels it.
"""

from bloompy import row, rule, table
from bloompy_fs.common.argument_types import Name
from bloompy_fs.common.declarations import write
from bloompy_fs.common.operations import EVERYWHERE, Route
from bloompy_fs.common.permissions import SUPERUSER
from bloompy_fs.rules.heartbeats import Membership
from bloompy_fs.rules.sessions import Sessions


class Decommissioning(Sessions, Membership):
    """The operation `decommission`."""

    # A request to decommission a DataNode (`leaves` is true), or to cancel that.
    to_decommission = write(EVERYWHERE, needs=SUPERUSER, node=Name, leaves=bool, returns=None, route=Route.EACH,
                            columns="index, node, leaves")

    # This DataNode is being decommissioned. `no` is the log index of the command.
    retiring = table("node: str -> no: int", durable=True)

    @rule
    def decommission(self) -> None:
        # A repeated command keeps the log index of the first one. `Members` uses this index to tell which chunks may have been assigned to
        # the DataNode before the command.
        self.retiring <+ (row(d, no=d.index) for d in self.to_decommission(leaves=True)
                          if d in self.allowed and d.node not in self.retiring)
        self.retiring <- (row(d) for d in self.to_decommission(leaves=False) if d in self.allowed)

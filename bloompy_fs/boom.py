"""BOOM-FS at the size of its paper: a NameNode to read and to change, which serves the ordinary clients and DataNodes.

    from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas

    class Files(BoomPartitions, BoomReplicas, BoomNameNode):
        pass

Give such a class to `LocalCluster(program=…)` or to `--program`. The rules are in `bloompy_fs/rules/boom`.
They are for study: keep data that matters on the full `NameNode`.
"""

from bloompy_fs.rules.boom.namenode import BoomNameNode
from bloompy_fs.rules.boom.partitions import BoomPartitions
from bloompy_fs.rules.boom.replicas import BoomReplicas

__all__ = ["BoomNameNode", "BoomPartitions", "BoomReplicas"]

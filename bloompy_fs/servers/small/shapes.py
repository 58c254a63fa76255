"""`BoomNameNode` with the mixins of each shape. A server joins one of these with a class that lacks the mixins."""

from bloompy_fs.boom import BoomNameNode, BoomPartitions, BoomReplicas


class ReplicatedBoomNameNode(BoomReplicas, BoomNameNode):
    """One of several replicas."""


class PartitionedBoomNameNode(BoomPartitions, BoomNameNode):
    """The only NameNode of one of several partitions."""


class ReplicatedBoomPartition(BoomPartitions, BoomReplicas, BoomNameNode):
    """A replica of one of several partitions."""

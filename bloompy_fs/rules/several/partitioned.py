"""The two classes that servers run for a partition: a single NameNode, or one replica of a group."""

from bloompy_fs.rules.several.lending import Lending
from bloompy_fs.rules.several.replicated import ReplicatedNameNode


class PartitionedNameNode(Lending):
    """The NameNode of one partition, which has the files of some directories.

    Params: those of `NameNode`, with the same `cluster_id` in all partitions, and
        partition: number of this partition, from 0. partitions: the addresses of each partition's NameNodes, ordered by partition number.
        retry_s: how often to resend a message that another partition has not answered.
        transaction_timeout_s: abort a change to several partitions if one of them has not voted after this time.
    """


class ReplicatedPartition(
    ReplicatedNameNode, Lending, state=("transaction", "share", "decision", "prepared", "horizon", "lent", "returning")
):
    """One of several NameNodes that form a partition.

    The members of a partition cannot change, because the other partitions have a fixed list of them.

    Params: those of `PartitionedNameNode` and of `ReplicatedNameNode`.
    """

    def has_members(self) -> bool:
        """Return False: the members of a partition cannot change."""
        return False

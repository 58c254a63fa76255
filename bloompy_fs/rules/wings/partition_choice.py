"""The method that divides the files among partitions. Every NameNode has it, so that one subclass fits every shape.

`several/partitioning.py` routes requests by this method, and `several/dividing.py` guards against its changes.
"""

from bloompy.language.declarations.hooks import hook
from bloompy_fs.placement import partition_of
from bloompy_fs.rules.wings.balancer import Balancer


class PartitionChoice(Balancer):
    """The base of `NameNode` that has the method `partition_for_files_in`. To override it, inherit from `NameNode`."""

    @hook
    def partition_for_files_in(self, directory: str, fid: int) -> int:
        """Return the partition that holds the files directly in a directory. Override it in a subclass; the default is a hash of `fid`.

        The result is an int from 0 to `len(self.partitions) - 1`. It may depend only on the arguments and on params, and must be the
        same at all NameNodes. A NameNode without partitions never calls the method.

        Clients get these errors, and nothing changes:

        - EXDEV for renaming a directory, if a file at any depth would then belong to another partition. Unfinished uploads count.
        - EBADMSG if the method raises an exception or returns anything else, or if partitions disagree on a new or renamed directory.
        - EHOSTDOWN from a partition that has started with other results for existing directories, until all others confirm them.
          It also needs that at its first start, and may need it after a crash during a change of a directory.

        You can add, edit or retire the method, and change its params, as long as each file stays on its partition.
        Otherwise the NameNode that has the file refuses to start, with `WrongStore`.
        Replicas can take the method in a rolling restart, with a new class. If a file arrives meanwhile that it would put elsewhere,
        that partition answers EHOSTDOWN and names the directory, until you change the method or its params to fit the file.
        For a later change, first stop all replicas of the partition. Beside a running one, other params are refused, and edits warned of.

        Args:
            directory: the path of the directory.
            fid: its id, which stays the same when it is renamed.

        Example:
            from zlib import crc32

            from bloompy_fs import NameNode

            class ByTopDirectory(NameNode):
                def partition_for_files_in(self, directory, fid):
                    return crc32(directory.split("/")[1].encode()) % len(self.partitions)
        """
        return partition_of(fid, len(self.partitions))

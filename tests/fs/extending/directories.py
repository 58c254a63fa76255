"""Creates directories whose files are on a chosen partition."""

from __future__ import annotations

from itertools import count

from bloompy_fs import Client, LocalCluster
from bloompy_fs.placement import partition_of


def mkdir_on(cluster: LocalCluster, fs: Client, partition: int, path: str) -> None:
    """Create a directory for everybody, whose files are on this partition if there are several."""
    partitions = len(cluster.namenode.split(";"))
    for candidate in (f"{path}-{number}" for number in count()):
        fs.mkdir(candidate, permission=0o777)
        if partition_of(fs.stat(candidate).fid, partitions) == partition % partitions:
            fs.mv(candidate, path, into=False)
            return

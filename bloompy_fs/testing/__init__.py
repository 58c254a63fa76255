"""An HDFS for the tests of other programs. It needs no directory, Docker or Java. Also a check for your own NameNode.

    def test_upload(hdfs_cluster):
        hdfs_native.Client(hdfs_cluster.hdfs_url).mkdirs("/books")

- `cluster.py`: `HdfsCluster`. Begin here.
- `contract.py`: `check_files`, which plays `contract.txt`.
- `entry.py`: the pytest plugin with the fixture `hdfs_cluster`.
- `block_report_wait.py`: waits until the NameNodes know all chunks after a restart.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
    from bloompy_fs.testing.cluster import HdfsCluster
    from bloompy_fs.testing.contract import check_files
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import each name on first use. Every start of pytest imports this package, so that import must be cheap.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy_fs.hdfs.rpc_port_settings": ["HdfsSettings"],
            "bloompy_fs.testing.cluster": ["HdfsCluster"],
            "bloompy_fs.testing.contract": ["check_files"],
        },
    )

__all__ = ["HdfsCluster", "HdfsSettings", "check_files"]

"""The asynchronous client of the file system. `bloompy_fs.Client` offers the same operations without `await`.

`AsyncClient` inherits its operations from one class per topic. The client is plain Python: no module in this folder loads Bloom rules.
Where to begin:

- `namespace.py`: `mkdir`, `ls`, `mv` and the like. Most are a single request to the NameNode.
- `partition_router.py` picks the partition for a request, and `namenode_session.py` retries the request until it is answered.
- `writes.py` and `reads.py`: copy data to and from DataNodes, through `bloompy_fs.dataport`.
- `tree_copy.py`: copies many files at once.
- `admin.py`: status and administration of the servers.
"""

from __future__ import annotations

from bloompy_fs.client.tree_copy import TreeCopyOperations


class AsyncClient(TreeCopyOperations):
    """A client of one file system, for programs that use asyncio. Use it in an `async with` block.

    Args:
        namenode: "host:port" of the NameNode. A cluster can split its namespace into partitions, and each partition can have several
            NameNode replicas. Write "," between replicas and ";" between partitions, or give one list of replicas per partition.
        secret: the secret of the cluster, or a list of two secrets while it is being rotated.
        timeout_s: how long to retry a request to the NameNode, and to wait for each packet of data.
        chunk_size: size of the chunks of new files, in bytes.
        replication: number of replicas of each chunk of new files.
        user, groups: the user to act as, and that user's groups. If `user` is None, the client acts as the superuser, who may do
            everything. The servers trust any client that has the secret. A client with a user's certificate always acts as that user, and
            naming another user raises CertificateError.
        tls: if the cluster uses TLS, the directory that holds this client's certificate. It may be a user's or a server's certificate.
        namenode_timeout_s: replaces `timeout_s` for requests to the NameNode, so that you can wait longer for it than for a DataNode.

    Every method can raise an `FsError`, which is an OSError with errno and path. An invalid argument raises WrongArgument (a ValueError)
    before anything is sent.
    """

"""The NameNode and the DataNode of the file system, written as rules.

The NameNode knows all file names, the chunks of each file, and the DataNodes that store each chunk.
Begin with `boom/`, which has a whole NameNode of the paper's size.
The modules in this folder are the base of the full NameNode.
Read them in this order:

- `sessions.py`: how a request goes through the log and gets its response. Every other module builds on this one.
- `paths.py`, `namespace.py`: the directory tree, path lookup, and operations such as `mkdir` and `rename`.
- `heartbeats.py`: which DataNodes are alive, and which chunks they report. `datanode.py` has the DataNode's side.
- `purging.py`: how the NameNode forgets the replicas of a dead or restarted DataNode.
- `safemode.py`, `writers.py`: read-only mode, and the leases that allow one writer for each file.
- `decommissioning.py`, `racks.py`: which DataNodes get a new chunk.
- `chunks.py`: how a writer adds chunks to a file, and how a reader finds them.
- `replica_counts.py`, `copying.py`, `replication.py`: how the NameNode copies under-replicated chunks, and deletes surplus replicas.

Each module in `wings/` adds one feature, and `namenode.py` combines all of them into `NameNode`.
`several/` joins several NameNodes into one file system.
`zones.py` is a base class for users who steer where chunks go, and `sharing/` has one for users who keep old contents of files.

Rules use only messages and the pure functions of `bloompy_fs.common`. They know nothing of the client library, sockets or disks.
"""

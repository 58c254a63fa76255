"""WebHDFS, Hadoop's HTTP protocol for files. Existing WebHDFS clients work with this file system unchanged.

A NameNode answers requests about the namespace. It redirects requests that read or write data to a DataNode.
Both servers do the work through an ordinary file system client, which runs in the server's own process.

Where to begin:

- `operation_table.py` lists all operations that clients can request.
- `namenode.py` and `datanode.py` handle a request at each kind of server.
- `namenode_operations.py` and `datanode_operations.py` implement the operations.
- `http_server.py` serves the HTTP port, and `hdfs/user_authentication.py` identifies the user of a request.
"""

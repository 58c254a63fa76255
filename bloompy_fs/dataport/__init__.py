"""The data port, through which clients and DataNodes send each other chunks. It deals only with chunk numbers, never with file names.

All peers use the operations and packets of the HDFS data transfer protocol, so begin with `packets.py`. Then read:

- `server.py` accepts connections at a DataNode, and `data_transfer.py` serves their requests.
- `client.py` reads and writes chunks for bloompy's own clients.
- `chain.py` forwards the writes of these clients along a chain of DataNodes.
- `authentication.py` adds a handshake and encryption for these clients. `tagged_records.py` stands in where there is no TLS.
- `access_control.py` checks tickets, the access tokens that a user with a TLS certificate needs for each chunk.
- `connection.py` wraps the socket, with timeouts and cancellation.
- `hdfs_messages.py` defines the messages of HDFS, and `protobuf.py` encodes them.
- `scanner.py` looks for lost and damaged chunks in the background.

Packets carry a CRC32C checksum for every 512 bytes, unless a writer of HDFS chooses others. The two kinds of peers differ:

- bloompy's clients, WebHDFS, and copies between DataNodes send packets of up to 1 MiB. DataNodes acknowledge each flush and the end of a
  chunk, once the data is durable. If a later DataNode of the chain fails, the others continue, and report which of them have the chunk.
- Clients of HDFS usually write packets of 64 KiB, and read packets of 256 KiB. DataNodes acknowledge each packet; the last one, and those
  of `hsync`, once the data is durable. If a DataNode fails, the client builds a new pipeline. With a secret or TLS, the client shows a
  ticket from the NameNode for each block, and nothing is encrypted.
"""

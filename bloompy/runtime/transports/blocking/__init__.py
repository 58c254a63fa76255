"""Secure connections for code that blocks in threads: the data port of a DataNode, the shuffle, and the calls of an executor.

Each of them wraps its socket in a `SecureSocket`, starts TLS on it if the cluster has certificates, and then runs a handshake.
If the cluster has only a secret, that handshake either ends in TLS or fails.

- `secure_socket.py` moves the bytes, and starts TLS. Begin here.
- `hello_handshake.py` runs the handshake that nodes use with each other, for the data port and the executor.
- `nonce_handshake.py` is the shorter handshake of the shuffle.
"""

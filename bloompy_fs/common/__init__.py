"""Definitions that the Bloom rules, the clients and the servers share: requests, paths, users, permissions and tickets.

Nearly everything here is a constant or a pure function, so rules can use it. Nothing here imports rules, servers or clients. Begin with:

- `declarations.py`: how a class of rules declares an operation, or a table with rows about files.
- `operation_catalog.py`: the operations of one class, and the check that a request is well formed.
- `operation_dispatch.py`: how rules get the requests for one operation, through a collection such as `to_rename`.
- `subclassing/`: the checks and stages that fit the rules to one class.
- `paths.py`: what a valid path is, and functions on paths.
- `session_names.py`, `permissions.py`: how a request names its user, and what that user may do.
"""

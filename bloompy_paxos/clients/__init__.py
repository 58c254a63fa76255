"""The parts of a client of the replicas. The public classes are in `../client.py`.

- `client_session.py` sends requests, and repeats them until a replica answers. Begin here.
- `put_bundles.py` sends concurrent puts as one request.
- `member_changes.py` adds and removes replicas.
- `request_history.py` records requests for `linearizable`.
- `snapshot_download.py` fetches a snapshot, for backups and for `bloompy group`.
"""

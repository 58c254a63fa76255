"""Backs up a replicated state, and restores a backup as a new group of replicas.

Both the key-value store and the file system use these modules:

- `snapshot_data_types.py`: begin here. A backup is the state after the log has been applied up to some slot.
- `online_backup.py` fetches the state from a running group.
- `offline_backup.py` reads the state from the store of one member.
- `file_format.py` writes and reads backup files.
- `restored_group.py` creates the log of a new group. `bloompy_paxos.servers.restore_fencing` keeps the new group apart from the old group.

`kvs_backup.py`, `json_export.py` and `commands.py` are specific to the key-value store.
"""

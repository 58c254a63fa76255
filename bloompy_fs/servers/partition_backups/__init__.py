"""What `servers/backups.py` needs for a file system with several partitions. `rules/several/backing_up.py` has the protocol: begin there.

- `download.py`: asks running partitions for a cut, and fetches their images.
- `cuts.py`: checks that the states of the partitions fit together, and prepares them for a restore.
- `survivors.py`: the further checks for states that come from stores.
- `fencing.py`: keeps restored partitions apart from the old ones.
"""

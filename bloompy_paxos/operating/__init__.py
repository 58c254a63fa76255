"""The command line `bloompy group`, whose verbs work on every replicated system.

- `commands.py`: the commands. Begin here.
- `discovery.py` asks the servers at an address which protocol they speak.
- `running_system.py`: what the commands need from a system, and the class for each protocol.
- `running_group.py` is that class for `replicated` and `partitioned` programs, and `running_store.py` for a `ReplicatedState`.
  The file system brings its own. It shares `log_report.py` with the store.
"""

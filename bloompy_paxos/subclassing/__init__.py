"""The checks and stages that prepare a user's subclass for replication.

- `local_causes.py` warns of rules that could make replicas differ.
  `request_collections.py` and `served_operations.py` tell reads from writes.
- `unread_writes.py` finds the writes that may share a slot. `single_commands.py` gives each command its own tick.
- `hidden_bundles.py` keeps bundles of puts away from a subclass of the store.
- `redirected_rules.py` lets a wing filter what inherited rules derive.
- `editions.py` hashes a class's code, so that replicas know whether they fail on the same entries.
"""

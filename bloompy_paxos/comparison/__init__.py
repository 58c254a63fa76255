"""Checks that the replicas of a group have the same state after the same log entry.

- `state_digests.py` keeps a digest of each state table of one replica, and says when it can be compared. Begin there.
- `simulated_replicas.py` compares all replicas of a simulation, and finds a row that differs.
- `peer_verdicts.py` compares a real replica with the reports of the other members. `compared_node.py` sends and receives these reports.

Groups of `replicated(…)` need none of this. Only their leader runs the rules, and its followers copy the rows.
"""

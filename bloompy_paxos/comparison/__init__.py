"""Checks that the replicas of a group have applied the same log entries, and have the same state after them.

- `log_comparison.py` compares the entries, at every server. The other files compare the states of users' classes, and in simulations.
- `state_digests.py` keeps a digest of each state table of one replica, and says when it can be compared.
- `simulated_replicas.py` compares all replicas of a simulation, and finds a row that differs.
- `peer_verdicts.py` compares a real replica with the reports of the other members. `state_comparison.py` sends and receives them.

Groups of `replicated(…)` compare only their entries. Only their leader runs the rules, and its followers copy the rows.
"""

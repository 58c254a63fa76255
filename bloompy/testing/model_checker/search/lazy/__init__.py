"""Proves a model with *lazy deliveries*: a node gets its messages only when it needs them for something that others can see.

Most states of a quorum protocol differ only in which votes each node has counted so far. This search skips them. It can only prove:
if it meets anything wrong, it gives up, and leaves the counterexample to the plain search and the walks.

- `bundles.py` has the steps of one node, and says why no visible state is lost.
- `relays.py` removes the states of a node that only forwards its inputs, as a lying node does.
- `search.py` visits the states, and checks the properties.
- `turns.py` decides when this search runs beside the plain one.
"""

"""Runs a small NameNode, such as `BoomNameNode`, as a server. Nothing here loads the rules of the full `NameNode`.

The small rules trust their store and their peers. This folder has the checks that justify that trust.

- `programs.py`: which classes are small NameNodes, and which class of `shapes.py` gives them replicas and partitions
- `server.py`: builds the node. Begin here.
- `owner.py`: the file that ties a store to its cluster and its place
- `peers.py`: how several NameNodes get one cluster id, and notice a lost store or other settings
"""

"""Connects the production driver of a simulated node to `../network.py`.

- `node_transport.py` sends and receives the node's frames. Begin here.
- `node_peers.py` says what the node knows of its peers without a frame, and `slow_transfers.py` what a link with a bandwidth is doing.
"""

"""Clients, which exchange messages with nodes but run no rules. They load nothing of the language, so they start fast.

- `peer.py` sends and receives the rows of channels. Begin here.
- `session.py` numbers and retries the requests to a service, and finds its leader.
- `blocking_client.py` and `blocking_wrappers.py` serve code that has no event loop.
- `route_query.py` asks the members of a group what they know.
"""

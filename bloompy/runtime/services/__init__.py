"""Serves the operations and public collections of a class, and lets clients use them with `connect`.

Everything on the server's side is rules, so nodes, groups, the simulator and the model checker run a service like any other program.

- `protocol.py`: the channels between a service and its clients, and the form of their values. Begin here.
- `rules/call_records.py`: the rules by which each call takes effect once. `rules/watches.py`: those that tell watchers of each change once.
- `serving.py`: the last stage of a service. It adds these rules, and connects them to the class with `operation_rules.py` and
  `collection_rules.py`. `generated_rules.py` compiles their text.
- `refusals.py`: turns a `raise` into an answer. `packed_errors.py` has the data of such an answer, and `news.py` those for a watcher.
- `connection.py`: the client, whose attributes are in `remote_operations.py` and `remote_collections.py`. `exchanges.py` sends for them.
  `local_calls.py` calls an operation of a program that you tick by hand.
- `independent_calls.py`: which calls may share a tick, because they touch different rows.
- `wording.py`: the texts by which traces and reports show calls and messages. `private_values.py`: what recordings must hide.
- `user_checks.py`: what users with certificates may ask. `merged_records.py`: what a new group keeps of these tables.
"""

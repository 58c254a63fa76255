"""Keeps a mistake in a user's rules for the JobTracker from harming other requests and jobs. A plain JobTracker has none of this.

- `user_statements` finds the user's statements, and what they read and affect.
- `guards` adds conditions to the rules, so that a row in a table can hide a request or a job from them.
- `supervisor` finds the rows with which a failed tick succeeds. Begin here.

`rules/extensible/containment.py` has those tables, and tells the clients.
"""

"""Preserves duplicate rows in flows with `records=True`, although the engine only supports sets.

A collection that keeps its duplicates is called a *collection of records*. It gets a hidden key column, which makes equal rows distinct.
Where to begin:

- `set_rewrite`: adds that column, and rewrites the program so that it uses only sets.
- `hidden_uniqueness_keys`: computes the column for rules that run in the ordinary engine.
- `order_preserving_shuffle`: computes the column in jobs, and passes records through the shuffle.
- `rule_inlining`: removes collections that only pass records on.
- `origin_key_hiding` and `provenance`: hide the rewrite from the user.
"""

"""Turns the rules of a program into relations, components (groups of relations that are evaluated together) and query plans.

The code here looks at programs, and at the sizes of tables. It never evaluates a rule. Read it in this order:

- `rule_lowering.py` *lowers* the program: it rewrites every statement as `relation <= query`. `lookups_to_joins.py` helps it by turning key
  lookups into joins.
- `query_planner.py` chooses the join order of a query. `type_inference.py` finds out which conditions can raise.
- `top_n.py`, `recomputed_views.py`, `equal_subqueries.py`, `set_memberships.py` and `unused_loops.py` are optimisers: each takes a lowered
  program and returns an equivalent one.
- `subquery_delta_joins.py` and `timeout_conditions.py` let the engine evaluate subqueries and timeouts without reading whole tables.
  `keyed_tests.py` and `join_paths.py` find the shortcuts for subqueries over large tables.

If you add an optimiser, also add a program that benefits from it to `tests/engine/test_worth.py`.
"""

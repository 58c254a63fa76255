"""The implementation of `explain()`, which describes how a program is evaluated: its strata, plans, indexes, counts and times.

Begin with these modules:

- `explanation_builder` inspects an evaluator and builds the answer. It gets the plans of each rule from `rule_drivers`,
  and its advice for slow steps from `linear_steps`.
- `explanation` defines the answer, and prints it as text or HTML.
- `profile` counts and times the rules of instances that were created with `profile=True`.

`slowest_rules`, `derived_row_counts` and `join_orders` are smaller reports that other tools use.
Evaluation must not depend on this package: a program runs without importing it.
"""

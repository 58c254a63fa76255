"""The evaluator that programs use. It runs rules as generated functions, and updates views by their changes.

Begin with `evaluator.py`, which runs a tick as a transaction. It uses the other modules:

- `relation_setup.py` creates the relations of an instance.
- `rule_binding.py` and `tick_binding.py` bind generated code to these relations: single rules, and the function for a whole tick.
- `durable_tables.py`, `messages.py` and `tick_delta.py` compute what a tick stores, sends and reports.
- `key_conflicts.py` finds the rules that gave one key two rows.
"""

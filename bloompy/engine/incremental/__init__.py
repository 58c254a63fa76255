"""The evaluator that programs use. It runs rules as generated functions, and updates views by their changes.

Begin with `evaluator.py`. It sends each tick along `general_path.py` or `fast_path.py`, and decides what follows a failure.
Each part of the state has one owner, and `instance_state.py` holds the owners together:

- `update_graph.py`: the relations and the components.
- `transaction.py`: what the running tick has changed, and the transient rows of the last one.
- `carried_changes.py`: what `<+`, `<-` and `<+-` have requested for the next tick.
- `backlog.py`: what the next tick must compute from scratch.
- `fast_path.py`: the tick function and its warm-up.

They use the other modules:

- `relation_setup.py` creates the relations of an instance.
- `rule_binding.py` and `tick_binding.py` bind generated code to these relations: single rules, and the function for a whole tick.
- `durable_tables.py`, `messages.py` and `tick_delta.py` compute what a tick stores, sends and reports.
- `next_state_check.py` runs the user's views and invariants on the next state, before a node commits.
- `key_conflicts.py` finds the rules that gave one key two rows.
"""

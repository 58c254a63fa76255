"""Evaluates the properties of a model in single states, steps and runs, and finds out what a model leaves unchecked.

Begin with `property_checker.py`.

- `state_reader.py` lets predicates read states, and asks each predicate only once for what it reads.
- `cluster_invariants.py`, `history_checker.py`, `goals.py` and `fairness.py` handle one kind of property each.
- `accurate_timeouts.py` says which timeouts may end in the loop of a goal, and `copy_limit.py` bounds the copies of a message.
- `checked_run.py` checks one run step by step, for walks and replays.
- `unmodeled_features.py`, `assumption_summary.py` and `coverage_summary.py` say what never happens in a model.
- `cut_broadcasts.py` finds a bound on the messages that is too low for a single step.
- `timeout_notes.py` and `late_timeouts.py` name the timeouts that could not end.
- `proof_verdict.py` sums all this up in the line that a passing test prints.
"""

"""Data structures that hold rows in memory and record how a tick changes them. Nothing here evaluates rules.

Begin with these modules:

- `tick_types.py`: the input and the output of a tick.
- `relation.py`: the rows of one collection, with their indexes and the changes of the current tick.
- `tick_agenda.py`: which updates a tick must run, and how to undo them.
- `staged_changes.py`: the inserts and deletes that callers have requested for the next tick.
- `pending_changes.py`: the changes that `<+`, `<-` and `<+-` have requested for the next tick.
- `table_change_applier.py`: applies both kinds of changes to a table.

The other modules have special purposes:

- `deadlines.py` orders rows by deadline, and `sorted_partition.py` orders them by rank.
- `aggregate_bag.py`, `sortable_values.py` and `partial_aggregates.py` hold the state of aggregates, and `value_removal.py` serves them.
- `packed_pages.py` stores rows compactly.
- `scan_progress.py` and `lazy_rows.py` let an existence test read only a few rows of a long bucket.
- `rule_tally.py` counts rows, and `selectivity_estimate.py` samples them.
- `endless_recursion_check.py` detects endless recursion.
- `stale_views.py` has the error that makes the evaluator recompute all views.
"""

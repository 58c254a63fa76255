"""Incremental view maintenance: keeps derived rows up to date from tick to tick.

- `component_update.py` chooses a strategy for each component (a group of relations that depend on each other). Begin here.
- `counting.py` maintains views without recursion, by counting derivations. Most views use it.
- `recursion.py` maintains recursive views, with the delete-and-rederive (DRed) algorithm.
- `rule_delta.py` computes which derivations of a rule a change has removed or added. Both strategies use it.
  `flipped_keys.py` spares it the changes that make no difference to an existence test or a threshold.
- `aggregation.py`, `top_n.py`, `lattice_merge.py`, `insert_only_table_maintenance.py`, `mixed_lifetime_scratches.py` and
  `table_size.py` handle special kinds of views.
- `numpy_threshold.py` decides when numpy fills a large view.

A tick that fails is rolled back. Relations undo their own changes. A strategy that keeps other state must undo that state itself,
usually by adding an entry to `TickAgenda.undo`. docs/evaluation.md, "What a change costs", gives an overview.
"""

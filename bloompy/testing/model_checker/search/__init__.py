"""Searches the states of a model.

Begin with `model_search.py`. It combines `breadth_first.py`, `random_walks.py`, `small_bounds.py` and `liveness.py`.

- `guided_walks.py` has the walks that reach deep bugs, and `guided_turns.py` gives them their share of `search_work.py`'s count.
- `lazy/` proves models that are too large for the breadth-first search.
- `state_packing.py` and `move_tables.py` turn a state into an integer, and a step into an addition. `lanes.py` and `edits.py` keep their
  caches small.
- `numpy_search.py` takes over a large search. It keeps the states in `numpy_code_table.py`.
- `canonical_forms.py` applies the symmetry reduction to codes, and `numpy_forms.py` to arrays.
- `liveness.py` checks goals on the graph in `state_graph.py` or `numpy_state_graph.py`, with `fair_loops.py`.
- `optional_repeats.py` adds the runs in which a "set" stops repeating messages, with `repeat_conditions.py` and `settling_runs.py`.
- `merged_copies.py` ends the search of a "bag" whose copies pile up, and `growth.py` says why another does not end.
- `second_search.py` tries what a model leaves out. `vacuity.py`, `cut_rules.py` and `horizon_walks.py` look for other reasons why a pass
  proves little.
"""

"""The numpy backend, which evaluates rules on whole columns of integers instead of row by row.

The engine uses this backend to compute large views (derived collections) from scratch (`engine/views/numpy_threshold.py` decides when).
The unit of work is a component: a group of relations that depend on each other. If the backend cannot handle a rule or a value, it raises
`ColumnarUnsupported`. The engine then falls back to its generated Python functions, so the result is the same with or without this backend.

Begin with these modules:

- `backend_entry_point` is the entry point for the engine.
- `pipeline_steps` defines pipelines, which are the query plans of this backend. `compile` turns rules into pipelines.
  `slot_liveness` is its second pass.
- `fixpoint` runs the pipelines semi-naively, with the help of `join_pipeline_interpreter`, `bindings` and `aggregation`.
- `lazy_relation` keeps a finished view in columns until its rows are needed.

The other modules provide the data structures:

- `dictionary_encoding`, `columns`, `attribute_classes` and `encoding_choice` turn Python values into integers.
- `key_packing` packs a row into one integer, and `distinct` removes duplicates of such integers.
- `relations` and `min_max_relation` hold the relations and their indexes during an evaluation.
"""

"""Columnar evaluation: applies the rules of a flow to whole columns, with pyarrow and numpy, instead of row by row.

The result is always the same as that of row-by-row evaluation, to the last bit. Where the two could differ, the package falls back to rows
by raising one of two exceptions:

- The compiler raises `NotColumnar` for a rule that it cannot translate. That rule is evaluated row by row.
- At run time, this package raises `RowFallback` if pyarrow or numpy might treat a value differently from Python.
  `odd_rows` narrows that down to a few rows, which Python computes. If Python raises an error, the whole step is repeated by rows.

Where to begin:

- `rule_planner` compiles a rule into a plan, and `expression_compiler` compiles the expressions in it.
- `kernels` computes the common expressions, and `operations` lets Python compute all others.
- `files/` reads files into columnar tables, which `tables` defines.
- `group_accumulator` applies compiled rules to these tables.
- `join_steps` joins with small collections, and `partitioned_joins` with large ones.
- `group_by` holds the aggregated groups, `group_rows` finishes them, and `result_columns` makes a collection of them.
- `mixed_arrays` holds the values that fit no single pyarrow type, and `odd_groups` the groups that have such values.
- `array_conversion` converts between pyarrow, numpy and Python.

pyarrow is an optional dependency, so the rest of bloompy imports the modules that use pyarrow only on demand.
"""

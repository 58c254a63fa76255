"""Generates Python functions from query plans: several for each rule, and one that runs a whole tick.

Functions are compiled once per program, and then bound to each instance.

- `rule_function.py` builds the function of a rule, and shows an example. Begin here. `expressions.py`, `join_loops.py` and `rule_heads.py`
  write its parts, and `function_variants.py` lists the kinds of functions.
- `single_rule_runner.py` is the interface through which the rest of the engine calls a rule's functions.
- `resumed_scans.py` is what these functions call for an existence test on many rows, and `resumable_scans.py` finds these tests.
- `tick_function.py` writes the function for a whole tick, with the help of `statement_guards.py`, `selection_dispatch.py` and
  `deferred_updates.py`.
- `shared_closure_factories.py` and `instance_value_getters.py` bind a compiled function to an instance.
- `prepared_program.py` holds what all instances of a program share, and `program_functions.py` its compiled functions.
  `disk_cache.py` saves both for the next process, in the files of `cache_files.py` and under the hash of `installed_sources.py`.
- `shared_rules.py` lets different programs, such as a class and its subclass, share the functions of their common rules.
"""

"""The one place that looks into the user's Python: which functions and values can a rule, a method or a test reach?

Views, reused steps of flows, forked campaigns, replicas, models and recordings all depend on the answer.

- `walk.py` finds all that some code can reach, and says where it could not see. Begin here. `reached.py` has its results.
- `paths.py` follows the attributes that code spells out, and `escapes.py` those of objects that it passes on.
- `variables.py` is the walk's step from a function to the values of its names, which `bytecode.py` reads and `names.py` describes.
- `objects.py` reads attributes and items without running the user's code.
- `ownership.py` says whether code is the user's, bloompy's, Python's or an installed package's.
- `impure_functions.py` lists the functions that read a clock, random numbers or the machine. `impure_calls.py` finds them with the walk.
- `kept_state.py` finds the variables that functions change from call to call.
- `lazy_loads.py` finds the code that loads something on first use.
- `inspectors.py` says whether the running code works for a tool such as a debugger, which only looks at the user's objects.

`tests/base/user_code/ways.txt` lists the ways in which Python reaches a value, and the tests beside it try each way on each promise.
"""

"""Warns of a *half write*: a request whose change was skipped because a lookup found no row, while the rest of its work was done.

To skip such a binding is the meaning of the language, and the engine keeps no trace of it. So a simulation evaluates the few rules at risk
once more after each tick. That changes no result, and real nodes never do it.

- `watch.py` decides whether a missing row deserves a warning. Begin here.
- `write_rules.py` finds the rules at risk.
- `probe.py` evaluates one rule, and notes its missing rows.
"""

MISSING_ROWS = "missing rows"
"""The name in `Simulation(allow=…)` that turns the warning off."""

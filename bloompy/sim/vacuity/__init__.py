"""Detects vacuous tests, which pass only because they have checked nothing.

- `audit.py` inspects the runs of a test. Begin here.
- `evidence.py` counts how often each check has applied to something.
- `late_binding.py` refuses the functions of a loop that would all see its last value.
- `own_simulations.py` makes the final checks of the simulations that a test has created itself.
- `reporting.py` fails the test, unless it says with `allow=` that it intends this.
- `verdict_line.py` has the line in which a passing search names what it has not checked.
"""

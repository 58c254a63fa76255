"""Shows what a program does or did, in pictures, web pages, metrics and reports.

- `pictures/`: draws runs, derivations and tables as SVG and text. `notebook/` displays them in Jupyter.
- `incidents/`: joins the recordings of several nodes into one run, or into the start of a simulation.
- `failures/`: finds the causes of a failing run.
- `ui/`: the web pages of a run, a cluster and an incident.
- `monitoring/`: a server's health check and metrics.

This folder may import any folder except `std`, `testing` and `commands`. The exceptions are `failures/violating_replies.py` and
`failures/run_operations.py`, which read histories and the results of their checkers.
"""

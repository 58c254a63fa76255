"""Simulated machines. `disk.py` loses what was not synced, and `files.py` gives one process access to it."""

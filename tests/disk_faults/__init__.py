"""Fails one file call of a real process after another, and checks the contract of docs/recovery.md, "When a disk fails".

`__main__.py` explains how to run the sweep. Its parts are:

- `injector.c`, which fails the calls, including SQLite's, and writes all of them to a journal, and `injection.py`, which controls it;
- `power_cut.py`, which replays that journal to find out what a power failure would have left on the disk;
- `contract.py`, the oracle, which runs a server or a command with a fault and judges what a user sees;
- `workloads.py`, the list of servers and commands. Add a new one there if it writes or reads files.
"""

"""`replicated`, which turns any program into a group of replicas. From outside, the group is one node that never crashes.

Only the leader runs ticks, and a MultiPaxos log is its store: the log holds what the ticks did, and messages leave after the commit.
So no restart and no other version can change an acknowledged row. `rules/sequencer.py` has the log's rules; docs/groups.md is the guide.

Read the modules in this order:

- `classes.py`: `replicated` itself. `determinism.py` rejects rules that read the clock, files or random numbers.
  `bootstraps.py` lets the bootstrap rules run only once.
- `state/`: what the log holds, and how each replica applies and stores it.
- `leading/`: how the leader turns input into ticks, and ticks into entries.
- `replica.py`: connects both to the log, through `log_port.py` and `log_reader.py`. `input_logs/` reads the logs of earlier releases.
- `snapshot_work.py`: takes and installs snapshots for it.
- `driver.py`: connects the replica to its node. `fencing.py` keeps other histories out.
- `admission.py`: decides which store speaks for an address, so that a machine with a new disk can join again.
  `older_stores.py` notices an older copy of that store.

`bloompy group` builds on `operator_client.py` for running groups, and on `repartitioning.py` for stopped ones.
`stopped_stores.py` reads their stores.
"""

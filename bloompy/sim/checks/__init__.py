"""Parts of the checks that a simulation makes at its nodes. The invariants of a whole cluster are in `../cluster_invariants.py`.

- `earlier_rows.py` shows each tick of a group commit to the checks.
- `refusing_invariants.py` decides whether a violation fails the run, or only one request.
- `replica_comparison.py` compares replicas, and `global_params.py` the params that nodes must share.
"""

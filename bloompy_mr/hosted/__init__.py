"""MapReduce on a cluster of Ray or Dask. They only start TaskTrackers; the rules of the JobTracker schedule all tasks.

Begin with `cluster`, which keeps one TaskTracker on each node. `guest` is that TaskTracker, in a process of Ray or Dask. `on_ray` and
`on_dask` list the nodes, and run a function on one of them.
"""

"""Runs function calls on a cluster, behind the interface of `concurrent.futures.Executor`.

Calls run in the map tasks of a job that has no input and no output. A task connects to the executor's port, fetches a call, and
sends the result back. So the JobTracker never sees the arguments, and the machines need no shared directory.

Where to begin:

- `executor`: what users call.
- `call_dispatcher`: queues the calls, and runs the background thread.
- `call_batch_jobs`: submits and watches the jobs.
- `call_batch`: decides which calls of a job share a task.
- `future_callbacks`: runs the callbacks of futures, and delays the end of the program while calls are pending.
- `call_task` and `call_handout_server`: the worker's end and the executor's end of the protocol.
- `authenticated_worker_connection`: authenticates each message, with the cluster's secret or with TLS, before `serialization` unpickles it.
"""

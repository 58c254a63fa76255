"""The steps of a flow that go wholly by columns, in threads or on a cluster. If one fails, `evaluation` takes the way by rows instead.

- `steps`: what `evaluation` calls. It decides where each job runs.
- `input_reduction`: shrinks the inputs of a rule before they are joined.
- `job_state`: applies the plans of a job. `in_threads` and `on_cluster` drive it.
"""

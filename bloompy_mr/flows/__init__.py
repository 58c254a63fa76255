"""Rules over files. A `Flow` is a Bloom class that is evaluated in this process or by MapReduce jobs, with the same result.

Where to begin:

- `flow`: what users call.
- `evaluation`: the loop that evaluates small inputs in this process, and submits jobs for large inputs.
- `shared_scans` and `work`: how a job is put together, and what its tasks do.
- `read_sets` and `shuffle`: which columns the tasks read, and how their rows reach a collection.
- `shuffle_joins` and `tick_loop`: joins of large inputs, and repetition.
- `column_planning`: decides whether a rule can run by columns.
- `columns`: compiles a rule for whole columns, and applies it.
- `columnar_steps`: the steps that go wholly by columns, in threads or on a cluster.
- `records`: keeps equal records apart in flows with `records=True`.
- `formats`: the readers and writers of data sets.

Terms used throughout:

- The *driver* of a rule is the `for` clause that receives the rows of a map task's split.
- An *emission* says how a job shuffles and reduces the rows of one collection.
- A rule runs *by columns* on pyarrow arrays, or *by rows* in generated Python.
- Internal collections have an apostrophe (`'`) in their names, so they cannot clash with names in a user's program.
"""

"""Moves keys and values from map tasks to reduce tasks: serialization, sorting, shuffling and merging.

Nothing here depends on jobs or on the files of users. Where to begin:

- `sorted_run_format`: the file format of sorted keys with their values.
- `map_output_files`: the files that a map task writes.
- `shuffle_transfer`: the protocol by which reduce tasks fetch map output.
- `run_merge`: merges the fetched runs, and groups the values by key.
- `key_order`, `partition` and `serialization`: how keys are sorted, assigned to reduce tasks, and encoded.

Both the shuffle and the executor use `threaded_tcp_server`. `private_files` creates files that other users cannot read.
"""

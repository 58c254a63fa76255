"""Partial results of a running job (MapReduce Online, NSDI'10 §4).

This package is optional: it is loaded only when a client asks for partial results. Where to begin:

- `early`: the client's side, which collects partial results while it waits for a job.
- `partial_result_writer`: the code with which reduce tasks write partial results.

`bloompy_mr/flows/snapshots.py` turns partial results into outputs of a flow.
"""

"""Finds the causes of a failing run, for its report, its picture and its page.

- `diagnosis.py` selects the rows and changes to show. Begin here.
- `run_steps.py` reads the trace as steps, `step_ranking.py` ranks them, and `step_text.py` words them.
- `lost_rows.py` and `traced_calls.py` tell the steps which rows were lost, and where calls end.
- `run_inputs.py` lists the calls and the inserted rows, and `run_operations.py` the operations of clients.
- `wrong_rows.py` says which rows are wrong, and `near_misses.py` finds the rule that nearly put one right.
- `explanation.py` asks why a row exists or is missing, with the help of the modules below.
- `failed_assertions.py` finds the row that made an `assert` false.
- `violating_replies.py` finds the reply that a history checker rejected.
- `poison_messages.py` explains a message that made a tick fail.
- `missed_messages.py` names the lost or late message that would have added a missing row.
- `stale_rows.py` notices rows that exist only because their node has not ticked.
- `fault_descriptions.py` describes the faults of a run.

`bloompy/testing/fault_search/failure_report.py` puts the results into the report.
"""

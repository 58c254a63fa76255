"""Finds the causes of a failing run, for the sections "what goes wrong" and "why" of its report.

- `explanation.py` calls the other modules. Begin here.
- `failed_assertions.py` finds the row that made an `assert` false.
- `violating_replies.py` finds the reply that a history checker rejected.
- `poison_messages.py` explains a message that made a tick fail.
- `missed_messages.py` names the lost or late message that would have added a missing row.
- `stale_rows.py` notices rows that exist only because their node has not ticked.
- `fault_descriptions.py` describes the faults of a run.

`bloompy/search/failure_report.py` puts the results into the report.
"""

"""Checks the replies that clients received: whether they are linearizable or serializable, and whether data was lost.

    from bloompy.testing.histories import Recorder, linearizable, models

    recorder = Recorder()
    with recorder.operation("c1", "put", ("x", 1)) as operation:
        operation.ok()
    with recorder.operation("c2", "get", "x") as operation:
        operation.ok(1)
    assert linearizable(recorder.history(), models.key_value())

A history is the record of all requests and replies. It can come from any system, not only from programs written in bloompy.
`docs/histories.md` says which bugs each checker finds.

Where to begin in the source:

- `operation.py` and `history.py` define the data, and `result.py` defines what a checker returns.
- `linearizability.py` is the main checker. Its search is in `linearization_search.py`.
- `sealed_history.py` and the two monitors spare the search of a model most calls of a checker.
- `service_model.py` makes the class of a service the model of its own histories, with `lone_service.py`.
- `weak_history_detection.py` reports a history that could not reveal any mistake, such as one without replies.
- `transactions/` checks isolation levels. Most other files contain one checker each.
"""

from bloompy.errors import HistoryError
from bloompy.testing.histories import models
from bloompy.testing.histories.bank_checker import check_bank
from bloompy.testing.histories.broadcast_checker import check_broadcast
from bloompy.testing.histories.counter_checker import check_counter
from bloompy.testing.histories.history import History
from bloompy.testing.histories.linearizability import Linearizability, linearizable
from bloompy.testing.histories.long_fork_checker import check_long_fork
from bloompy.testing.histories.models import INCONSISTENT, Model
from bloompy.testing.histories.operation import Event, Operation, Raised
from bloompy.testing.histories.queue_checker import check_queue
from bloompy.testing.histories.recorder import Recorder
from bloompy.testing.histories.result import HistoryViolation, Result, Violation
from bloompy.testing.histories.sequential_consistency import SequentialConsistency, sequentially_consistent
from bloompy.testing.histories.set_checker import check_final_set, check_set
from bloompy.testing.histories.timeline import Timeline
from bloompy.testing.histories.transactions import LEVELS, Isolation, isolated
from bloompy.testing.histories.unique_id_checker import check_unique_ids

__all__ = [
    "INCONSISTENT",
    "LEVELS",
    "Event",
    "History",
    "HistoryError",
    "HistoryViolation",
    "Isolation",
    "Linearizability",
    "Model",
    "Operation",
    "Recorder",
    "Raised",
    "Result",
    "SequentialConsistency",
    "Timeline",
    "Violation",
    "check_bank",
    "check_broadcast",
    "check_counter",
    "check_final_set",
    "check_long_fork",
    "check_queue",
    "check_set",
    "check_unique_ids",
    "isolated",
    "linearizable",
    "models",
    "sequentially_consistent",
]

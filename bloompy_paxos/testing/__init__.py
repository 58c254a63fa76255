"""`check_log` tells whether a class keeps the clauses of `Log`.

- `log_check.py`: the function, its runs and its report.
- `episodes.py`: the faults of a run. `liveness.py`: what a log must achieve when they end.
- `group.py`, `links.py`: the simulated members, and the network between them.
- `log_user.py`: the program at each member. `history.py` checks what these programs receive.
"""

from bloompy_paxos.testing.history import BrokenClause
from bloompy_paxos.testing.log_check import check_log

__all__ = ["BrokenClause", "check_log"]

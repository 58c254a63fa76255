"""Finds isolation anomalies in histories of transactions, as Jepsen's Elle does.

The values that transactions read show which transaction must come before which. A cycle of such dependencies is an anomaly.

- `isolation.py` has the checker. Begin here.
- `list_append.py` and `rw_registers.py` infer the dependencies, and `dependency_graph.py` holds them.
- `cycles.py` finds the cycles, and names their anomalies.
- `future_reads.py` finds values that were read before they could have been written.
- `write_order_search.py` orders the writes that the reads leave unordered, which makes the check exact.
- `levels.py` says which isolation level forbids which anomalies.

Sources: K. Kingsbury, P. Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations", VLDB 2020; A. Adya, "Weak
Consistency: A Generalized Theory and Optimistic Implementations for Distributed Transactions", 1999.
"""

from bloompy.testing.histories.transactions.isolation import Isolation, isolated
from bloompy.testing.histories.transactions.levels import LEVELS

__all__ = ["LEVELS", "Isolation", "isolated"]

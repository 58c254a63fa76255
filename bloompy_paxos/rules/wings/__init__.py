"""Additions to the core of MultiPaxos.

The core (`acceptor.py`, `proposer.py`, `learner.py` and `election.py`) elects leaders and decides slots without these additions.

Each of the following files has one class, which inherits from the class in the file before it:

- `slow_links`: keeps the leader while heartbeats wait behind bulk data.
- `transfer`: sends snapshots to replicas that are far behind.
- `room`: makes a leader step down when its disk is full.
- `installation`: installs a large snapshot over many ticks.
- `truncation`: deletes old log entries.
- `log_hashes`: keeps hashes of the deleted entries, with which members notice a split log.
- `catchup`: resends lost messages, and sends missing entries to replicas that lag. Begin with this file.
- `abstention`: stops a replica that lags from piling up votes.
- `membership`: adds and removes members.
- `reads`: answers linearizable reads without a log entry.
- `quorum_size`: lets a subclass choose other quorums than majorities.
- `witnesses`: stops a replica that has lost its store.
- `excuses`: keeps the leader while a member is in a long tick.
- `stalls`: lengthens the timeouts while the whole group is slow.

The log of a user's class also gets these three (`bloompy_paxos/fallible_programs.py`):

- `amendments`: lets the leader replace a value that no replica has applied.
- `inquests`: finds out whether an earlier leader, with other code, may have applied it.
- `verdicts`: replaces an entry on which the user's rules fail. Of the three, begin with this file.

More files add to the state machine instead of the log:

- `adoption`: decides when replicas of different versions begin to use a new feature.
- `rollout`: holds back the requests that need a user's class, until all replicas have it.
- `failed_requests`: gives a client the error of the user's rules.
- `listing`: lists the keys of the key-value store, page by page.
"""

"""`BoomPaxos`, a log of the paper's size for study. Its rules are in `rules/boom.py`."""

from bloompy_paxos.rules.boom import BoomPaxos

__all__ = ["BoomPaxos"]

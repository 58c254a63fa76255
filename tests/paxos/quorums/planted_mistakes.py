"""Mistakes that show only with other quorums than majorities. The searches of this folder must find them."""

from __future__ import annotations

from functools import cache
from typing import Any

from bloompy_paxos.rules import state
from tests.mutants.multipaxos import SUBJECTS
from tests.mutants.mutant import Mutant

ELECTION_SIZE = "max(members - (custom_size or majority) + 1, majority)"

EDITS = {
    "a majority elects": (ELECTION_SIZE, "majority"),
    "a minority elects": (ELECTION_SIZE, "members - (custom_size or majority) + 1"),
    "a majority decides": (">= (custom_size or majority_of(len(members)))", ">= majority_of(len(members))"),
    "one member too few confirms a read": ("descending[custom_size - 1 if", "descending[custom_size - 2 if"),
}
"""The old and the new text of each mistake."""


@cache
def programs_with(mistake: str) -> Any:
    """Return a namespace with `MultiPaxos` and `ReplicatedState`. For the mistake "", they are the real classes."""
    return Mutant(name=mistake, subject=SUBJECTS[0], edits=(EDITS[mistake],)).programs() if mistake else state

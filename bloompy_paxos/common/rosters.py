"""Compares what two replicas know about the stores of their group. The rules in `rules/wings/witnesses.py` use these functions."""

from __future__ import annotations

from typing import Any

type Roster = tuple[tuple[str, str, int], ...]
"""The sorted rows (node, store, admitted) of a replica's table `veteran`. The replica itself is in it once it has made a promise."""

type Credentials = tuple[str, str, Roster]
"""What a replica says about itself: its address, the token of its current start, and its roster."""

UNKNOWN_STORE = ""
"""Stands in a roster for the store of a member that has made a promise, but has not named its store yet."""


def credentials_in(group: tuple[Any, ...]) -> tuple[Credentials, ...]:
    """Return the sender's credentials from the column `group` of a message. The result is empty for a sender without witnesses."""
    return group[2:3] if len(group) > 2 and isinstance(group[2], tuple) else ()


def disputes(witness: Roster, suspect: str, own: Roster) -> bool:
    """Return whether a witness knows of promises that the replica at `suspect` has forgotten.

    Args:
        witness: the roster of the witness.
        suspect: the address of the replica.
        own: the roster of that replica.
    """
    recorded = _entry(witness, suspect)
    claimed = _entry(own, suspect)
    if recorded is None:
        return False
    if claimed is None:
        return True
    recorded_store, recorded_admission = recorded
    claimed_store, claimed_admission = claimed
    # A store with a later admission has properly replaced the recorded one. The witness has only missed that.
    return recorded_store not in (UNKNOWN_STORE, claimed_store) and claimed_admission <= recorded_admission


def may_cooperate(me: str, own: Roster, group: tuple[Any, ...]) -> bool:
    """Return False if the sender of a message disputes this replica's store, or the other way round. `group` is the message's column."""
    for sender, _, roster in credentials_in(group):
        if roster != own and sender != me:
            return not (disputes(roster, me, own) or disputes(own, sender, roster))
    return True


def rank(store: str, admitted: int) -> tuple[int, bool]:
    """Return the order of two reports about one address. A later admission wins, and then a report that names the store."""
    return admitted, store != UNKNOWN_STORE


def yields_to(founded: float, witness_founded: float) -> bool:
    """Return whether a replica accepts the word of a witness, given the founding times that the two know.

    If empty stores have founded a second group, that one must stop, and not the first. A negative time belongs to a group that an
    operator has moved or restored. Such a group has new stores on purpose.
    """
    return founded in (0, witness_founded) or (founded > 0 and witness_founded < founded)


def _entry(roster: Roster, member: str) -> tuple[str, int] | None:
    return next(((store, admitted) for node, store, admitted in roster if node == member), None)

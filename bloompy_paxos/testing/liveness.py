"""Checks the clauses of `Log` that say what must happen in the end: "progress", "catch-up" and "leader"."""

from __future__ import annotations

from collections.abc import Callable, Collection

from bloompy_paxos.testing.group import Group
from bloompy_paxos.testing.history import BrokenClause, Request

_FUTILE_FRAMES = 15_000


def require_recovery(group: Group, side: Collection[str]) -> None:
    """End all faults among a majority of the members, and check that they work as a group again."""
    group.links.lose(0.0)
    group.links.delay_s = 0.0
    group.start(side)
    group.connect(side)
    require_decision(group, side, group.new_request())
    require_catch_up(group, side)
    _require_read(group, side)
    _require_one_leader(group, side)


def require_leader(group: Group, side: Collection[str]) -> None:
    """Check that one of these members comes to lead."""
    if not group.wait(_patience_s(group), lambda: _leaders(group, side)):
        raise _stuck(group, side, "progress", "none of them is the leader")


def require_decision(group: Group, side: Collection[str], request: Request, remark: str = "") -> None:
    """Check that a request is decided, if it is proposed again and again."""
    group.tell(f"each leader proposes number {request[1]}, until it is decided")
    if not _retry(group, side, lambda leader: group.propose(leader, request), lambda: request in group.history.decided):
        problem = f"{request} is not decided{remark}" if request in group.history.proposed_s else "none of them is the leader"
        raise _stuck(group, side, "progress", problem)


def require_catch_up(group: Group, side: Collection[str]) -> None:
    """Check that these members receive all that is decided."""
    index = len(group.history.decrees)
    elections = len(group.elected)

    def help_new_leader(leader: str) -> None:
        # A new leader may need a command of its own to find out what is decided.
        if len(group.elected) > elections:
            group.propose(leader, group.new_request())

    if not _retry(group, side, help_new_leader, lambda: all(group.received(member) >= index for member in side)):
        last = min(side, key=group.received)
        raise _stuck(group, side, "catch-up", f"{last} has received only {group.received(last)} of {index} commands")


def _require_read(group: Group, side: Collection[str]) -> None:
    reads: set[object] = set()
    if not _retry(group, side, lambda leader: reads.add(group.read(leader)), lambda: reads & group.history.answered):
        raise _stuck(group, side, "progress", "no read becomes readable")


def _require_one_leader(group: Group, side: Collection[str]) -> None:
    def beliefs() -> dict[str, list[str]]:
        return {member: [address for (address,) in group.sim[member].follows] for member in sorted(side)}

    def is_settled() -> bool:
        leaders = _leaders(group, side)
        return len(leaders) == 1 and all(belief == leaders for belief in beliefs().values())

    if not group.wait(_patience_s(group), is_settled):
        raise _stuck(group, side, "leader", f"`leading` has a row at {_leaders(group, side)}, and `leader` says {beliefs()}")


def _retry(group: Group, side: Collection[str], ask: Callable[[str], object], is_done: Callable[[], object]) -> bool:
    """Ask each leader until a goal is reached, ever more seldom, and also after each election. Return False if the log is stuck."""
    end_s = group.sim.now + _patience_s(group)
    pause_s = group.times.decision_s + group.times.election_s / 4
    elections = 0
    # Stuck members may send ever more messages, so that the full wait would take many real minutes.
    earliest_end_s = group.sim.now + 15 * group.times.election_s
    most_frames = len(group.links.sent) + _FUTILE_FRAMES

    def is_futile() -> bool:
        return group.sim.now > earliest_end_s and len(group.links.sent) > most_frames

    def has_news() -> bool:
        return bool(is_done()) or len(group.elected) > elections or is_futile()

    while not is_done() and group.sim.now < end_s and not is_futile():
        elections = len(group.elected)
        for leader in _leaders(group, side):
            ask(leader)
        group.wait(group.times.latency_s, is_done)
        if not group.wait(pause_s, has_news):
            pause_s *= 1.3
    return bool(is_done())


def _patience_s(group: Group) -> float:
    """Return how long to wait. A log may have doubled its timeouts during all faults, and may repair only one entry per heartbeat."""
    requests = len(group.history.proposed_s) + len(group.history.reads)
    return group.times.patience_s + 2 * (group.sim.now - group.began_s) + requests * group.times.election_s


def _leaders(group: Group, side: Collection[str]) -> list[str]:
    return [leader for leader in group.leaders() if leader in side]


def _stuck(group: Group, side: Collection[str], clause: str, problem: str) -> BrokenClause:
    group.tell("the check stops waiting")
    return BrokenClause(clause, f"the members {', '.join(sorted(side))} have been running and connected for a long time, but {problem}")

"""The faults of `check_log`. A run is a random series of episodes.

Faults at random times seldom hit the moments that matter. So an episode waits for such a moment, such as an election or the first news
of a decision, and strikes before the next message arrives. It prefers bare majorities, because two of those may share only one member.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from bloompy_paxos.testing.group import Group
from bloompy_paxos.testing.liveness import require_catch_up, require_decision, require_recovery

EPISODES_IN_A_RUN = 5


def play(group: Group) -> None:
    """Run some episodes, and then require that the group recovers."""
    if group.chance(0.3):
        group.history.skew_s = 3 * group.times.election_s
        group.tell(f"the clocks differ by up to {group.history.skew_s:.3f} s")
        for node in group.sim:
            node.skew(group.random.uniform(0, group.history.skew_s))
    for episode in group.random.choices(list(_WEIGHTS), list(_WEIGHTS.values()), k=EPISODES_IN_A_RUN):
        # Among three members, a vote that counts twice seldom matters: with the leader's own, it is a majority anyway.
        group.duplicate(group.chance(0.5 if len(group.members) > 3 else 0.15))
        episode(group)
    group.duplicate(False)
    if group.chance(0.5):
        require_recovery(group, _majority_without_leader(group))
    require_recovery(group, group.members)


# -- steps


def _majority_without_leader(group: Group) -> list[str]:
    latest = group.elected[-1:]
    return [*group.others(*latest), *latest][: group.majority]


def _elect(group: Group, side: Sequence[str]) -> str | None:
    """Cut these members off from the rest, and run until one of them leads. It may not know yet what is decided, so read."""
    minority = group.others(*side) if group.chance(0.5) else []
    group.connect(side, minority, late=group.random.choice((0.0, 0.0, 0.5, 1.0)))
    leader = group.wait_for_leader(side)
    if leader and group.chance(0.5):
        group.read(leader)
    return leader


def _replace_leader(group: Group) -> str | None:
    """Elect a leader without the latest one. A member that only believes that it still leads usually restarts first."""
    side = _majority_without_leader(group)
    group.reboot([leader for leader in group.leaders() if leader in side and group.chance(0.8)])
    return _elect(group, side)


def _write_to_minority(group: Group, leader: str, commands: int) -> None:
    """Let a leader's next commands reach too few members."""
    group.connect([leader, *group.others(leader)][: group.majority - 1 if group.chance(0.7) else 1])
    group.write(commands)
    group.wait(2 * group.times.decision_s)


def _decide_in_secret(group: Group) -> None:
    """Let one member learn of a decision, and cut all links before it can tell the others."""
    group.write()
    group.wait_for_decision()
    group.connect()


# -- episodes


def _short_reigns(group: Group) -> None:
    """Each of a few leaders is cut off at another point of its work."""
    for _ in range(3):
        leader = _replace_leader(group)
        if leader is None:
            return
        if group.chance(0.3):
            _write_to_minority(group, leader, group.random.randint(1, 3))
        elif group.chance(0.6):
            _decide_in_secret(group)
        else:
            group.write(group.random.randint(1, 3))
            group.wait_for_frames(group.random.randint(1, 4 * len(group.members)))
        if group.chance(0.4):
            for member in group.others():
                group.echo(member)
            group.wait(2 * group.times.latency_s)
        if group.chance(0.3):
            group.reboot(group.others()[: group.random.randint(1, len(group.members))])


def _rival_entries(group: Group) -> None:
    """Two leaders leave different entries with minorities. A third decides some, and a fourth must find out which."""
    # Many commands need several messages, so a follower may get only the first of them.
    for commands in (group.random.choice((2, 12, 24)), 1):
        if leader := _replace_leader(group):
            _write_to_minority(group, leader, commands)
    for _ in range(2):
        if _replace_leader(group):
            _decide_in_secret(group)


def _old_leader_returns(group: Group) -> None:
    """A leader is replaced without noticing. Then it reaches the voters of its successor, who may have restarted."""
    old = _elect(group, group.members)
    if old is None:
        return
    group.write()
    group.read(old)
    group.wait(2 * group.times.decision_s)
    if group.chance(0.3):
        pause_s = group.random.uniform(1, 2) * group.times.election_s
        group.tell(f"{old} pauses for {pause_s:.3f} s")
        group.sim[old].pause(pause_s)
    new = _replace_leader(group)
    if new is None:
        return
    if group.chance(0.5):
        group.connect([new, *group.others(old, new)][: group.majority])
    if group.chance(0.7):
        _decide_in_secret(group)
    if group.chance(0.3):
        group.echo(old)
    voters = group.others(old, new)
    if group.chance(0.7):
        group.reboot(voters)
    for leader in (old, new):
        group.connect([leader, *voters][: group.majority], late=group.random.choice((0.0, 1.0)))
        _decide_in_secret(group)


def _close_election(group: Group) -> None:
    """Two members stand at once. The same voters hear both: in one tick, or with a restart in between."""
    require_recovery(group, group.members)
    group.connect()
    group.reboot(group.leaders())
    group.wait(2 * group.times.latency_s)
    known = len(group.links.sent)

    def candidates() -> list[str]:
        return list(dict.fromkeys(frame.source for frame in group.links.sent[known:]))

    group.wait(3 * group.times.election_s, lambda: len(candidates()) > 1)
    rivals = candidates()[:2]
    group.random.shuffle(rivals)
    voters = group.others(*rivals)[: group.majority - 1]
    sides = [[rival, *voters] for rival in rivals]
    if group.chance(0.3):
        group.connect(*sides, late=1.0)
        group.wait(3 * group.times.latency_s)
    else:
        for side in sides:
            group.connect(side, late=1.0)
            group.wait_for_leader(side)
            group.connect()
            group.reboot(voters)
    for side in sides:
        group.connect(side, late=1.0)
        _decide_in_secret(group)


def _late_copies(group: Group) -> None:
    """Followers get old requests just after a decision. Then their former leader stands again, and gets the answers of its last term."""
    side = _majority_without_leader(group)
    require_recovery(group, side)
    old = group.wait_for_leader(side)
    if old is None:
        return
    _decide_in_secret(group)
    for member in group.others(old):
        group.echo(member)
    group.wait(2 * group.times.latency_s)
    group.reboot([old])
    new = _replace_leader(group)
    _decide_in_secret(group)
    known = len(group.links.sent)
    group.wait(2 * group.times.election_s, lambda: any(frame.source == old for frame in group.links.sent[known:]))
    group.echo(old)
    group.wait(2 * group.times.latency_s)
    if new and old in group.leaders():
        group.connect([old, *group.others(old, new)])
        _decide_in_secret(group)


def _split(group: Group) -> None:
    """The network splits into halves, and both try to work. Old messages may make the smaller half look larger."""
    members = group.others()
    half = len(members) // 2
    group.connect(members[:half], members[half:])
    for _ in range(4):
        group.write()
        if group.chance(0.5):
            group.echo(members[0])
        group.wait(group.times.election_s / 2)


def _power_cut(group: Group) -> None:
    """All members lose their power just after a decision, or the leader alone in the middle of one."""
    leader = _elect(group, group.others()[: group.majority])
    if leader and group.chance(0.4):
        group.write()
        group.wait_for_frames(group.random.randint(1, 2 * len(group.members)))
        group.connect()
        group.reboot([leader])
        _elect(group, [leader, *group.others(leader)][: group.majority])
    else:
        _decide_in_secret(group)
        group.reboot(group.members)
        _replace_leader(group)
    _decide_in_secret(group)


def _storm(group: Group) -> None:
    """Frames are lost and overtake each other, while members restart."""
    _elect(group, group.members)
    group.tell("the network begins to lose and reorder messages")
    group.links.lose(group.random.choice((0.1, 0.4)))
    group.links.delay_s = group.random.choice((5 * group.times.latency_s, group.times.election_s / 4, 2 * group.times.election_s))
    restarts = group.random.choice((0.0, 0.3))
    for _ in range(8):
        group.write()
        for leader in group.leaders():
            if group.chance(0.3):
                group.read(leader)
        group.wait_for_frames(group.random.randint(1, 3 * len(group.members)))
        if group.chance(restarts):
            group.reboot(group.others()[:1])
    group.tell("the network no longer loses or reorders messages")
    group.links.lose(0.0)
    group.links.delay_s = 0.0
    if group.chance(0.5):
        require_recovery(group, group.members)


def _short_outage(group: Group) -> None:
    """All messages are lost for a moment. That causes no election, which would make up for a missing resend."""
    require_recovery(group, group.members)
    group.write()
    group.wait_for_frames(group.random.randint(0, 2 * len(group.members)))
    group.connect()
    group.wait(group.times.decision_s)
    require_recovery(group, group.members)


def _gap(group: Group) -> None:
    """A leader's command is lost, but its next one arrives. Its successor must close the gap."""
    require_recovery(group, group.members)
    for side in ((), group.members):
        group.connect(side)
        group.write()
        group.wait(1.5 * group.times.latency_s)
    require_recovery(group, _majority_without_leader(group))


def _straggler(group: Group) -> None:
    """A minority misses some commands. It returns to an idle group, or to one that has lost its leader."""
    require_recovery(group, group.members)
    absent = group.others(*group.leaders())[: len(group.members) - group.majority]
    group.crash(absent)
    group.write(group.random.choice((1, 3, 20, 70)))
    require_decision(group, group.others(*absent), group.new_request())
    require_catch_up(group, group.others(*absent))
    group.wait(2 * group.times.latency_s)
    group.start(absent)
    if group.chance(0.6):
        require_catch_up(group, group.members)
    else:
        require_recovery(group, _majority_without_leader(group))


_WEIGHTS: dict[Callable[[Group], None], int] = {
    _short_reigns: 3,
    _rival_entries: 3,
    _old_leader_returns: 3,
    _close_election: 2,
    _late_copies: 2,
    _split: 1,
    _power_cut: 2,
    _storm: 2,
    _short_outage: 1,
    _gap: 1,
    _straggler: 1,
}

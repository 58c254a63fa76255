"""The checks of the exercises in `03_paxos.ipynb`."""

from bloompy import Bloom
from bloompy.sim import SimNode, Simulation
from exercises.checking import exercise


def _start(program: type[Bloom], size: int = 3) -> tuple[Simulation, list[SimNode]]:
    """Start a group, and run until its first member leads."""
    sim = Simulation(trace=False)
    names = tuple("abcde"[:size])
    members = [sim.add(program, name, members=names) for name in names]
    sim.run_until(lambda: len(members[0].leading) == 1, limit_s=3)
    return sim, members


def _items(member: SimNode) -> list[str]:
    """Return the shopping list of a member."""
    return [item.name for item in sorted(member.item)]


@exercise
def check_thrifty(program: type[Bloom]) -> None:
    """Check that a smallest majority decides a command, without a resend."""
    for size, majority in [(3, 2), (4, 3), (5, 3)]:
        sim, members = _start(program, size)
        members[0].propose.insert(("ann", 1, "tea"))
        sim.run(for_s=0.02)
        votes = sum(len(member.vote) for member in members)
        assert votes == majority, f"{votes} of {size} members have voted, but the smallest majority is {majority}."
        assert all(len(member.decided) for member in members), "A majority has voted, but nothing is decided. Is the entry in `proposal`?"


@exercise
def check_once(program: type[Bloom]) -> None:
    """Check that a repeated command counts once, and that different commands all count."""
    sim, members = _start(program)

    def propose(session: str, number: int, expected: int, story: str) -> None:
        leader = next(member for member in members if len(member.leading))
        leader.propose.insert((session, number, "tea"))
        sim.run(for_s=0.05)
        for member in members:
            assert _items(member) == ["tea"] * expected, f"{story} {member.address} must have {['tea'] * expected}, not {_items(member)}."

    propose("ann", 1, 1, "Ann has proposed tea.")
    propose("ann", 1, 1, "Ann has proposed her command 1 twice.")
    propose("bob", 1, 2, "Ann and Bob have each proposed tea, as their command 1.")
    propose("ann", 2, 3, "After one tea each for Ann and Bob, Ann has proposed another as her command 2.")
    for member in members:
        member.restart()
    sim.run(for_s=2)
    propose("ann", 1, 3, "After three commands, all members have restarted, and Ann has repeated her command 1.")


@exercise
def check_forwarding(program: type[Bloom]) -> None:
    """Check that a wish reaches the log from any member, despite faults, and that the retries end."""
    sim, (a, b, c) = _start(program)

    def wish(member: SimNode, number: int, item: str, story: str) -> None:
        member.wish.insert(("ann", number, item))
        sim.run(for_s=3)
        for other in sim.up:
            assert item in _items(other), f"Ann has wished for {item} {story}. After 3 s, it is not on the list of {other.address}."
        slots = len(member.decided)
        sim.run(for_s=0.5)
        assert len(member.decided) == slots, f"The log keeps growing, although {item} is decided. When should a member stop resending?"

    wish(a, 1, "tea", "at the leader")
    wish(b, 2, "milk", "at b, which is not the leader")
    sim.partition([c], for_s=0.25)
    wish(c, 3, "jam", "at c, whose messages were lost for a moment")
    a.crash()
    wish(c, 4, "bread", "at c, just after the leader crashed")

"""A crash at every point, and the loss of every message, of what crosses partitions: it happens everywhere or nowhere.

Every tick, synchronisation and frame of a run without faults is taken in turn as the place of the one fault of another run.
"""

from __future__ import annotations

from collections import Counter
from itertools import combinations, product
from typing import Any

import pytest

from bloompy.sim import Decision, Schedule, SimNode, Simulation
from bloompy_fs.common.two_phase_messages import UNREACHED
from bloompy_fs.placement import partition_of
from tests.campaigns.seeds import Seeds
from tests.fs.rules.bare_partitions import RequestSender, join, start
from tests.fs.rules.namenode_checks import at_rest, tree
from tests.fs.rules.story_runner import parse
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow

BEGUN = 1_000  # decrees before the test begins


def directory(home: int, partitions: int, other_than: tuple[int, ...] = ()) -> int:
    """A number for a directory whose files are on this partition."""
    return next(fid for fid in range(1, BEGUN) if partition_of(fid, partitions) == home and fid not in other_than)


def furnish(node: SimNode) -> None:
    """/a, /b and /c at home on partitions 0, 1 and 2 (or 0), an empty /a/d at home on 1, a file with two chunks in each."""
    join(node)
    if node.incarnation > 1:
        return
    here, partitions = node.program.partition, len(node.program.partitions)
    node.reached.insert((BEGUN,))
    fids: dict[str, int] = {}
    for name, home in (("a", 0), ("b", 1), ("c", 2 % partitions), ("d", 1)):
        fids[name] = directory(home, partitions, tuple(fids.values()))
    for name in "abc":
        node.inode.insert((0, name, fids[name], True, 0, 0.0))
    node.inode.insert((fids["a"], "d", fids["d"], True, 0, 0.0))
    for i, name in enumerate("abc"):
        if partition_of(fids[name], partitions) == here:
            fid = (10 + i) * partitions + here
            node.inode.insert((fids[name], "f", fid, False, 1, 0.0))
            node.fchunk.insert((fid, 0, (20 + i) * partitions + here, 5), (fid, 1, (30 + i) * partitions + here, 6))


CASES = [(partitions, "" if code == "done" else code, tuple(request)) for partitions, code, *request in parse("""
    2 done mkdir /a/x; 2 done mkdir /b/x; 2 EEXIST mkdir /b/f; 2 done rm /a/d False; 2 done rm /b True; 2 ENOTEMPTY rm /b False;
    2 done rename /b /a/d/z False False; 2 EEXIST rename /a /b/f False False; 2 done rename /a/f /b/g False False;
    2 done rename /b/f /a/f False True; 2 EEXIST rename /b/f /a/f False False; 3 done mkdir /c/x; 3 done rename /b/f /c/f False True;
    3 done rename /c/f /a/d True False; 3 ENOENT rename /c/h /a/f True False
""")]
"""How many partitions there are, how a request ends, and the request."""
MAKE_A_DIRECTORY = CASES[0]
MOVE_A_FILE = CASES[8]
REPLACE_A_FILE = CASES[12]
type Case = tuple[int, str, tuple[Any, ...]]


def begin(case: Case, schedule: Schedule, **options: Any) -> tuple[Simulation, Any]:
    """A run up to the request."""
    partitions, _, request = case
    sim = Simulation(schedule=schedule, trace=False, pool=POOL)
    groups = start(sim, partitions, setup=furnish, **options)
    return sim, sim.spawn(RequestSender(sim, groups, "c0").ask_once(*request))


def partitions(sim: Simulation) -> list[SimNode]:
    """Their nodes."""
    return [node for node in sim if node.address != "c0"]


def finish(sim: Simulation, task: Any) -> str:
    """The answer, when all is at rest."""
    sim.run_until(task.done, limit_s=60)
    code, _ = task.result()
    sim.run_until(lambda: at_rest(partitions(sim)), limit_s=60)  # nobody restarts before its time
    return str(code)


def calm(case: Case) -> tuple[Any, Any, list[Decision]]:
    """The names before and after, and the places where a run without faults may be harmed."""
    sim, task = begin(case, Schedule())
    sim.run_until(lambda: all(node.up and len(node.here) for node in sim if node.address != "c0"), limit_s=1)
    before = tree(partitions(sim))
    asked: list[tuple[str, str, int]] = []
    sim.mishaps.crashes = True
    sim.mishaps.crash = lambda node, *point: asked.append((node.address, *point))  # type: ignore[method-assign]
    assert finish(sim, task) == case[1]
    nodes = [node.address for node in sim]
    frames = [(one, other, n) for one in nodes for other in nodes for n in range(1, 4) if one != other]
    crashes = [Decision("crash", point, [0.15, "crash"]) for point in asked if point[0] != "c0" and point[1] != "in_sync"]
    after = tree(partitions(sim))
    sim.close()
    return before, after, [*crashes, *(Decision("drop", frame, True) for frame in frames)]


def harm(case: Case, decisions: tuple[Decision, ...], before: Any, after: Any, **options: Any) -> Counter[str]:
    """A run with these faults: the client has an answer, and it is true of all partitions. Returns how many there were."""
    sim, task = begin(case, Schedule(decisions), **options)
    code = finish(sim, task)
    assert code == case[1] or (options and code == UNREACHED), code
    assert tree(partitions(sim)) == (before if code else after), (Schedule(decisions).words(), code)
    sim.close()
    return sim.counts


def test_one_crash_or_lost_message_at_some_places() -> None:
    case = MOVE_A_FILE
    before, after, decisions = calm(case)
    counts: Counter[str] = Counter()
    for decision in decisions[::10]:
        counts += harm(case, (decision,), before, after)
    assert min(counts["crash"], counts["drop"]) >= 1


def crash_in_every_way(case: Case) -> None:
    """Run a request with one crash of each kind and length at each place, and with the loss of each message."""
    before, after, decisions = calm(case)
    crashes = [decision.at for decision in decisions if decision.kind == "crash"]
    for point in [*crashes, *((node, "in_sync", n) for node, kind, n in crashes if kind == "before_sync")]:
        for down_s, how in ((0.0, "crash"), (0.15, "power"), (3.0, "power")):
            harm(case, (Decision("crash", point, [down_s, how]),), before, after)
        harm(case, (Decision("crash", point, [3.0, "power"]),), before, after, transaction_timeout_s=1.0)
    for decision in decisions:
        if decision.kind == "drop":
            harm(case, (decision,), before, after)


@pytest.mark.campaign(size=1)
def test_one_crash_of_any_kind_or_length_at_any_place(seeds: Seeds) -> None:
    for case in seeds.cases([MOVE_A_FILE, *(case for case in CASES if case != MOVE_A_FILE)]):
        print(case)
        crash_in_every_way(case)


SHARES = 100
"""One case of the campaign with two faults tries one of so many shares of all pairs of places."""


@pytest.mark.campaign(size=3)
def test_two_faults_at_any_two_places(seeds: Seeds) -> None:
    for share, case in seeds.cases(list(product(range(SHARES), [MAKE_A_DIRECTORY, MOVE_A_FILE, REPLACE_A_FILE]))):
        print(f"share {share} of {case}")
        before, after, decisions = calm(case)
        for pair in list(combinations(decisions, 2))[share::SHARES]:
            harm(case, pair, before, after)


def test_what_needs_a_partition_that_is_down_is_given_up() -> None:
    sim, task = begin(MAKE_A_DIRECTORY, Schedule(), transaction_timeout_s=1.0)
    sim.at(0.0005, sim["p1"].crash)
    sim.run_until(task.done, limit_s=60)
    assert (task.result(), sim.now > 1.0) == ((UNREACHED, ()), True)
    assert not len(sim["p0"].lock)
    sim["p1"].restart()
    sim.must(lambda: at_rest(partitions(sim)), within_s=5)
    assert "/a/x" not in tree(partitions(sim))


@pytest.mark.parametrize("is_joined", [False, True], ids=["the file", "its chunks"])
@pytest.mark.parametrize("lost_frame", [1, 2, 3])
def test_a_file_returns_to_a_partition_that_has_missed_its_departure(lost_frame: int, is_joined: bool) -> None:
    sim = Simulation(schedule=Schedule((Decision("drop", ("p0", "p1", lost_frame), True),)), trace=False, pool=POOL)
    sender = RequestSender(sim, start(sim, 2, setup=furnish), "c0")

    async def there_and_back() -> tuple[str, Any]:
        await sender.ask_once("rename", "/b/f", "/a/g", False, False)
        # The old partition has locked /a/g, too. So the file must return from another path.
        detour = ("concat", "/a/f", ("/a/g",)) if is_joined else ("rename", "/a/g", "/a/f", False, True)
        assert (await sender.ask_once(*detour))[0] == ""
        return await sender.ask_once("rename", "/a/f", "/b/h", False, False)

    assert finish(sim, sim.spawn(there_and_back())) == ""
    chunk_counts = {path: len(chunks) for path, (_, _, chunks) in tree(partitions(sim)).items() if path.startswith("/b/")}
    assert chunk_counts == {"/b/h": 4 if is_joined else 2}
    sim.close()

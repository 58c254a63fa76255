"""What the map is told of a simulation, and what its orders do."""

from __future__ import annotations

from itertools import permutations
from random import Random
from typing import Any

import pytest

from bloompy.commands.tour.protocols.network import wired
from bloompy.errors import BloomError
from bloompy.inspection.ui.run.network_map import MapView
from bloompy.sim import Simulation
from tests.campaigns.seeds import Seeds
from tests.inspection.ui.run.asking import answered
from tests.sim.programs import Broadcast

pytestmark = pytest.mark.slow


def now(view: MapView) -> Any:
    return answered(view, "now")


@pytest.mark.campaign(size=1, regressions=[1])
def test_the_map_has_the_routes_that_the_nodes_have(seeds: Seeds) -> None:
    for seed in seeds:
        check_routes_after_random_orders(Random(seed))


def check_routes_after_random_orders(random: Random) -> None:
    sim = wired()
    cut = set[int]()
    view = MapView(sim)
    links = [one["ends"] for one in now(view)["links"]]
    assert ["".join(ends) for ends in links] == ["ab", "ad", "bc", "cd", "de"]
    for step in range(7):
        if step in (3, 5):
            sim["c"].crash() if step == 3 else sim["c"].restart()
        i = random.randrange(len(links))
        view.obey("mend" if i in cut else "cut", dict(zip(("node", "peer"), links[i], strict=True)))
        cut ^= {i}
        last = now(view)["moments"][-1]
        assert (set(last["cut"]), last["down"]) == (cut, ["c"] if step in (3, 4) else [])
        told = {(node, one["to"], one["hop"], int(one["cost"])) for node, own in last["routes"].items() for one in own if one["hop"]}
        assert told == {tuple(row) for name in "abcde" if name not in last["down"] for row in sim[name].route}


@pytest.mark.campaign(size=20)
def test_a_mended_link_leaves_all_others_as_they_were(seeds: Seeds) -> None:
    pairs = list(permutations("abcd", 2))
    for seed in seeds:
        random = Random(seed)
        sim = Simulation()
        for name in "abcd":
            sim.add(Broadcast, name)
        for _ in range(2):
            sim.partition(random.sample("abcd", random.randint(1, 3)), one_way=random.random() < 0.5)
        sim.run(for_s=1)

        def apart(known: Any, time: float) -> set[tuple[str, ...]]:
            return {pair for pair in pairs if any(one.cuts(*pair, time) for one in known)}

        before, (a, b) = apart(sim.network.partitions, 1), random.choice(pairs)
        sim.network.mend(a, b)
        assert apart(sim.network.partitions, 1) == apart(sim.trace.partitions, 1) == before - {(a, b), (b, a)}
        assert apart(sim.trace.partitions, 0.5) == before


def test_what_makes_no_sense_changes_nothing() -> None:
    sim = wired()
    view = MapView(sim)
    for order, given in (("crash", {"node": "a"}), ("cut", {"node": "a", "peer": "z"}), ("mend", {"node": "a"}), ("cut", {"node": "a", "peer": "a"})):
        with pytest.raises(BloomError):
            view.obey(order, given)
    for question, asked in (("why", {"event": "1", "row": "a"}), ("why", {"event": "x"}), ("how", {})):
        with pytest.raises(BloomError):
            answered(view, question, **asked)
    assert (sim.now, sim.network.partitions) == (1, [])


def test_a_run_that_fails_on_the_map_says_so_and_stops() -> None:
    sim = wired()
    view = MapView(sim)
    assert view.comes_first
    sim["a"].wire.insert(("e", -1))
    view.obey("pass", {})
    assert (now(view)["failed"], view.comes_first) == (True, False)
    with pytest.raises(BloomError, match="this run has failed"):
        view.obey("pass", {})

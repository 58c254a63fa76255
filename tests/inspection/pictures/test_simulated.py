"""Pictures of runs that a simulation has made: nothing in the trace is lost on the way to them."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise
from xml.etree import ElementTree

import pytest

from bloompy.base.markup.value_format import display_width
from bloompy.inspection.pictures.derivation import DerivationPicture, derivation_svg
from bloompy.inspection.pictures.event_selection import choose
from bloompy.inspection.pictures.spacetime import SpaceTime
from bloompy.inspection.pictures.spacetime_folding import folded_run
from bloompy.inspection.pictures.spacetime_layout import SpaceTimeLayout
from bloompy.inspection.pictures.spacetime_model import DiagramModel, build_model
from bloompy.inspection.pictures.spacetime_row_assignment import lines_of
from bloompy.inspection.pictures.spacetime_svg import SpaceTimeDrawing, draw
from bloompy.sim import Decision, Faults, Schedule, Simulation
from tests.campaigns.seeds import Seeds
from tests.inspection.pictures.geometry import faults
from tests.inspection.pictures.test_spacetime import texts, tooltips
from tests.sim.programs import Broadcast, Journal, Ping


def run(seed: int) -> Simulation:
    """A few nodes that write to each other, under faults."""
    faults = Faults.mix(drop=0.2, duplicate=0.2, corrupt=0.1, crashes=3, partitions=2, power_loss=0.5)
    sim = Simulation(seed, faults=faults)
    names = ("a", "b", "c")
    for name in names:
        sim.add(Ping, name)
    for number in range(30):
        node = sim[names[number % 3]]
        if node.up:
            node.put.insert((names[(number + 1) % 3], f"m{number}"))
        sim.run(for_s=0.05)
    return sim


def story(sim: Simulation) -> DiagramModel:
    return build_model(sim.trace, sim.trace.programs, partitions=sim.trace.partitions)


@pytest.mark.slow
@pytest.mark.campaign(size=8)
def test_every_frame_is_an_arrow_and_ends_as_the_trace_says(seeds: Seeds) -> None:
    for seed in seeds:
        sim = run(seed)
        found, kinds = story(sim), Counter(one.kind for one in sim.trace.events)
        fates = Counter(arrow.fate for arrow in found.arrows)
        assert len(found.arrows) == kinds["send"] + kinds["duplicate"]
        assert (fates["arrived"], fates["lost"], fates["refused"]) == (kinds["deliver"], kinds["drop"], kinds["refuse"])
        assert sum(one.kind == "tick" for one in found.moments) == kinds["tick"]
        assert sum(len(one.arrivals) for one in found.moments) == kinds["deliver"] + kinds["drop"] + kinds["refuse"]
        for arrow in found.arrows:
            assert arrow.begin is not None
            assert arrow.begin.node == arrow.source
            assert arrow.end is None or arrow.begin.index < arrow.end.index
        assert all(one.time <= other.time for one, other in pairwise(found.moments))
        assert all(moment.before is None or moment.before.index < moment.index for moment in found.moments)


@pytest.mark.slow
@pytest.mark.campaign(size=3, regressions=[104589446])
def test_labels_of_simulated_runs_do_not_cover_each_other(seeds: Seeds) -> None:
    for seed in seeds:
        found = story(run(seed))
        for limit in (10, 1_000):
            assert faults(draw(found, folded_run(found, limit).lines)) == []


def test_the_repr_of_a_moment_does_not_grow_with_the_diagram() -> None:
    assert max(len(repr(moment)) for moment in story(run(0)).moments) < 5_000


def test_an_arrow_ends_nearer_to_its_own_tick_than_to_the_one_before() -> None:
    sim = Simulation()
    for name in "ab":
        sim.add(Ping, name)
    sim.link("a", "b").latency_s = 0.3
    sim["a"].put.insert(("b", "slow"))
    for number in range(10):
        sim.run(for_s=0.02)
        sim["b"].put.insert(("b", f"m{number}"))
    sim.run(for_s=1)
    found = build_model(sim.trace)  # Without the names of columns, the label fits along a slanted arrow.
    lines = lines_of(found, choose(found, 1_000))
    drawing = SpaceTimeDrawing(found, SpaceTimeLayout(found, lines, 700))
    ways = list(drawing.routes.values())
    assert max(abs(way.goal[1] - way.start[1]) for way in ways) > 200
    assert [way for way in ways if abs(way.y(way.end) - way.goal[1]) > 14] == []


@pytest.mark.slow
@pytest.mark.campaign(size=3, regressions=[180298394, 180298487])
def test_a_tick_and_its_arrows_can_be_read_in_the_text(seeds: Seeds) -> None:
    for seed in seeds:
        sim = run(seed)
        drawn = SpaceTime(sim.trace, limit=1_000).text(140)
        assert max(map(display_width, drawn.splitlines())) <= 140
        assert drawn.count("▶") + drawn.count("◀") == sum(one.kind == "deliver" for one in sim.trace.events)
        for (_, text, sender), *others in (event.rows["note"] for event in sim.trace.events if event.kind == "deliver"):
            # An arrow shows the first row of its frame, and counts the others. A short arrow cuts that label off.
            label = f"note({text}, {sender})" + (f" +{len(others)}" if others else "")
            assert label in drawn or any(f"{label[:length]}…" in drawn for length in range(len("note("), len(label)))


def test_partitions_by_hand_are_shaded_from_split_to_heal() -> None:
    sim = Simulation()
    a, _ = sim.add(Ping, "a"), sim.add(Ping, "b")
    sim.run(for_s=1)
    sim.partition("a", "b")
    for number in range(4):
        if number == 2:
            sim.heal()
        a.put.insert(("b", f"m{number}"))
        sim.run(for_s=1)
    svg = SpaceTime(sim.trace).svg()
    assert svg.count('class="hover apart"') == 1
    assert "partition a | b from 1 s to 3 s" in tooltips(svg)
    assert [one for one in texts(svg) if "partition" in one]


def test_partitions_that_were_drawn_are_told_and_say_why_a_message_is_lost() -> None:
    cut = Decision("partition", (0,), [1.5, 2.5, ["a"], ["b"], False])
    sim = Simulation(schedule=Schedule((cut,)))
    a, _ = sim.add(Ping, "a"), sim.add(Ping, "b")
    for number in range(4):
        a.put.insert(("b", f"m{number}"))
        sim.run(for_s=1)
    lines = SpaceTime(sim.trace).text().splitlines()
    told = [i for i, line in enumerate(lines) if "partition a | b from 1.5 s to 2.5 s" in line]
    assert len(told) == 1
    assert "note(m1, a)" in "".join(lines[: told[0]])
    assert [line.split()[-1] for line in lines if "✕" in line] == ["partition"]
    assert "✕" in lines[told[0] + 2]


def test_clients_are_bars_from_call_to_reply() -> None:
    sim = Simulation(allow="undeliverable")
    a = sim.add(Journal, "a")
    answers = [a.call("put", (item,), reply="kept") for item in "xy"]
    sim.settle()
    assert [answer.done() for answer in answers] == [True, True]
    operations = story(sim).operations
    assert [(one.client, one.outcome) for one in operations] == [("a", "ok")] * 2
    assert SpaceTime(sim.trace).svg().count('class="fill call"') == 2


def test_the_derivation_of_a_simulated_row_crosses_nodes() -> None:
    sim = Simulation()
    for name in "abcd":
        sim.add(Broadcast, name)
    sim["a"].put.insert("hello")
    sim.settle()
    picture = DerivationPicture(sim.why("c", "got", ("hello",)))
    assert picture.nodes == ["a", "c"]
    shown = texts(picture.svg())
    assert "put(text='hello')" in shown
    assert "got(text='hello')" in shown
    assert any("got(text='nothing')" in one for one in texts(derivation_svg(sim.why_not("c", "got", ("nothing",)))))


@pytest.mark.slow
def test_a_simulation_shows_itself_in_notebooks() -> None:
    sim = run(1)
    assert sim._repr_html_() == sim.trace._repr_html_()
    ElementTree.fromstring(sim.trace._repr_svg_())
    assert sim.trace._repr_svg_() in sim.trace._repr_html_()

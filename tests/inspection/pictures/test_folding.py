"""A picture of a run fits on a screen, shows who leads, and hides nothing that matters."""

from __future__ import annotations

import re
from collections import Counter

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.base.human_readable_text import time_text
from bloompy.errors import UsageError
from bloompy.inspection.pictures.spacetime import SpaceTime
from bloompy.inspection.pictures.spacetime_folding import folded_run
from bloompy.sim import Faults, Simulation
from bloompy_paxos import SimulatedGroup
from tests.inspection.pictures.geometry import faults, measured_in_browser
from tests.inspection.pictures.rafts import RUNS, SCREEN_PX, Raft, first_write
from tests.inspection.pictures.runs import broadcast
from tests.inspection.pictures.test_spacetime import texts
from tests.inspection.ui.browser import browser
from tests.testing.playing import raft as register


def words(sim, **options):
    return " ".join(texts(sim.picture(width=SCREEN_PX, **options).svg()))


def lines(sim, limit=10_000):
    return folded_run(sim.picture().story, limit).lines


@pytest.fixture(scope="module")
def five():
    return first_write("abcde", 0)


@pytest.mark.slow
def test_an_election_and_a_write_fit_on_a_screen():
    runs = [run(0) for run in RUNS.values()]
    with browser() as page:
        for sim, leader, elected_s in runs:
            svg = sim.picture(width=SCREEN_PX).svg()
            size = measured_in_browser(page, svg)
            assert max(size["width"], size["height"]) <= SCREEN_PX
            assert size["faults"] == faults(svg) == []
            assert {f"{leader.address}: {role} since {time_text(elected_s)}" for role in ("LEADER", "leading")} & set(texts(svg))
        overlapping = '<svg width="99" height="50"><text x="5" y="20">abc</text><text x="9" y="25">def</text></svg>'
        assert measured_in_browser(page, overlapping)["faults"] == ["'abc' covers 'def'"]


@pytest.mark.slow
def test_a_broadcast_is_one_line_and_late_votes_are_not_in_the_quorum():
    sim = first_write("abcde", 0, faults=Faults(delay=1.0, delay_s=(0.0, 0.001)))[0]
    arrows = [(*line.arrow.rows, len(line.arrows)) for line in lines(sim) if line.arrow]
    assert arrows[:4] == [("request_vote", 4), ("vote", 2), ("vote", 2), ("append", 4)]
    assert re.search(r"\+votes\(term=1, voter=\w\|\w\) role: CANDIDATE → LEADER", words(sim))


def test_a_broadcast_with_a_loss_has_the_time_of_its_arrivals():
    line = folded_run(SpaceTime(broadcast().events).story, 100).lines[1]
    assert ([arrow.fate for arrow in line.arrows], line.time) == (["lost", "arrived"], "0.002 s")


@pytest.mark.slow
def test_the_footnote_says_what_is_missing_and_its_advice_works():
    sim = first_write("abc", 0)[0]
    folded = words(sim)
    assert re.search(r"Left out: \d+ changes of only a time stamp \(deadline\); \d+ events in repeated rounds", folded)
    whole = words(sim, fold=False, limit=int(re.search(r"picture\(fold=False, limit=(\d+)\)", folded)[1]))
    assert "Left out" not in whole
    assert "deadline: " in whole
    assert "deadline: " not in folded
    assert whole.count("append(") == sum(event.kind == "send" and "append" in event.rows for event in sim.trace)


@pytest.mark.slow
@pytest.mark.campaign(size=4)
def test_folding_keeps_causes_faults_and_changes(seeds):
    for seed in seeds:
        sim = Simulation(seed, faults=Faults(drop=0.03, duplicate=0.02))
        nodes = [sim.add(register.Raft if seed % 2 else Raft, name, members=tuple("abc")) for name in "abc"]
        for act in (nodes[seed % 3].crash, nodes[seed % 3].restart, sim.heal):
            sim.run(for_s=2 if seed % 2 else 1)
            act()
        story = sim.picture().story
        folded = folded_run(story, 10_000).lines
        place = {moment: line.index for line in folded for moment in line.moments}
        assert Counter(arrow for line in folded for arrow in line.arrows if arrow.end) == Counter(
            arrow for arrow in story.arrows if arrow.end
        )
        for node in "abc":
            order = [place[moment] for moment in story.moments if moment.node == node and moment in place]
            assert order == sorted(order)
        drawn_losses = set()
        for line in folded:
            losses = [(arrow.source, arrow.target) for arrow in line.arrows if arrow.fate == "lost"]
            if line.hidden:
                assert drawn_losses.issuperset(losses)
                assert not losses or f"{len(losses)} lost" in line.summary
                assert not any(moment.kind in ("crash", "restart") or moment.role for moment in line.moments)
            else:
                drawn_losses.update(losses)
                assert all(place[arrow.begin] < line.index for arrow in line.arrows)
        drawn = [change for line in folded if not line.hidden for change in line.node_changes]
        assert net_effect(drawn) == net_effect((moment.node, change) for moment in story.moments for change in moment.changes)


def net_effect(changes):
    rows = Counter()
    for node, change in changes:
        for row, step in ((change.old, -1), (change.new, 1)):
            if row is not None and change.collection != "deadline":
                rows[node, change.collection, row] += step
    return rows


@pytest.mark.slow
def test_a_picture_without_room_keeps_crashes_and_leaders_and_counts_its_losses():
    sim, leader, _ = first_write("abc", 0)
    leader.crash()
    sim.run(for_s=2)
    short = lines(sim, limit=8)
    drawn = [moment for line in short if not line.hidden for moment in line.moments]
    assert [moment.kind for moment in drawn if moment.kind == "crash" or (moment.role and moment.role.leads)] == ["tick", "crash", "tick"]
    counted = sum(int(count) for line in short for count in re.findall(r"(\d+) lost", line.summary))
    crossed = sum(arrow.fate == "lost" for line in short if not line.hidden for arrow in line.arrows)
    assert counted + crossed == sum(event.kind == "drop" for event in sim.trace) > 10
    assert f"{leader.address}: LEADER" not in words(sim)


class Lease(Bloom):
    __batch__ = "message"
    order = interface.input("verb")
    lease = table("-> until")
    paid = table("-> amount", default=0.0)

    @rule
    def obey(self):
        self.lease < +-(self.now + 10 for o in self.order if o.verb == "renew")
        self.lease < +-(self.now for o in self.order if o.verb == "end")
        self.lease < +-(0.0 for o in self.order if o.verb == "clear")
        self.paid < +-(self.paid.amount + 1.0 for _ in self.order)


def test_only_a_renewed_time_stamp_is_left_out():
    sim = Simulation()
    node = sim.add(Lease, "a")
    for verb in ("renew", "renew", "end", "clear", "renew", "renew"):
        node.order.insert(verb)
        sim.run(for_s=1)
    changes = [change for line in lines(sim) for _, change in line.node_changes]
    assert [change.new[0] for change in changes if change.collection == "lease"] == [10, 2, 0, 14]
    assert sum(change.collection == "paid" for change in changes) == 6
    assert "→ 15" in words(sim, failure="the lease is too long")


@pytest.mark.slow
def test_a_part_of_a_run_knows_the_leader_from_before(five):
    sim, leader, elected_s = five
    assert f"{leader.address}: LEADER since {time_text(elected_s)}" in words(sim, since_s=elected_s + 0.3, only="append")


@pytest.mark.slow
@pytest.mark.parametrize(("role", "text"), [("state.term", "term=1"), ("term", "term=1"), ("commit", "commit=1"), ("votes", "votes")])
def test_the_user_names_the_column(five, role, text):
    assert text in texts(five[0].picture(role=role).svg())


@pytest.mark.parametrize(
    ("role", "message"), [("state.trem", "did you mean state.term"), ("append.term", "not a column"), (3, "not a name")]
)
def test_a_wrong_name_is_an_error(five, role, message):
    with pytest.raises(UsageError, match=message):
        five[0].picture(role=role)


def node_with(**tables):
    sim = Simulation()
    program = type("Member", (Bloom,), tables)
    sim.add(program, "b")
    return sim, sim.add(program, "a")


def test_a_long_log_shows_its_new_end():
    sim, node = node_with(log=table("-> entries"))
    for length in (200, 201):
        node.log.upsert((tuple(range(length)),))
        sim.run(for_s=1)
    assert re.search(r"199\) → .* 200\)", words(sim))


def test_an_ambiguous_name_is_an_error():
    sim, _ = node_with(mine=table("-> term"), theirs=table("-> term"))
    sim.settle()
    with pytest.raises(UsageError, match="mine.term, theirs.term"):
        sim.picture(role="term")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "schema", "row", "role"),
    [
        ("state", "-> term, role", (1, "leader"), "leader"),
        ("state", "-> value", ("prepared",), "prepared"),
        ("state", "-> value", (7,), ""),
        ("role", "peer -> role", ("b", "leader"), ""),
        ("leader", "-> address", ("a",), "leader"),
        ("leader", "-> address", ("b",), ""),
        ("view", "-> no, primary", (1, "a"), "primary"),
        ("leads", "term", (1,), "leads(1)"),
        ("leads", "-> term", (-1,), ""),
        ("leads", "-> who", ("b",), ""),
        ("is_leader", "-> value", (False,), ""),
    ],
)
def test_common_names_give_the_role(name, schema, row, role):
    sim, node = node_with(**{name: table(schema)})
    getattr(node, name).insert(row)
    sim.settle()
    assert "".join(last.text for last in sim.picture().story.last_roles.values()) == role


def test_the_collection_that_a_class_declares_gives_the_leader():
    sim, node = node_with(boss=table("who"), __leader__="boss")
    node.boss.insert("a")
    sim["b"].boss.insert("a")
    sim.settle()
    assert "a: leader since 0 s" in texts("<svg" + sim._repr_html_().partition("<svg")[2].partition("</div>")[0])
    assert "b: leader" not in words(sim)


@pytest.mark.parametrize(("durable", "role"), [(True, "leader"), (False, "follower")])
def test_only_a_durable_role_survives_a_restart(durable, role):
    sim, node = node_with(role=table("-> name", default="follower", durable=durable))
    for act in (lambda: node.role.insert("leader"), node.crash, node.restart):
        act()
        sim.run(for_s=1)
    assert sim.picture().story.last_roles["a"].text == role


@pytest.mark.slow
def test_the_replicated_log_shows_its_leader():
    group = SimulatedGroup()
    leader = group.elect()
    for picture in (group.sim.picture(), group.picture(), group.picture()):
        assert [node for node, role in picture.story.last_roles.items() if role.leads] == [leader.address]


def test_a_picture_shows_an_input_and_has_the_comments_of_collections_as_tooltips():
    class Chat(Bloom):
        say = interface.input("to, text")
        tell = channel("@to, text")  # A line on its way.
        heard = table("text")  # A <b>line</b> that has arrived.

        @rule
        def talk(self):
            self.tell < ~self.say
            self.heard <= (t.text for t in self.tell)

    sim = Simulation()
    sim.add(Chat, "b")
    sim.add(Chat, "a").say.insert(("b", "hi"))
    sim.settle()
    assert "a gets say(to=b, text=hi)" in words(sim)
    assert "gets" not in words(sim, without=["say"])
    assert "tell: A line on its way." in sim.picture().svg()
    assert "heard: A &lt;b&gt;line&lt;/b&gt; that has arrived." in sim.picture().svg()

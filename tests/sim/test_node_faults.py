"""Crashes at every point, disks and what may happen to them, clocks, pauses, restarts."""

from __future__ import annotations

import pytest

from bloompy import Bloom, Node, exec_source, param, rule, scratch, table
from bloompy.errors import NodeStopped, ParameterError, SimulationError, UsageError
from bloompy.program import RESERVED
from bloompy.sim import Decision, Faults, Schedule, SimNode, Simulation
from bloompy.sim.core import event_loop
from tests.sim.programs import Beat, Broadcast, Journal, Ping


def journal(*decisions: tuple[object, ...]) -> Simulation:
    """`a` keeps items on its disk, and has `b` acknowledge them."""
    sim = Simulation(schedule=Schedule(tuple(Decision(*one) for one in decisions)))  # type: ignore[arg-type]
    sim.add(Journal, "a", peer="b")
    sim.add(Journal, "b", peer="a")
    return sim


def put(sim: Simulation, *items: str) -> None:
    """One after the other."""
    for item in items:
        sim["a"].put.insert((item,))
        sim.run(for_s=0.1)


def restarted(sim: Simulation) -> list[str]:
    """What `a` finds on its disk."""
    sim["a"].restart()
    sim.settle()
    return sorted(row.item for row in sim["a"].kept)


def test_a_restart_keeps_durable_tables_and_no_others() -> None:
    sim = journal()
    a = sim["a"]
    put(sim, "x")
    assert (len(a.kept), len(a.seen)) == (1, 1)
    a.crash()
    with pytest.raises(NodeStopped, match="a is down"):
        len(a.kept)
    assert (restarted(sim), len(a.seen), a.incarnation) == (["x"], 0, 2)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("point", "how", "kept", "acked"),
    [
        ("before_sync", "crash", [], 0),
        ("before_sync", "power", [], 0),
        ("in_sync", "crash", ["x"], 0),
        ("in_sync", "power", [], 0),  # torn: found out and cut off
        ("after_sync", "crash", ["x"], 0),
        ("after_sync", "power", ["x"], 0),
        ("send", "crash", ["x"], 0),
        ("tick", "crash", ["x"], 1),
        ("after_sync", "wipe", [], 0),
    ],
)
def test_a_crash_inside_the_commit_loses_what_was_not_synchronised(point: str, how: str, kept: list[str], acked: int) -> None:
    number = 2 if point == "tick" else 1  # the first tick of a node starts it
    sim = journal(("crash", ("a", point, number), [1.0, how]))
    sim.settle()
    put(sim, "x")
    sim.settle()
    assert (sim["a"].incarnation, sim.counts["crash"]) == (2, 1)
    assert (sorted(row.item for row in sim["a"].kept), len(sim["b"].acked)) == (kept, acked)


def test_what_was_safe_before_a_torn_write_is_still_there() -> None:
    sim = journal(("crash", ("a", "in_sync", 3), [0.5, "power"]))
    put(sim, "x", "y", "z")
    sim.run(for_s=1)
    put(sim, "w")
    assert restarted(sim) == ["w", "x", "y"]


def test_a_crash_between_two_frames_reaches_only_some() -> None:
    sim = Simulation(schedule=Schedule((Decision("crash", ("a", "send", 3), [None, "crash"]),)))
    for name in "abcd":
        sim.add(Broadcast, name)
    sim["a"].put.insert(("x",))
    sim.settle()
    assert ([len(sim[name].got) for name in "bcd"], sim["a"].up) == ([1, 1, 0], False)


def test_messages_for_a_node_that_is_down_are_lost_and_old_ones_reach_the_next_incarnation() -> None:
    sim = Simulation(latency_s=1.0)
    a = sim.add(Ping, "a")
    b = sim.add(Ping, "b", setup=lambda node: node.put.insert(("a", f"start {node.incarnation}")))
    a.put.insert(("b", "to the dead"))
    sim.run(for_s=0.5)
    b.crash(down_s=2.0)
    sim.run(for_s=1.0)
    a.put.insert(("b", "to the living"))
    sim.settle()
    assert [row.text for row in b.got] == ["to the living"]
    assert sorted(row.text for row in a.got) == ["start 1", "start 2"]


# --- disks ------------------------------------------------------------------------------------------------------


def test_a_disk_that_fails_or_is_full_stops_the_node_and_nothing_of_it_is_sent() -> None:
    sim = journal()
    sim["a"].disk.fail_sync()
    put(sim, "x")
    assert (sim["a"].up, len(sim["b"].acked)) == (False, 0)
    assert any(event.kind == "stop" and "input/output error" in event.text for event in sim.trace)
    assert restarted(sim) == []
    sim["a"].disk.full = True
    put(sim, "y")
    assert not sim["a"].up
    sim["a"].disk.full = False
    assert restarted(sim) == []
    put(sim, "z")
    assert restarted(sim) == ["z"]


@pytest.mark.slow
def test_bit_rot_is_found_out_wherever_it_is() -> None:
    for position in range(0, 200, 17):
        sim = journal()
        put(sim, "x", "y", "z")
        sim["a"].crash()
        assert sim["a"].disk.rot(position)
        sim["a"].restart()
        assert not sim["a"].up
        assert any(event.kind == "stop" and "has a wrong checksum" in event.text for event in sim.trace)


def test_a_wiped_disk_is_empty() -> None:
    sim = journal()
    put(sim, "x")
    sim["a"].wipe()
    assert restarted(sim) == []
    with pytest.raises(UsageError, match="b2 has no disk"):
        Simulation().add(Ping, "b2").wipe()


def test_the_disk_error_of_a_schedule_stops_and_restarts_the_node() -> None:
    sim = journal(("disk", ("a", 1), ["no space left", 1.0]))
    put(sim, "x")
    sim.settle()
    assert (sim["a"].incarnation, len(sim["a"].kept), sim.counts["disk"]) == (2, 0, 1)


# --- clocks and pauses ------------------------------------------------------------------------------------------


def test_clocks_may_be_wrong_jump_and_drift() -> None:
    sim = Simulation(schedule=Schedule((Decision("skew", ("b",), 100.0), Decision("drift", ("c",), 2.0))))
    a, b, c = (sim.add(Beat, name) for name in "abc")
    sim.run(until=10.5)
    assert (len(a.beats), len(b.beats), len(c.beats)) == (10, 10, 21)
    assert min(row.time for row in b.beats) == pytest.approx(101.0)
    a.skew(5.0)  # forward: the timers missed fire once
    sim.run(until=12.2)
    assert [round(row.time, 3) for row in sorted(a.beats)][-3:] == [15.5, 16.0, 17.0]
    a.skew(-10.0)  # back: no timer waits longer than its period
    sim.run(until=14.4)
    assert len(a.beats) in (14, 15)
    c.drift(0.5)
    before = len(c.beats)
    sim.run(until=24.4)
    assert len(c.beats) - before == 5
    with pytest.raises(UsageError, match="give a rate"):
        c.drift(0)


def test_a_clock_that_drifts_does_not_spin() -> None:
    sim = Simulation(schedule=Schedule((Decision("drift", ("a",), 1.0000001),)), start_s=1.7e9)
    a = sim.add(Beat, "a")
    sim.run(for_s=100.5)
    assert (len(a.beats), len(sim.trace) < 250) == (100, True)


def test_a_paused_node_takes_everything_in_afterwards() -> None:
    sim = Simulation()
    a, b = sim.add(Ping, "a"), sim.add(Ping, "b")
    sim.settle()
    b.pause(10.0)
    for text in "xy":
        a.put.insert(("b", text))
        sim.run(for_s=1.0)
    assert len(b.got) == 0
    sim.run(until=11.0)
    assert sorted((row.step, row.text) for row in b.got) == [(2, "x"), (3, "y")]


# --- names and arguments ----------------------------------------------------------------------------------------

DOCUMENTED = {
    *("address", "program", "up", "incarnation", "disk", "ended_by", "own_clock"),
    *("call", "crash", "restart", "power_loss", "wipe", "pause", "skew", "drift"),
}


@pytest.mark.slow
def test_a_program_may_have_a_collection_of_any_name_that_a_node_has() -> None:
    """Only documented names of a node hide it; the others yield to it."""
    yielding = {"begin", "pauses", "sim", "send", "ask", "ask_sync", "call_sync", "why", "why_not", "starve", "slow_disk"}
    assert {name for name in dir(SimNode) if not name.startswith("_")} - yielding == DOCUMENTED
    plain = Simulation().add(Journal, "a", peer="b")
    host = vars(plain)["_host"]
    names = sorted(name for name in {*dir(host), *object.__dir__(plain)} if not name.startswith("_") and name not in {*RESERVED, "ask"})
    assert {"begin", "take_frame", "driver", "machine", "tick_count", "up"} <= {*names}
    lines = ["from bloompy import Bloom, channel, rule, table", "class Named(Bloom):", "    ask = channel('@to, sender, no: int')"]
    lines += [f"    {name} = table('no: int', durable=True)" for name in names]
    lines += ["    answer = channel('@sender, no: int')", "    @rule", "    def rules(self):"]
    lines += ["        self.answer <~ ((a.sender, a.no) for a in self.ask)"]
    lines += [f"        self.{name} <= ((a.no,) for a in self.ask)" for name in names]
    named = exec_source("\n".join(lines), {"__name__": "named"})["Named"]
    sim = Simulation(1, faults=Faults(crashes=2, down_s=(0, 1), power_loss=0.5, pauses=1, skew_s=1, drift=0.1, disk_errors=1, until_s=5))
    a, b = sim.add(named, "a"), sim.add(named, "b")
    sim.run(until=6)
    sim.calm()
    sim.run(for_s=5)
    answer = a.call("ask", ("b", "a", 7), reply="answer")
    sim.settle()
    assert answer.result().no == 7
    b.pause(1)
    b.crash()
    b.restart()
    sim.run(for_s=5)
    for name in names:
        assert [row.no for row in getattr(b.program, name)] == [7]
        assert name in DOCUMENTED or [row.no for row in getattr(b, name)] == [7]
    assert "tick" in str(sim.trace)
    assert "7" in str(sim.why("b", "begin", (7,)))


class Beats(Bloom):
    """Asks for another tick in every tick, once it has an item."""

    period = param(1)
    item = table("name")
    again = scratch("name")

    @rule
    def repeat(self) -> None:
        self.again <+ self.item


def test_a_call_that_fails_leaves_no_half_node() -> None:
    sim = Simulation()
    with pytest.raises(ParameterError, match="did you mean 'period'"):
        sim.add(Beats, "a", perod=1)
    assert sim.add(Beats, "a", period=1).up
    with pytest.raises(UsageError, match="is not an instance of a Bloom class") as caught:
        Node(Beats)  # type: ignore[type-var]
    assert "Beats()" in (caught.value.hint or "")


def test_a_run_without_end_names_the_node_and_the_cause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(event_loop, "_MAX_EVENTS_AT_ONE_TIME", 500)
    sim = Simulation(trace=False)
    sim.add(Beats, "a").item.insert("x")
    sim.add(Beats, "b")
    with pytest.raises(SimulationError, match="a has ticked .* times") as caught:
        sim.run(for_s=1)
    assert "`<+` into a scratch" in (caught.value.hint or "")


def test_a_report_counts_the_restart_at_which_a_bit_flips() -> None:
    sim = Simulation(faults=Faults(rot=1.0))
    sim.add(Journal, "a").crash()
    sim["a"].restart()
    assert [decision.words for decision in sim.schedule.decisions if decision.kind == "rot"] == ["a bit flips on the disk of a before its 1st restart"]

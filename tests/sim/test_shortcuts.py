"""The simulator skips work that has no effect, and a test cannot tell."""

from __future__ import annotations

import math
from unittest.mock import Mock

import pytest

from bloompy import Bloom, channel, table
from bloompy.engine.rows.tick_agenda import TickAgenda
from bloompy.sim import EvaluatorPool, Simulation
from bloompy.sim.links import node_transport
from bloompy.sim.links.node_transport import CachingFrameCodec


class Meter(Bloom):
    reading = channel("@to, sensor: str -> value: float")
    alarm = table("n")
    other = table("n")


@pytest.fixture
def codec():
    return CachingFrameCodec(Meter.program_ir, rows=100)


def rows_received(codec, *rows, refuse=None):
    [frame] = codec.encode({"reading": list(rows)}, 1_000, Mock())
    [(_, received)] = codec.decode(frame, refuse)
    return received


def test_a_repeated_frame_shares_its_rows_but_not_their_list(codec):
    _, second, third, fourth = (rows_received(codec, ("a", "roof", 1.5)) for _ in range(4))
    assert third.pop() is second.pop()
    assert fourth == [("a", "roof", 1.5)]


def test_copies_of_a_row_with_nan_stay_different(codec):
    copies = {row for _ in range(5) for row in rows_received(codec, ("a", "roof", math.nan))}
    assert len(copies) == 5


def test_an_unfit_row_is_rejected_each_time(codec):
    refuse = Mock()
    for _ in range(5):
        assert rows_received(codec, ("a", "roof", 1.5), ("a", "cellar", "wet"), refuse=refuse) == [("a", "roof", 1.5)]
    assert refuse.call_count == 5


def test_the_cache_of_frames_is_bounded(codec, monkeypatch):
    monkeypatch.setattr(node_transport, "_MAX_CACHED_FRAMES", 10)
    _, [cached] = (rows_received(codec, ("a", "roof", 1.5)) for _ in range(2))
    for number in range(10):
        rows_received(codec, ("a", f"room {number}", 1.5))
    assert rows_received(codec, cached)[0] is not cached


def test_a_node_needs_its_event_loop_only_when_a_callback_has_a_row():
    sim = Simulation()
    node = sim.add(Meter, "a")
    alarms = []
    node.alarm.on_insert(alarms.append)
    node.other.insert(1)
    sim.settle()
    assert not sim.node_loops
    node.alarm.insert(2)
    sim.settle()
    assert alarms == [(2,)]
    assert len(sim.node_loops) == 1


def test_a_pooled_evaluator_takes_the_general_path_only_in_its_first_tick(monkeypatch):
    run_updates = Mock(wraps=TickAgenda.run)
    monkeypatch.setattr(TickAgenda, "run", lambda *arguments: run_updates(*arguments))
    pool = EvaluatorPool()
    for starts in (1, 2):
        sim = Simulation(pool=pool)
        node = sim.add(Meter, "a")
        for number in range(5):
            node.other.insert(number)
            sim.settle()
        sim.close()
        assert run_updates.call_count == starts

"""Shrinking moves choices and faults along with their operations, and stays within what the test allows."""

from functools import partial

import pytest

from bloompy import Bloom, channel, rule
from bloompy.sim import Decision, Faults, Schedule, Simulation
from bloompy.sim.schedule import is_change
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy.testing.fault_search.running import replay, run_in, run_once
from bloompy.testing.fault_search.shrink_simulation import DraftSimulation
from bloompy.testing.fault_search.shrinking import shrink, weight
from tests.sim.programs import Journal, Ping


def shrunk(test, *decisions, faults=None):
    """Shrink the run with these decisions, and check that the token of the result repeats it."""
    original = run_once(test, schedule=Schedule(decisions), faults=faults)
    assert original.failed
    outcome = shrink(test, original).outcome
    assert type(outcome.sim) is Simulation
    assert replay(test, outcome.word).kind == original.kind
    return outcome


def faults_of(outcome):
    return [decision for decision in outcome.schedule.decisions if is_change(decision)]


def operation_count(outcome):
    _, operations, *_ = weight(outcome)
    return operations


def draws(*values):
    return [Decision("draw", (number,), value) for number, value in enumerate(values, 1)]


def drops(*numbers):
    return [Decision("drop", ("a", "b", number), True) for number in numbers]


def sending(sim, lost, arrived=frozenset()):
    """Send the numbers up to 19, one each second. Fail if certain ones are lost, and certain others arrive."""
    sender = sim.add(Ping, "a")
    receiver = sim.add(Ping, "b")
    sent = set()
    for number in sim.operations(20, int):
        sent.add(number)
        sender.put.insert(("b", str(number)))
        sim.run(for_s=1)
    received = {int(row.text) for row in receiver.got}
    assert not (lost <= sent - received and arrived <= received)


@pytest.mark.slow
def test_a_partition_moves_up_with_its_operations():
    partition = Decision("partition", (0,), [13.5, 14.5, ["a"], ["b"], False])
    assert operation_count(shrunk(partial(sending, lost={14}, arrived={9, 17}), partition)) == 3


@pytest.mark.slow
def test_lost_frames_move_up_with_their_operations():
    outcome = shrunk(partial(sending, lost={8, 17}, arrived={12}), *drops(9, 18))
    assert faults_of(outcome) == drops(1, 3)
    assert operation_count(outcome) == 3


def test_an_operation_keeps_its_chosen_option_when_the_options_change():
    def test(sim):
        users = []
        for user in sim.operations(12, int):
            users.append(user)
            assert (user, sim.choose([*users, "nobody"])) != (11, 7)

    assert operation_count(shrunk(test, *draws(*[0] * 11, 7))) == 2


def test_pauses_grow_to_replace_operations_but_not_beyond_their_range():
    def test(sim):
        for _ in sim.operations(15, int):
            sim.run(for_s=sim.integer(1, 5))
        assert sim.now != 15

    assert operation_count(shrunk(test)) == 3


def test_a_certain_chance_stays_true():
    def test(sim):
        raise ValueError(sim.chance(1.0))

    assert shrunk(test, *draws(1)).error.args == (True,)


@pytest.mark.slow
def test_a_longer_partition_replaces_a_lost_frame_only_within_its_range():
    test = partial(sending, lost={3, 4, 5})
    decisions = [Decision("partition", (0,), [2.9, 4.1, ["a"], ["b"], False]), *drops(6)]
    assert len(faults_of(shrunk(test, *decisions, faults=Faults(drop=0.1, partitions=1, partition_s=(1, 3))))) == 1
    assert len(faults_of(shrunk(test, *decisions, faults=Faults(drop=0.1, partitions=1, partition_s=(1, 1.5))))) == 2


@pytest.mark.slow
def test_a_test_without_partitions_gets_none():
    assert faults_of(shrunk(partial(sending, lost={3, 4}), *drops(4, 5), faults=Faults(drop=0.1))) == drops(1, 2)


@pytest.mark.parametrize(("forever", "down_s"), [(0.0, 2.0), (0.5, None)])
def test_a_node_stays_down_only_as_long_as_the_test_allows(forever, down_s):
    def test(sim):
        node = sim.add(Journal, "a")
        node.put.insert("item")
        sim.run(for_s=0.05)
        assert node.up

    crash = Decision("crash", ("a", "tick", 1), [2.345, "crash"])
    [fault] = faults_of(shrunk(test, crash, faults=Faults(crashes=1, down_s=(2, 3), forever=forever)))
    assert fault.value == [down_s, "crash"]


@pytest.mark.slow
@pytest.mark.parametrize("is_one_way", [False, True])
@pytest.mark.parametrize("share", [0, 1])
def test_a_partition_shrinks_and_keeps_its_direction_even_if_the_test_allows_only_the_other(share, is_one_way):
    def test(sim):
        sender, receiver = (sim.add(Ping, name) for name in "ab")
        sim.run(for_s=1)
        sender.put.insert(("b", "text"))
        sim.run(for_s=1)
        assert receiver.got

    original = Decision("partition", (0,), [0.123, 1.789, ["a"], ["b"], is_one_way])
    [fault] = faults_of(shrunk(test, original, faults=Faults(partitions=1, one_way=share)))
    assert fault.value[:2] != original.value[:2]
    assert fault.value[-1] == is_one_way


@pytest.mark.slow
def test_one_fault_remains_if_the_others_only_make_up_for_a_pause():
    """Neither the pause nor any of the faults can be left out alone."""

    def test(sim):
        sender, receiver = (sim.add(Ping, name) for name in "ab")
        pause_s = sim.integer(0, 9)
        sim.run(for_s=pause_s)
        for text in "123":
            sender.put.insert(("b", text))
            sim.run(for_s=1)
        assert (pause_s, len(receiver.got)) not in ((9, 0), (0, 2))

    assert faults_of(shrunk(test, *draws(9), *drops(1, 2, 3), faults=Faults(drop=0.1))) == drops(1)


@pytest.mark.slow
def test_only_the_variations_that_the_failure_needs_remain():
    def test(sim):
        sender = sim.add(Ping, "a")
        receiver = sim.add(Ping, "b")
        for text in sim.operations(6, str):
            sender.put.insert(("b", text))
            sim.run(for_s=0.01)
            assert text != "4" or any(row.text == text for row in receiver.got)
            sim.run(for_s=1)

    outcome = shrunk(test, *[Decision("busy", ("a", "b", number), 0.02) for number in range(1, 7)])
    assert [(fault.kind, fault.at) for fault in faults_of(outcome)] == [("busy", ("a", "b", 1))]


class Echo(Bloom):
    request = channel("@to, client, number: int")
    reply = channel("@client, number: int")

    @rule
    def answer(self):
        self.reply < ~((r.client, r.number) for r in self.request)


@pytest.mark.slow
def test_clients_keep_their_operations_and_gaps_when_earlier_operations_are_cut():
    def test(sim):
        sim.add(Echo, "server")
        clients = Clients(sim, Echo, 3)
        clients.work(
            20, lambda _: ("read", None), lambda client, number, *_: Ask("request", ("server", client, number), "reply"), pause_s=1
        )
        sim.run(for_s=20)

    def turns(draft):
        return {(turn.operation, turn.client): turn.time_s for turn in draft.turns if turn.operation}

    plan = replay(test, run_once(test).word).plan
    whole = run_in(partial(DraftSimulation, None), test, plan).sim.as_draft()
    rest = run_in(partial(DraftSimulation, whole.cutting(range(1, 11))), test, plan).sim.as_draft()
    cut_s = whole.operations[11][0] - whole.operations[1][0]
    expected = {(number, client): time_s - cut_s for (number, client), time_s in turns(whole).items() if number > 10}
    assert len(expected) == 10
    assert turns(rest) == pytest.approx(expected, abs=0.002)

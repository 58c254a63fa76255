"""`join` waits for clients and not for silence, and the errors of `join` and `settle` name what the user can change."""

import asyncio
import itertools

import pytest

from bloompy import Bloom, channel, periodic, rule, table
from bloompy.errors import SimulationError, UsageError
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy_paxos import replicated


class Messages(Bloom):
    add = channel("@server, client, id")
    added = channel("@client, id")
    note = table("text")


class Adder(Messages):
    kept = table("client, id", durable=True)

    @rule
    def serve(self):
        self.kept <+ ((a.client, a.id) for a in self.add)
        self.added <~ ((a.client, a.id) for a in self.add)


class Poller(Messages):
    poll = periodic(0.25)

    @rule
    def polling(self):
        self.add <~ (("s", self.me, 1) for _ in self.poll)


async def add_one(node):
    await asyncio.sleep(1)
    await node.call("add", ("s", node.address, 7), reply="added")
    node.program.note.insert("done")
    return node.incarnation


async def add_for_ever(node):
    for number in itertools.count():
        await node.call("add", ("s", node.address, number), reply="added", timeout_s=100)


def start_clients(sim):
    clients = Clients(sim, Messages, 2)
    clients.work(4, lambda number: ("add", number), lambda client, number, *operation: Ask("add", ("s", client, number), "added"))
    return clients


@pytest.fixture
def noisy():
    """A simulation in which some message is always in flight."""
    sim = Simulation(latency_s=0.3, allow="unreached code")
    sim.add(Adder, "s")
    sim.add(Poller, "p")
    yield sim
    sim.close()


def test_join_waits_for_each_kind_of_client_and_for_its_last_rows(noisy):
    ann = noisy.add(Messages, "ann", main=add_one)
    noisy.join()
    assert (noisy.now, len(ann.note)) == (1.6, 1)
    task = noisy.spawn(add_one, ann)
    noisy.join()
    assert task.done()
    clients = start_clients(noisy)
    noisy.join()
    assert "4 ok" in repr(clients.history())


@pytest.mark.slow
@pytest.mark.parametrize("crash_s", [0.5, 2])
@pytest.mark.parametrize("chosen", [lambda ann: (), lambda ann: [ann], lambda ann: ["ann"], lambda ann: [ann.main]])
def test_join_waits_for_the_main_of_the_next_start(noisy, chosen, crash_s):
    ann = noisy.add(Messages, "ann", main=add_one)
    noisy.run(until=crash_s)
    ann.crash(down_s=1)
    noisy.join(*chosen(ann))
    assert ann.main.result() == 2


def test_join_does_not_wait_for_clients_that_stay_down(noisy):
    clients = start_clients(noisy)
    ann = noisy.add(Messages, "ann", main=add_one)
    noisy.run(until=0.1)
    ann.crash()
    clients.nodes[0].crash()
    noisy.join()
    assert "3 ok, 0 fail, 1 info" in repr(clients.history())


def test_a_server_is_back_from_a_random_crash_after_join():
    sim = Simulation(schedule=Schedule((Decision("crash", ("s", "tick", 2), [5, "crash"]),)))
    server = sim.add(Adder, "s")
    sim.add(Messages, "ann", main=add_one)
    sim.join()
    assert (server.incarnation, len(server.kept)) == (2, 1)


def test_join_names_an_endless_client_and_can_leave_it_out(noisy):
    ann = noisy.add(Messages, "ann", main=add_one)
    noisy.add(Messages, "bob", main=add_for_ever)
    noisy.join(ann, *start_clients(noisy).nodes)
    with pytest.raises(SimulationError, match=r"1 client had not ended after 2 s: add_for_ever at bob \(.*test_waiting.py:\d+\)"):
        noisy.join(limit_s=2)


@pytest.mark.parametrize(("arguments", "text"), [((), "no client"), (["p"], "no client to wait for at p"), (["q"], "no node"), ([5], "limit_s=")])
def test_join_rejects_what_is_not_a_client(noisy, arguments, text):
    with pytest.raises(UsageError, match=text):
        noisy.join(*arguments)


def hint_of_settle(sim):
    sim.run(for_s=2)
    with pytest.raises(SimulationError) as caught:
        sim.settle(limit_s=2)
    sim.close()
    assert "sim.join()" in caught.value.hint
    assert "replica_log" not in caught.value.hint
    assert "group:" not in caught.value.hint
    return caught.value.hint


@pytest.mark.slow
@pytest.mark.parametrize("latency_s", [0.1, 0.17, 0.6, 5])
@pytest.mark.parametrize("has_rules", [True, False])
def test_settle_names_the_users_messages_to_a_group(has_rules, latency_s):
    sim = Simulation(latency_s=latency_s, trace=False)
    sim.add(replicated(Adder), "s")
    sim.add(Poller, "p") if has_rules else sim.add(Messages, "p", main=add_for_ever)
    assert ("add (sent by Poller.polling" if has_rules else " add") in hint_of_settle(sim)


@pytest.mark.slow
def test_settle_names_the_timer_that_keeps_a_log_busy():
    class Stamper(Bloom):
        beat = periodic(0.05)
        stamp = table("-> no", durable=True)

        @rule
        def stamping(self):
            self.stamp <+- (b.no for b in self.beat)

    sim = Simulation(latency_s=0.1, trace=False)
    sim.add(replicated(Stamper), "s")
    assert "the timer beat (read by Stamper.stamping" in hint_of_settle(sim)

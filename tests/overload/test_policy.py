"""What an overloaded node or group still promises: the order of each sender, no lost message, expiries, and errors that say why."""

import asyncio
from contextlib import closing
from random import Random

import pytest

from bloompy import Bloom, Node, bootstrap, channel, expired, interface, loopback, module, rule, table
from bloompy.base.limits import Limits
from bloompy.errors import CallTimeout, RequestFailed
from bloompy.runtime.calls import row_digests
from bloompy.sim import Simulation
from bloompy.std import FailureDetector
from bloompy_paxos import replicated

pytestmark = pytest.mark.slow


# fmt: off
class Messages(Bloom):
    note = channel("@to, sender, no")
    renew = channel("@to, name")
    ask = channel("@to, client, no")
    arrive = channel("@to, client, no")
    fail = channel("@to, client, no")
    done = channel("@client, no")


class Server(Messages):
    local_note = interface.input("sender, no")
    local_renew = interface.input("name")
    echo = loopback("sender, no")
    history = table("place -> sender, no")
    weight = table("n")
    lease = table("name", ttl_s=0.5)
    lost = expired(lease)
    losses = table("name -> place")
    arrived = table("client, no")

    @bootstrap
    def filling(self):
        self.weight <= ((n,) for n in range(50))

    @rule
    def noting(self):
        for n in self.note:
            self.history <+ (len(self.history), n.sender, n.no + sum(0 for w in self.weight if w.n != n.no))
        for n in self.local_note:
            self.history <+ (len(self.history), n.sender, n.no + sum(0 for w in self.weight if w.n != n.no))
            self.echo <~ ("echo", n.no)
        for e in self.echo:
            self.history <+ (len(self.history), e.sender, e.no)

    @rule
    def leasing(self):
        self.lease <+- ((r.name,) for r in self.renew)
        self.lease <+- self.local_renew
        self.losses <+- ((l.name, len(self.history)) for l in self.lost)

    @rule
    def serving(self):
        for a in self.ask:
            self.history <+ (len(self.history), a.client, a.no + sum(0 for w in self.weight if w.n != a.no))
            self.done <~ (a.client, a.no)
        for a in self.arrive:
            self.arrived <+ (a.client, a.no + sum(0 for w in self.weight if w.n != a.no))
        self.done <~ (a for a in self.arrived if len(self.arrived) == 150)
        self.done <~ ((f.client, self.weight[-1 - f.no].n) for f in self.fail)
# fmt: on


@pytest.fixture(params=[Server, replicated(Server)], ids=["node", "group"])
def program(request):
    return request.param


def start(program, seed=0):
    """Return a simulation with a server that takes about 100 messages per second, and that server."""
    sim = Simulation(seed, trace=False, row_cost_s=2e-4, dead_letters="allow")
    server = sim.add(program, "server")
    sim.run(for_s=1)
    return closing(sim), server


def numbers_of(server, sender):
    return [row.no for row in sorted(server.history) if row.sender == sender]


@pytest.mark.campaign(size=2)
def test_each_sender_keeps_its_order_and_loses_nothing(program, seeds):
    for seed in seeds:
        random = Random(seed)
        running, server = start(program, seed)
        with running as sim:
            senders = {name: sim.add(Messages, name) for name in "abc"}
            sent = dict.fromkeys([*senders, "local"], 0)
            for _ in range(12):
                name = random.choice(list(sent))
                numbers = range(sent[name], sent[name] + random.choice([1, 5, 20 if name == "local" else 70]))
                sent[name] = numbers.stop
                if name == "local":
                    for no in numbers:
                        server.local_note.insert((name, no))
                else:
                    senders[name].send("note", *(("server", name, no) for no in numbers))
                sim.run(for_s=random.choice([0.02, 0.1, 0.3]))
            sim.run(for_s=15)
            for name, count in [*sent.items(), ("echo", sent["local"])]:
                assert numbers_of(server, name) == list(range(count))


def test_a_modest_sender_passes_a_burst(program):
    running, server = start(program)
    with running as sim:
        sim.add(Messages, "a").send("note", *(("server", "a", no) for no in range(200)))
        sim.run(for_s=0.1)
        sim.add(Messages, "b").send("note", ("server", "b", 0))
        sim.run(for_s=5)
        assert [row.place < 80 for row in server.history(sender="b")] == [True]


@pytest.mark.parametrize("is_local", [False, True], ids=["messages", "inserts"])
def test_a_row_outlives_the_input_that_arrived_before_it_was_due(program, is_local):
    running, server = start(program)
    with running as sim:
        client = sim.add(Messages, "a")
        client.send("renew", ("server", "renewed"), ("server", "dropped"))
        sim.run(for_s=0.1)
        if is_local:
            for no in range(150):
                server.local_note.insert(("a", no))
            server.local_renew.insert(("renewed",))
        else:
            client.send("note", *(("server", "a", no) for no in range(150)))
            sim.run(for_s=0.02)
            client.send("renew", ("server", "renewed"))
        sim.run_until(lambda: "dropped" in server.losses, limit_s=10)
        assert len(numbers_of(server, "a")) == 150
        assert "renewed" not in server.losses
        sim.run(for_s=1.5)
        assert "renewed" in server.losses


# fmt: off
class Watchful(Messages):
    detector = module(FailureDetector, interval_s=0.1, timeout_s=0.8)
    suspected = table("peer")

    @rule
    def remembering(self):
        self.suspected <= self.detector.suspect


class WatchfulServer(Watchful, Server):
    pass
# fmt: on


@pytest.mark.parametrize("waiting_messages", [0, 1, 40])
@pytest.mark.parametrize("has_changes", [False, True])
def test_heartbeats_pass_a_burst_of_inserts_but_requests_see_all_of_it(waiting_messages, has_changes):
    running, server = start(WatchfulServer)
    with running as sim:
        peer = sim.add(Watchful, "peer")
        peer.detector.watch.insert(("server",))
        server.detector.watch.insert(("peer",))
        sim.run(for_s=0.5)
        for no in range(200):
            server.local_note.insert(("local", no))
            if has_changes:
                server.weight.upsert((0,))
        peer.send("note", *(("server", "peer", no) for no in range(waiting_messages)))
        sim.run(for_s=0.1)
        passed = []
        sim.hosts["server"].driver.after_input(lambda: passed.append(len(numbers_of(server, "local"))))
        sim.run(for_s=5)
        assert (set(server.suspected), set(peer.suspected)) == (set(), set())
        senders = [row.sender for row in sorted(server.history) if row.sender != "echo"]
        assert senders == ["local"] * 200 + ["peer"] * waiting_messages
        assert passed == [200]


def member_of(group, leads):
    return next(member for member in group.members if (member.address == group.leader.address) == leads)


@pytest.mark.parametrize(("leads", "waiting_messages"), [(True, 0), (True, 40), (False, 0)])
def test_heartbeats_pass_a_burst_of_inserts_at_a_member_of_a_group(leads, waiting_messages):
    running, server = start(replicated(WatchfulServer))
    with running as sim:
        member = member_of(server, leads)
        peer = sim.add(Watchful, "peer")
        peer.detector.watch.insert(("server",))
        member.detector.watch.insert(("peer",))
        sim.run(for_s=0.5)
        for no in range(150):
            member.local_note.insert(("local", no))
            member.weight.upsert((0,))
        peer.send("note", *(("server", "peer", no) for no in range(waiting_messages)))
        sim.run(for_s=0.1)
        passed = []
        sim.hosts[member.address].front.after_input(lambda: passed.append(len(numbers_of(member, "local"))))
        sim.run(for_s=4)
        assert (set(server.suspected), set(peer.suspected)) == (set(), set())
        history = [(row.sender, row.no) for row in sorted(server.history) if row.sender != "echo"]
        assert history == [("local", no) for no in range(150)] + [("peer", no) for no in range(waiting_messages)]
        assert passed == [150]


def test_the_inserts_of_a_follower_get_their_share_of_an_overloaded_leader():
    running, server = start(replicated(Server))
    with running as sim:
        sim.add(Messages, "a").send("note", *(("server", "a", no) for no in range(700)))
        sim.run(for_s=0.5)
        for no in range(100):
            member_of(server, leads=False).local_note.insert(("local", no))
        sim.run_until(lambda: len(server.history(sender="local")) == 100, limit_s=20)
        assert len(numbers_of(server, "a")) < 500


def test_a_message_passes_a_burst_only_until_the_caller_changes_what_it_affects():
    running, server = start(WatchfulServer)
    with running as sim:
        client = sim.add(Messages, "a")
        seen = []
        server.arrived.on_insert(lambda row: seen.append((*row, len(numbers_of(server, "local")) >= 150)))
        for no in range(150):
            server.local_note.insert(("local", no))
        client.send("arrive", ("server", "a", 0))
        sim.run(for_s=0.6)
        server.arrived.insert(("local", 0))
        for no in range(150, 180):
            server.local_note.insert(("local", no))
        client.send("arrive", ("server", "a", 1))
        sim.run(for_s=4)
        assert seen == [("a", 0, False), ("local", 0, True), ("a", 1, True)]


# fmt: off
class Batches(Messages):
    """Each tick costs the same, however many messages it has."""

    __batch__ = "all"
    weight = table("n")
    batch = table("place -> size, total")

    @bootstrap
    def filling(self):
        self.weight <= ((n,) for n in range(2_000))

    @rule
    def counting(self):
        if self.note:
            self.batch <+ (len(self.batch), len(self.note), sum(w.n for w in self.weight if w.n != self.step))


class JoiningBatches(Batches):
    pair = table("no")

    @rule
    def pairing(self):
        self.pair <= ((n.no,) for n in self.note for a in self.arrive if a.no == n.no)
# fmt: on


@pytest.mark.parametrize(("batches", "most_ticks"), [(Batches, 4), (JoiningBatches, 1)])
def test_batches_stay_large_where_small_ones_would_do_harm(batches, most_ticks):
    running, server = start(batches)
    with running as sim:
        sim.add(Messages, "a").send("note", *(("server", "a", no) for no in range(600)))
        sim.run(for_s=10)
        assert sum(row.size for row in server.batch) == 600
        assert len(server.batch) <= most_ticks


# fmt: off
class FailingBatches(Watchful):
    __batch__ = "all"
    weight = table("n")
    run = table("sender, no, step")

    @bootstrap
    def filling(self):
        self.weight <= ((n,) for n in range(20))

    @rule
    def dividing(self):
        self.run <= ((n.sender, n.no, self.step) for n in self.note if sum(1 for w in self.weight if w.n != n.no))
        self.run <= (("never", 1 // (r.no % 3), 0) for r in self.run if r.no % 3 == 0)
# fmt: on


@pytest.mark.parametrize("each", [5, 40, 150])
def test_the_search_in_a_failed_batch_lets_heartbeats_pass_and_loses_nothing(each):
    running, server = start(FailingBatches)
    with running as sim:
        peer = sim.add(Watchful, "peer")
        peer.detector.watch.insert(("server",))
        server.detector.watch.insert(("peer",))
        senders = [sim.add(Messages, name) for name in "ab"]
        sim.run(for_s=0.5)
        for sender in senders:
            sender.send("note", *(("server", sender.address, no) for no in range(each)))
        sim.run(for_s=0.1)
        passed = []
        sim.hosts["server"].driver.after_input(lambda: passed.append(len(server.run)))
        sim.run_until(lambda: passed, limit_s=30)
        sim.run(for_s=1)
        assert (set(server.suspected), set(peer.suspected)) == (set(), set())
        assert passed == [len(server.run)]
        for name in "ab":
            assert [no for _, no in sorted((row.step, row.no) for row in server.run(sender=name))] == [no for no in range(each) if no % 3]
            assert sorted(letter.row[2] for letter in server.dead_letter if letter.row[1] == name) == list(range(0, each, 3))


def test_a_node_that_stops_runs_its_backlog():
    running, server = start(Server)
    with running as sim:
        sim.add(Messages, "a").send("note", *(("server", "a", no) for no in range(100)))
        driver = sim.hosts["server"].driver
        sim.run_until(lambda: bool(driver.backlog), limit_s=1)
        driver.stop()
        assert driver.mailbox.taken == 100


def test_calls_that_have_timed_out_say_why_and_cost_nothing_more(program):
    running, server = start(program)
    with running as sim:
        client = sim.add(Messages, "a")
        burst = [client.call("ask", ("server", "a", no), reply="done", timeout_s=1) for no in range(400)]
        sim.run(for_s=0.7)
        unsent = client.call("ask", ("server", "a", -1), reply="done", timeout_s=0.1)
        sim.run(for_s=6)
        with pytest.raises(CallTimeout, match="is overloaded, so the request was never sent"):
            unsent.result()
        with pytest.raises(CallTimeout, match="is overloaded, and may still run the request"):
            burst[200].result()
        assert len(server.history) < 150
        assert -1 not in numbers_of(server, "a")


def test_calls_that_wait_for_each_other_get_through_to_a_busy_server(program):
    running, _ = start(program)
    with running as sim:
        client = sim.add(Messages, "a")
        calls = [client.call("arrive", ("server", "a", no), reply="done", timeout_s=20) for no in range(100)]
        sim.run(for_s=0.6)
        calls += [client.call("arrive", ("server", "a", no), reply="done", timeout_s=20) for no in range(100, 150)]
        sim.run(for_s=6)
        assert [call.result().no for call in calls] == list(range(150))


def test_failed_requests_do_not_make_the_client_quadratic(monkeypatch):
    hashed = []
    digest_of = row_digests.digest_of
    monkeypatch.setattr(row_digests, "digest_of", lambda value, *limit: hashed.append(value) or digest_of(value, *limit))
    with closing(Simulation(trace=False, dead_letters="allow")) as sim:
        sim.add(Server, "server")
        client = sim.add(Messages, "a")
        calls = [client.call("fail", ("server", "a", no), reply="done") for no in range(60)]
        sim.run(for_s=1)
        for call in calls:
            pytest.raises(RequestFailed, call.result)
    assert len(hashed) <= 3 * 3 * len(calls)  # three columns, at the server and twice at the client


def test_a_call_that_is_refused_for_too_many_connections_says_so():
    async def main():
        server = Node(Server(), listen="127.0.0.1:0", limits=Limits(connections=1))
        async with server, Node(Messages()) as first, Node(Messages()) as second:
            await first.call("ask", (server.address, first.address, 0), reply="done", timeout_s=60)
            second.send("renew", (server.address, "x"))
            while not second.transport.trouble(server.address):
                await asyncio.sleep(0.01)
            with pytest.raises(CallTimeout, match=r"(?s)has too many connections.*--max-connections"):
                await second.call("ask", (server.address, second.address, 0), reply="done", timeout_s=0.01)

    asyncio.run(asyncio.wait_for(main(), 60))

"""Runs a random program as a group, under all faults and with deploys at random moments, and lets `OneNode` judge it. A run checks that:

- each committed tick is one that the single node runs, with the same messages;
- whenever a replica has changed its state, readers there see the node's rows after a committed tick, and it sends only committed rows;
- no input comes twice, and all of it comes, unless its member went down first;
- a request that a view, its key or an invariant cannot bear fails, and changes nothing;
- each call takes effect once, and `ask` sees all calls that were answered before;
- in the end, all replicas have caught up, and a restore from any of their disks gives the node's rows.

The judge must find each mistake in `planted_mistakes.py`. If you mend a bug of the replicas, plant it.
`call_runs.py` judges calls: several at once, with equal keys, late replies, large rows, slow links and outdated addresses.
`reply_runs.py` judges calls without a number, at servers that it draws from the barriers, rounds, brokers and callbacks of
`reply_parts.txt`. `python -m tests.groups.judge.reply_runs 0 1000` counts wrong replies and warnings.
"""

from __future__ import annotations

from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

from bloompy.engine.input_checks import staged_rows
from bloompy.engine.provenance.replay import store_contents
from bloompy.errors import NodeStopped, NoMajority, RequestFailed, UsageError, WireError
from bloompy.program import machine_of
from bloompy.sim import Faults, Simulation
from bloompy_paxos import replicated
from bloompy_paxos.replication import stopped_stores
from bloompy_paxos.replication.driver import ReplicaDriver
from bloompy_paxos.replication.leading import ticks
from bloompy_paxos.replication.log_port import LogPort
from bloompy_paxos.replication.replica import LogReplica
from bloompy_paxos.replication.state import checkpoints
from tests.groups.judge.one_node import OneNode, as_sets, differences
from tests.groups.judge.programs import ME, Client, converted, random_versions, with_one_input
from tests.pooled_simulations import POOL
from tests.random.compare import holders_of

CLIENTS = ("ann", "bob", "listener")
FAULTS = Faults(
    drop=0.05, duplicate=0.05, delay=0.2, corrupt=0.01, partitions=2, partition_s=(0.2, 1.5), crashes=3, down_s=(0.0, 1.5), power_loss=0.4,
    pauses=1, pause_s=(0.1, 1.0), skew_s=0.5, drift=0.05, clock_jumps=1, disk_errors=1, spare=CLIENTS,
)  # fmt: skip
MAX_TICKS = 700
"""A program that never rests is stopped after so many ticks."""


def after(owner, method, check):
    """Return a patch that calls `check` with the arguments of a method, after that method."""
    original = getattr(owner, method)

    def call(*arguments):
        result = original(*arguments)
        check(*arguments)
        return result

    return patch.object(owner, method, call)


class Run:
    """One group under faults.

    In a *slow* run, an entry has at most one follow-up tick, and the network is slow. So takeovers meet programs that are not at rest.
    """

    def __init__(self, versions, seed):
        self.random = random = Random(f"run {seed}")
        self.counts = Counter()
        self.is_slow = random.random() < 0.6
        options = {"keep": random.choice([0, 2, 1_000]), "piece_bytes": random.choice([400, 500_000]), "replicas": random.choice([3, 3, 3, 5])}
        self.versions = [replicated(version, **options) for version in versions]
        self.node = OneNode(self.versions[0])
        self.given = []  # (member, its incarnation, collection, operation, key, row)
        self.answered = Counter()  # the number of answered calls of each client
        self.lost = None  # the member that is gone for good
        self.is_ending = False
        self.deploy = None
        self.tasks = []  # the callers and the askers, all of which must come to an end
        self.left = set()  # (channel, row) for each message that a replica has sent
        latency_s = 0.02 if self.is_slow else 0.001
        allow = ("undeliverable", "refusing invariants")
        self.sim = Simulation(seed, faults=FAULTS, trace=False, dead_letters="allow", allow=allow, pool=POOL, latency_s=latency_s)

    def patches(self):
        yield patch.object(ticks, "MAX_UNSTORABLE_TICKS", MAX_TICKS)
        yield patch.object(ticks, "MAX_FOLLOW_UPS", 1 if self.is_slow else 100)
        yield patch.object(checkpoints, "SLICE_ROWS", self.random.choice([5, 2_000]))
        # Real slices take time, in which the log goes on.
        write_slice = LogPort.continue_checkpoint
        yield patch.object(LogPort, "continue_checkpoint", lambda *arguments: self.random.random() < 0.5 and write_slice(*arguments))
        for method in ("restore", "_propose", "_apply_news"):
            yield after(LogReplica, method, self.check_readers)
        yield after(LogReplica, "_install", lambda *arguments: self.counts.update(snapshots=1))
        yield after(ReplicaDriver, "publish", self.check_messages)

    def start(self):
        self.group = self.sim.add(self.versions[0], ME)
        self.members = self.group.members
        self.clients = [self.sim.add(Client, name) for name in CLIENTS]
        # The judge takes the place of the node that the simulation shows, so that it finds each mistake by itself.
        self.group._host.take_ticks = self.take_ticks

    def take_ticks(self, led_ticks):
        versions = self.group._host.versions
        for led in led_ticks:
            assert led.batch.step == self.node.machine.step + 1, f"tick {led.batch.step} is committed after tick {self.node.machine.step}"
            if led.deploy is not None:
                versions.append(led.deploy.version)
                self.counts["changes of version"] += 1
            if led.is_takeover and led.batch.step > 1:
                self.counts["takeovers"] += 1
                self.counts["takeovers of unfinished work"] += self.node.machine.pending()
            self.node.tick(led, (*versions[-1], self.versions[0])[0])

    # -- checks during the run

    def check_readers(self, replica, *arguments):
        program = replica._membership.program
        machine = machine_of(program)
        step = replica.state.progress.ticks.step
        assert step in self.node.states, f"{machine.member} has tick {step}, which is not committed"
        version, rows = self.node.states[step]
        expected = as_sets(converted(rows, type(program)))
        names = list(converted({}, type(program)))
        if version is type(program) and step:
            # A follower has the views that follow from tables. A leader that has committed a tick has all rows of that tick.
            has_led = replica.leader is not None and replica.state.progress.last_term == replica._term
            with suppress(UsageError):  # A view of the clock may fail without the input that the leader's tick had.
                machine.read("probe.total")
                names += [name for name in machine.program.by_name if has_led or name in machine.evaluator.standing_views]
                expected |= {name: rows[name] for name in names if name in rows}
        holders = holders_of(machine)
        shown = as_sets({name: map(tuple, shown) for name in names if (shown := machine.rows(holders[name]))})
        assert shown == expected, f"after tick {step}, {machine.member} shows other rows than one node: {differences(shown, expected)}"
        assert all(machine.count(holders[name]) == len(shown.get(name, ())) for name in names)
        if replica.leader is None and replica.state.tables.lifetimes is not None:
            expiries = machine.timetable.dues().get("probe.hold", {})
            assert expiries == self.node.expiries[step], f"after tick {step}, {machine.member} would let rows expire at {expiries}"
        self.counts["reads beside uncommitted ticks"] += machine.step > step

    def check_messages(self, driver, results):
        replies = [(channel, rows.values()) for (_, channel), rows in results.outcomes.replies.items()]
        messages = {(channel, row) for channel, rows in (*results.messages, *replies) for row in rows}
        assert messages <= self.node.sent, f"{driver.machine.member} sends what no committed tick has sent: {messages - self.node.sent}"
        self.left |= messages

    async def keep_calling(self, client):
        """Send the same request again and again. Each reply must count one call more."""
        while not self.is_ending:
            delay = self.random.choice([0, 0, 0, 0, 1, -1])
            try:
                reply = await client.call("probe.request", (ME, client.address, delay), reply="probe.reply", timeout_s=300)
            except RequestFailed as error:
                assert "dead letter" in str(error), error  # noqa: PT017 - the random rules can make any request fail
            else:
                self.answered[client.address] += 1
                assert reply.times == self.answered[client.address], f"call {self.answered[client.address]} of {client.address} got {reply}"
                self.counts["calls"] += 1
                self.tasks.append(self.sim.spawn(self.ask, client.address))
            await self.sim.sleep(self.random.choice([0.0, 0.3, 1.0]))

    async def ask(self, client):
        answered = self.answered[client]
        member = self.random.choice(self.members)
        with suppress(NodeStopped, NoMajority):
            rows = await member._ask("probe.calls", {"client": client})
            assert sum(row.times for row in rows) >= answered, f"{member.address} answers {rows} after call {answered} of {client}"
            self.counts["questions"] += 1

    # -- what happens

    @property
    def is_restless(self):
        return self.node.machine.step > MAX_TICKS

    def advance(self, seconds):
        end = self.sim.now + seconds
        self.sim.agenda.at(end, lambda: None)
        self.sim.run_until(lambda: self.sim.now >= end or self.is_restless)

    def give(self, member, operation, name, rows):
        """Insert or delete rows at a member. The rows of a channel may arrive as a message instead."""
        front = member._running_host().front
        declared = front.machine.program.by_name[name]
        staged = staged_rows(declared, operation, rows, ME)
        if declared.kind == "channel" and self.random.random() < 0.5:
            front.take_in([(name, [row for _, row in staged])], "client")
        else:
            front.machine.stage(name, operation, rows)
        self.given += [(member, member.incarnation, name, operation, key, row) for key, row in staged]

    def hit(self):
        """Crash a member, cut the leader off in the middle of its work, or take a member away for good."""
        random = self.random
        victim = random.choice([random.choice(self.members), *(member for member in self.members * 2 if member.leads)])
        fault = random.choice(["crash", "crash", "cut", "cut", "wipe", "rot", "for ever"])
        if not victim.up or victim is self.lost:
            return
        if fault == "crash":
            victim.crash(down_s=random.choice([0.0, 1.0, 2.0]))
        elif fault == "cut":
            for link in [self.sim.link(victim.address, other.address) for other in self.members if other is not victim]:
                link.drop = 1.0
                self.sim.agenda.at(self.sim.now + 1.2, lambda link=link: setattr(link, "drop", 0.0))
        elif self.lost is None and all(map(self.remembers, self.members)):
            self.lost = victim
            self.counts[fault] += 1
            victim.crash(down_s=None if fault == "for ever" else random.choice([0.0, 0.5]))
            if fault == "wipe":
                victim.disk.wipe()
            elif fault == "rot":
                victim.disk.rot(random.randrange(10**6))

    def state_on_disk(self, member, program, only_applied=False):
        """Return the state that `restore --unsealed` finds on a member's disk, or only the part that a restart would find."""
        rows = member._host.on_disk()
        if only_applied:
            applied = max((slot for slot, _ in rows["replica_log.applied"]), default=0)
            rows |= {"replica_log.vote": [], "replica_log.decided": [row for row in rows["replica_log.decided"] if row[0] <= applied]}
        return stopped_stores._last_state(program, Path(member.address), rows, None, {})

    def remembers(self, member):
        """Return whether a replica knows the stores of all members for good. Otherwise it could not tell that one has lost its own."""
        return len(self.state_on_disk(member, self.versions[-1], only_applied=True).progress.sessions) == len(self.members)

    def play(self, steps):
        random = self.random
        # The second version may be taken back. The third has other tables, so there is no way back from it.
        coming = [self.versions[index] for index in random.choice([(1, 2), (1, 2), (2,), (1, 0, 2), (1,)])]
        self.tasks += [self.sim.spawn(self.keep_calling, client) for client in self.clients[:2]]
        for number, operations in enumerate(steps):
            member = random.choice(self.members)
            for operation, name, rows in (*operations, ("insert", "probe.kick", ((number,),))):
                with suppress(NodeStopped):
                    self.give(member, operation, name, rows)
            self.advance(random.choice([0.0, 0.002, 0.05, 0.1, 0.15]))
            if random.random() < 0.3:
                self.hit()
            if coming and random.random() < 0.35 and (self.deploy is None or self.deploy.done()):
                self.deploy = self.group.deploy(coming.pop(0), every_s=random.choice([0.05, 0.3, 0.8]))
            self.advance(random.choice([0.0, 0.05, 0.3, 0.6, 1.0]))
        self.is_ending = True
        self.sim.run_until(lambda: self.is_restless or self.deploy is None or self.deploy.done())
        self.members = [member for member in self.members if member is not self.lost]
        self.sim.calm(restart=[member.address for member in self.members])
        self.advance(1.5)
        self.sim.run_until(lambda: self.is_restless or (all(task.done() for task in self.tasks) and self.is_at_rest()))

    def is_at_rest(self):
        """Return whether all replicas run, have no input left, and have all ticks."""
        replicas = [member._host.replica for member in self.members]
        if not all(member.up for member in self.members) or any(replica.is_busy for replica in replicas):
            return False
        is_finished = any(replica.leader is not None and not replica.leader.is_unfinished for replica in replicas)
        return is_finished and all(replica.state.progress.ticks.step == self.node.machine.step for replica in replicas)

    # -- checks at the end

    def check_end(self):
        node = self.node
        taken = Counter({item: count for item, count in node.taken.items() if item[0] != "probe.request"})
        surplus = taken - node.to_itself - Counter(given[2:] for given in self.given)
        assert not surplus, f"the ticks got more than was given: {surplus}"
        if self.is_restless:
            return
        certain = Counter(given[2:] for given in self.given if given[0].incarnation == given[1] and given[0] is not self.lost)
        lost = [item for item in certain + node.to_itself - taken if item[0] not in node.failed_collections]
        assert not lost, f"no tick got {lost}"
        assert dict(node.machine.read("probe.calls").values()) == +self.answered, "a call that has failed has taken effect"
        unsent = {("probe.notice", ("listener", no)) for no, left in node.machine.read("probe.trail") if left == 0} - self.left
        assert not unsent, f"no leader has sent the standing rows {unsent}"
        # A majority has voted for the last entry, and a restore from any of them has it.
        stored = as_sets({name: rows.values() for name, rows in store_contents(node.machine.program, node.machine.evaluator).items()})
        states = [self.state_on_disk(member, node.program) for member in self.members]
        states = [state for state in states if state.progress.ticks.step == node.machine.step]
        assert states, "no disk has the last entry"
        for state in states:
            restored = as_sets({name: state.tables.read(name).values() for name in converted({}, node.program)})
            assert restored == stored, f"a restore gives other rows than one node has: {differences(restored, stored)}"

    def check_fails_alone(self, error):
        """A tick that fails without any input ends a single node, too. Any other error is ours."""
        [host] = [member._host for member in self.group.members if member.ended_by is error] or [None]
        if isinstance(error, WireError) and host is not None and len(host._unproposed) >= ticks.MAX_UNSTORABLE_TICKS:
            return  # The program never rests, and always carries a value that no entry can hold. The manual names this limit.
        assert host is not None and hasattr(error, "batch"), repr(error)  # noqa: PT018 - either way, the error is ours
        self.take_ticks([led for led in host._unproposed if led.batch.step > self.node.machine.step])
        with pytest.raises(Exception) as caught:  # noqa: PT011 - a tick with several errors may raise any one of them
            self.node.run(error.batch, type(host.served), looks_ahead=True)
        assert not isinstance(caught.value, AssertionError), caught.value


def compare(seeds, with_classes=False, takes_one_input=False, program_seed=None):
    """Run the program of each seed, and check the run. Return counts of what the runs have covered.

    With `program_seed`, all runs have the program of that seed, and differ only in their timing and faults.
    """
    counts = Counter()
    for seed in seeds:
        text, versions, steps = random_versions(seed if program_seed is None else program_seed, with_classes)
        if versions is None:
            continue
        if takes_one_input:
            versions = [with_one_input(version) for version in versions]
        run = Run(versions, seed)
        try:
            with ExitStack() as stack:
                for patched in run.patches():
                    stack.enter_context(patched)
                try:
                    run.start()
                    run.play(steps)
                except AssertionError:
                    raise
                except Exception as error:  # Random rules may raise anything. The single node must then fail, too.
                    run.check_fails_alone(error)
                    counts["fail by themselves"] += 1
                else:
                    run.check_end()
                    counts.update(run.counts, programs=1, restless=run.is_restless)
        except (AssertionError, pytest.fail.Exception) as error:
            raise AssertionError(f"seed {seed}: {error}\n{text}") from error
        finally:
            for task in run.tasks:  # Only a run that has failed or never rests has any left.
                task.cancel()
            run.sim.close()
    return counts

"""Random programs under all faults: the replicas agree tick by tick, and one node with the same input does the same.

Each run checks three things:

- All replicas have the same tables and messages after each tick, also after restarts and snapshots.
- The ticks have the input that callers gave and that the program sent to itself. None of it comes twice. All of it comes, unless its member
  went down first.
- One plain node with the reference evaluator, and with timers and lifetimes of its own, does the same with that input.
"""

from __future__ import annotations

import warnings
from collections import Counter
from contextlib import nullcontext, suppress
from random import Random
from unittest.mock import patch

import pytest
from bloompy_paxos.replication.entries import InputQueue
from bloompy_paxos.replication.state_machine import StateMachine
from bloompy_paxos.replication.table_changes import TableChanges

from bloompy.engine.machine import staged_rows
from bloompy.engine.tick_types import Expiry, TickBatch
from bloompy.errors import NodeStopped, RuleError, StoreError
from bloompy.groups.program_version import ProgramVersion
from bloompy.program import machine_of
from bloompy.sim import Faults, Simulation
from bloompy.sim.evaluator_pool import EvaluatorPool
from bloompy_paxos import replicated
from tests.groups.keyed_programs import Generator
from tests.groups.replicated_programs import user_machine
from tests.random.campaign import case
from tests.random.compare import _class_or_error

ME = "n1"
FAULTS = Faults(
    drop=0.05, duplicate=0.05, delay=0.2, corrupt=0.01, partitions=2, partition_s=(0.2, 1.5), crashes=3, down_s=(0.0, 1.5), power_loss=0.4,
    pauses=1, pause_s=(0.1, 1.0), skew_s=0.5, drift=0.05, disk_errors=1,
)  # fmt: skip
MAX_TICKS = 500
"""A program that never rests is stopped after so many ticks."""
MAX_SLOW_TICKS = 200
"""The same limit for a slow run. There, pending changes wait for the next entry, and the network is slow.

So checkpoints and snapshots meet programs that have pending changes, and messages to themselves.
"""


def random_case(seed):
    """Return the text of a program, its class or None, and the operations of a caller in 14 steps."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", SyntaxWarning)
        if seed % 2:
            source, stream = case(seed, ("programs", "views", "growing", "named")[seed // 2 % 4])
            program = _class_or_error(source.text)
            steps = [given.operations for given in stream[:14]]
            # A row with NaN does not equal its own copy, so the test could not compare it. A simulation reports a violated invariant.
            is_fit = isinstance(program, type) and "nan" not in repr(steps) and "@invariant" not in source.text
            return source.text, program if is_fit else None, steps
        generator = Generator(Random(seed), with_tick_values=True)
        try:
            return generator.text, generator.program(), [generator.operations(ME) for _ in range(14)]
        except RuleError:
            return generator.text, None, []


def tables_in(machine):
    tables = {table.name: set(machine.evaluator.read(table.name).values()) for table in machine.program.collections if table.kind == "table"}
    tables["dead_letter"] = {letter[:3] for letter in tables["dead_letter"]}  # The text of an error may name any one of several faults.
    tables.pop("bootstrapped", None)
    return tables


def outcome(machine, batch, tick):
    return batch.now, batch.rand, {name: set(rows) for name, rows in tick.sent.items() if rows}, tables_in(machine)


def without_follow_ups():
    """Return a patch with which only an entry without any other tick runs a follow-up tick. Any program then stops as a restless one does."""
    take_input = StateMachine._take_input

    def take_and_stop(state, entry):
        step = state.machine.step
        with patch.object(state, "_follow_up", lambda max_ticks: None):
            take_input(state, entry)
        if state.machine.step == step:
            state._follow_up(1)

    return patch.object(StateMachine, "_take_input", take_and_stop)


class Run:
    """One group under faults. `outcomes` has what each tick did at the first replica that ran it, and the others must do the same."""

    def __init__(self, program, seed, pool):
        self.outcomes = {}
        self.batches = {}
        self.counts = Counter()
        self.given = []  # (member, its incarnation, collection, operation, key, row)
        self.leader = None
        self.is_slow = seed % 3 == 0
        self.sim = sim = Simulation(seed, faults=FAULTS, trace=False, dead_letters="allow", allow="undeliverable", pool=pool, latency_s=0.02 if self.is_slow else 0.001)
        group_class = replicated(program, keep=0 if self.is_slow else 2, piece_bytes=200)

        def make(**options):
            instance = group_class(**options)
            machine = machine_of(instance)
            run, resume = machine.run, machine.resume

            def run_and_compare(batch, commit=None):
                tick = run(batch, commit)
                self.batches.setdefault(batch.step, batch)
                result = outcome(machine, batch, tick)
                if self.outcomes.setdefault(batch.step, result) != result:
                    sim.fail(AssertionError(f"tick {batch.step} at {machine.member}: {result} != {self.outcomes[batch.step]}"), None)
                self.counts["ticks"] += 1
                return tick

            def count_and_resume(state):
                self.counts["snapshots" if machine.on_stage else "checkpoints"] += 1
                resume(state)
                self.counts["unfinished states"] += machine.pending()

            machine.run = run_and_compare
            machine.resume = count_and_resume
            return instance

        self.group = sim.add(make, ME, batch="message" if seed % 5 == 0 else "all")

    def advance(self, seconds):
        end = self.sim.now + seconds
        self.sim.run_until(lambda: self.sim.now >= end or self.is_restless)
        leader = self.group._host.leader or self.leader
        self.counts["failovers"] += self.leader not in (None, leader)
        self.leader = leader

    @property
    def is_restless(self):
        return len(self.outcomes) > (MAX_SLOW_TICKS if self.is_slow else MAX_TICKS)

    def is_at_rest(self):
        """Return whether all replicas run, have no input left, and have come equally far."""
        members = self.group.members
        if not all(member.up for member in members):
            return False
        replicas = [member._host.replica for member in members]
        has_work = any(replica.is_busy or replica.state.is_unfinished for replica in replicas)
        return not has_work and all(user_machine(member).step == len(self.outcomes) for member in members)

    def give(self, member, operation, name, rows, random):
        """Insert or delete rows at a member. The rows of a channel may arrive as a message instead."""
        front = member._running_host().front
        declared = front.machine.program.by_name[name]
        staged = staged_rows(declared, operation, rows, ME)
        if declared.kind == "channel" and random.random() < 0.5:
            front.take_in([(name, [row for _, row in staged])], "client")
        else:
            front.machine.stage(name, operation, rows)
        self.given += [(member, member.incarnation, name, operation, key, row) for key, row in staged]

    def play(self, steps, random):
        for operations in steps:
            member = random.choice(self.group.members)
            for operation, name, rows in operations:
                with suppress(NodeStopped):
                    self.give(member, operation, name, rows, random)
            self.advance(random.choice([0.0, 0.0, 0.05, 0.1]))
            victim = random.choice([member, *(other for other in self.group.members if other.leads)])
            if random.random() < 0.2 and victim.up:
                victim.crash(down_s=random.choice([0.0, 1.0, 2.0]))
            self.advance(random.choice([0.0, 0.05, 0.3, 0.6]))
        self.sim.calm(restart=[member.address for member in self.group.members])
        self.advance(3.0)
        self.sim.run_until(lambda: self.is_restless or self.is_at_rest())


def input_differs(program, run):
    """Compare the input of all ticks with what callers gave and the program sent to itself. Return the difference, or ""."""
    collections = program.program_ir.by_name
    taken = Counter()
    to_itself = Counter()
    failed = set()
    for step, batch in run.batches.items():
        for name, changes in batch.changes.items():
            for key, change in changes.items():
                operations = change.operations[isinstance(change, Expiry) :]
                if name == "dead_letter":
                    failed.update(letter[1] for _, letter in operations if letter)
                else:
                    taken.update((name, operation, key, row) for operation, row in operations)
        for name, rows in batch.events.items():
            if collections[name].kind not in ("periodic", "expired"):
                taken.update((name, "insert", None, row) for row in rows)
        for name, rows in run.outcomes[step][2].items():
            address = collections[name].schema.address
            to_itself.update((name, "insert", None, row) for row in rows if collections[name].kind == "loopback" or address is not None and row[address] == ME)
    if surplus := taken - to_itself - Counter(given[2:] for given in run.given):
        return f"the ticks got more than was given: {surplus}"
    certain = Counter(given[2:] for given in run.given if given[0].incarnation == given[1])
    lost = [item for item in certain + to_itself - taken if item[0] not in failed]
    return f"no tick got {lost}" if lost and not run.is_restless else ""


def one_node_differs(program, run):
    """Give the input of each tick to one plain node with the reference evaluator. Return its first difference, or ""."""
    machine = machine_of(program(ME, evaluator="naive"))
    has_dead_letters = any("dead_letter" in batch.changes for batch in run.batches.values())
    timed = {collection.name for collection in machine.program.collections if collection.kind in ("periodic", "expired")}
    for step, given in sorted(run.batches.items()):
        if has_dead_letters:  # The search for a bad row has split some ticks, so the node gets those as they were.
            batch = given
        else:  # The node fires its own timers, and lets its own rows expire.
            changes = {name: {key: change for key, change in keys.items() if not isinstance(change, Expiry)} for name, keys in given.changes.items()}
            machine.give(TickBatch(step, given.now, 0.0, changes, {name: rows for name, rows in given.events.items() if name not in timed}))
            batch = machine.take(given.now)
            batch.rand = given.rand
        if (result := outcome(machine, batch, machine.run(batch))) != run.outcomes[step]:
            return f"tick {step} on one node: {result} != {run.outcomes[step]}"
    return ""


# The version is a param of the log. With one version for all programs, the runs share the compiled rules of the log.
@patch.object(ProgramVersion, "summary", (0, 0, 0))
def compare(seeds):
    """Run the program of each seed as a group under faults, and check the run. Return counts of what the runs covered."""
    counts = Counter()
    pool = EvaluatorPool()
    for seed in seeds:
        text, program, steps = random_case(seed)
        if program is None:
            continue
        if seed % 20 == 0:
            pool = EvaluatorPool()  # The old one keeps all earlier programs alive.
        run = Run(program, seed, pool)
        try:
            with without_follow_ups() if run.is_slow else nullcontext():
                run.play(steps, Random(seed))
        except Exception as error:
            # A tick that fails without any input ends a single node, too. Any other error is ours.
            machine = machine_of(program(ME, evaluator="naive"))
            for _, batch in sorted(run.batches.items()):
                machine.run(batch)
            assert hasattr(error, "batch"), f"seed {seed}: {error!r}\n{text}"
            with pytest.raises(Exception):  # noqa: B017, PT011 - a tick with several errors may raise any one of them
                machine.run(error.batch)
            counts["fail by themselves"] += 1
        else:
            problem = input_differs(program, run) or one_node_differs(program, run)
            assert not problem, f"seed {seed}: {problem}\n{text}"
            assert not any(isinstance(member.ended_by, StoreError) and "forgotten" in str(member.ended_by) for member in run.group.members)
            times = [now for _, (now, *_) in sorted(run.outcomes.items())]
            assert times == sorted(times), f"seed {seed}: the time went back"
            for member in () if run.is_restless else run.group.members:
                assert tables_in(user_machine(member)) == run.outcomes[len(run.outcomes)][3], f"seed {seed}: {member} ends differently\n{text}"
            counts.update(run.counts, programs=1, restless=run.is_restless)
        run.sim.close()
    return counts


@pytest.mark.slow
@pytest.mark.campaign(size=18)
def test_random_programs(seeds):
    counts = compare(seeds)
    if seeds.are_fixed:
        assert counts["programs"] >= 12
        assert min(counts["snapshots"], counts["checkpoints"], counts["failovers"]) >= counts["programs"] / 4
        assert counts["restless"] <= counts["programs"] / 3


# --- planted bugs, which the comparison must find


def changing_result(owner, method, change):
    """Return a patch that passes the result of a method through `change`."""
    original = getattr(owner, method)
    return patch.object(owner, method, lambda *arguments: change(original(*arguments)))


def checkpoint_without(field):
    def forget(progress):
        getattr(progress, field).clear()
        return progress

    return changing_result(StateMachine, "save", forget)


def with_own_clock():
    apply = StateMachine.apply
    return patch.object(StateMachine, "apply", lambda state, slot, time, *rest: apply(state, slot, state.machine.clock(), *rest))


def with_late_timers():
    take_input = StateMachine._take_input

    def take_without_timers(state, entry):
        with patch.object(state.machine, "next_timer", lambda: None) if entry.parts else nullcontext():
            take_input(state, entry)

    return patch.object(StateMachine, "_take_input", take_without_timers)


# For each bug: a seed that shows it, and what plants it. If a change to the log gives that seed another run, the search goes on from there.
QUICK_BUGS = {
    "each replica uses its own clock": (1, with_own_clock),
    "an entry loses its first part": (1, lambda: changing_result(InputQueue, "take", lambda parts: parts[1:])),
}
SLOW_BUGS = {
    "a repeated entry is applied again": (3, lambda: changing_result(StateMachine, "_is_new", lambda is_new: True)),
    "each replica draws its own numbers": (1, lambda: patch.object(StateMachine, "_rand", lambda state, step: state.machine._random.random())),
    "input overtakes a due timer": (12, with_late_timers),
    "a checkpoint has no timers": (4, lambda: checkpoint_without("timers")),
    "a checkpoint has no lifetimes": (10, lambda: checkpoint_without("expiries")),
    "a checkpoint has no transient rows": (12, lambda: checkpoint_without("events")),
    "a checkpoint has no mailbox": (30, lambda: checkpoint_without("mailbox")),
    "a checkpoint deletes no rows": (13, lambda: changing_result(TableChanges, "unstored", lambda changes: ({}, changes[1]))),
}


@pytest.mark.parametrize("bug", [*QUICK_BUGS, *(pytest.param(bug, marks=pytest.mark.slow) for bug in SLOW_BUGS)])
def test_a_planted_bug_is_found(bug):
    first_seed, plant = (QUICK_BUGS | SLOW_BUGS)[bug]
    with plant(), pytest.raises(AssertionError, match=r"seed \d+: ") as caught:
        compare(range(first_seed, 300))
    print(str(caught.value)[:100])

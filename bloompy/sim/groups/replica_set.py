"""The replicas of one partition as tests and traces see them: as one node that never crashes.

That node has its own instance of the program. It repeats each tick as soon as the first replica knows that it is committed.
So its rows never go back when a leader dies, and the trace has each of the user's ticks once. Pictures, `why` and the page need no more.
When another version takes over, the node restarts with that version.

A replica runs several ticks in one event, where a single node would take an event for each. So `run_until` would miss a row that exists
for one tick. The node therefore asks the condition between two ticks. If it is true, the remaining ticks wait for the next event.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from attrs import evolve

from bloompy.base.notebook_cells import print_overview
from bloompy.engine.input_checks import StagedRow
from bloompy.engine.rows.tick_types import PlainRow, Tick, TickBatch
from bloompy.errors import NodeStopped, NotDeterministic
from bloompy.language.ir.nodes import Collection
from bloompy.program import Bloom, machine_of
from bloompy.runtime.groups.addresses import Layout
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.runtime.stores.storable_rows import check_stored_rows_ahead
from bloompy.runtime.transports.message_checks import check_messages_in_ticks
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.groups.member_faults import MemberFaults
from bloompy.sim.groups.member_hosts import Deploy, LeaderTick, ReplicaHost
from bloompy.sim.groups.spanning_invariants import SpanningWatchdog
from bloompy.sim.node import SimNode
from bloompy.sim.node_host import Make, SimHost, hold_interrupts_in_inserts
from bloompy.sim.tasks import Answer

type _StagedCall = tuple[Collection, str, Sequence[StagedRow]]


class ReplicaSetHost(SimHost):
    """The host of the node that stands for the replicas. It has neither a driver nor a disk, and no fault hits it.

    Args:
        sim, address, make: as for `SimHost`.
        group, layout: the address and the members of the group.
        first_member: the address of the partition's first replica.
        show_log: whether the trace also has each replica, with the ticks and messages of its log.

    Attributes:
        members: the hosts of the replicas.
        proposed: the ticks of each entry that no replica knows to be committed, by the name of the entry.
        versions: the `version` of each leader that has replaced another version, oldest first.
        setup_input: while the test's `setup` runs, the rows that it has inserted. Otherwise None.
    """

    def __init__(
        self, sim: VirtualCluster, address: str, make: Make, *, group: str, layout: Layout, first_member: str, show_log: bool
    ) -> None:
        super().__init__(sim, address, make, False, lambda: None)
        self.me = group
        self.layout = layout
        self.show_log = show_log
        self.members: list[ReplicaHost] = []
        self.setup_input: list[_StagedCall] | None = None
        self._undecided_setup: list[_StagedCall] = []
        self._setup_member: ReplicaHost | None = None  # the replica that has taken `_undecided_setup`
        self.proposed: dict[Hashable, list[LeaderTick]] = {}
        self.versions = [self.version]
        self.started_versions = [self.version]  # also those that have never led, in the order of their first start
        self._unrepeated: deque[LeaderTick] = deque()  # the committed ticks that this node has not run yet
        self._traced_step = 0
        self._is_held = False  # the condition of `run_until` was true between two ticks
        self._first_member = first_member
        self.up = True
        self._create_program()

    def _create_program(self) -> None:
        sim = self.sim
        self.incarnation += 1
        self.program = self._make(*self.version, me=self.me, seed=0, clock=lambda: sim.now)
        self.membership = membership = Membership(self.program, self.layout, self._first_member)
        collections = self.program.program_ir.by_name
        self.hidden = frozenset(filter(membership.owners.is_copied, collections)) if membership.partition else frozenset()
        self.machine = machine_of(self.program)
        if sim.pool is not None:
            sim.pool.serve(self.machine)
            check_messages_in_ticks(self.machine)  # A replica may get this evaluator from the pool later.
            check_stored_rows_ahead(self.machine)
        self.machine.evaluator.on_violation = lambda violation: None  # The replicas report it.
        self.machine.excuses.ignored = "all"  # It only repeats ticks that have committed.
        self.machine.intercept = self._pass_on
        self.machine.listeners.on_add = self._callback_added
        hold_interrupts_in_inserts(self.machine)
        self.machine.on_stage = lambda: None  # This tells the program that it must not tick by itself.

    @property
    def leader(self) -> ReplicaHost | None:
        """The running replica that leads. If two believe that they lead, it is the one that has come further."""
        leaders = [member for member in self.members if member.up and member.replica.leads]
        return max(leaders, key=lambda member: machine_of(member.served).step, default=None)

    @property
    def has_majority(self) -> bool:
        """Whether a majority of the replicas is running."""
        return 2 * sum(member.up for member in self.members) > len(self.members)

    @property
    def is_busy(self) -> bool:
        """Whether a replica has input that the log can still decide."""
        return self.has_majority and any(member.up and member.replica.is_busy for member in self.members)

    def contact(self) -> ReplicaHost:
        """Return the replica that takes the test's input: the leader, or else any that runs. Raise NodeStopped if none runs."""
        running = [member for member in (self.leader, *self.members) if member is not None and member.up]
        # During a deploy, the test's rows have the columns of the version that this node shows.
        member = max(running, key=lambda member: member.version == self.version, default=None)
        if member is None:
            hints = (member.spare_hint(self.address) for member in self.members)
            raise NodeStopped(f"all replicas of {self.address} are down", hint=next(filter(None, hints), "restart() them first"))
        return member

    def _pass_on(self, collection: Collection, operation: str, rows: Sequence[StagedRow]) -> bool:
        """Give the rows that the test inserts to a replica."""
        member = self.contact()
        if str(member.served.program_ir.schemas.get(collection.name)) != str(collection.schema):
            message = f"{self.address} is changing its version, and {member.address} has other columns for {collection.name}"
            raise NodeStopped(message, hint="insert the rows at one of its members, or wait until the deploy is done")
        intercept = machine_of(member.served).intercept
        assert intercept is not None
        intercept(collection, operation, rows)
        member.front.wake()
        if self.setup_input is not None:
            self.setup_input.append((collection, operation, rows))
        return True

    # -- the rows of `setup`. A single node gets them again after a crash, so the group must not lose them either.

    def end_setup(self) -> None:
        """Keep the rows that `setup` has inserted until the log has decided them."""
        self._undecided_setup = self.setup_input or []
        self._setup_member = self.contact()
        self.setup_input = None

    def member_ended(self, member: ReplicaHost) -> None:
        """Take note that a replica has gone down."""
        if member is self._setup_member:
            self._setup_member = None
            self.member_started()

    def member_started(self) -> None:
        """Insert the rows of `setup` again if they were lost, and a replica can take them."""
        if self._undecided_setup and self._setup_member is None and any(member.up for member in self.members):
            self._setup_member = self.contact()
            for call in self._undecided_setup:
                self._pass_on(*call)

    # -- ticks

    def take_ticks(self, ticks: Sequence[LeaderTick]) -> None:
        """Queue the next ticks of the partition."""
        for led in ticks:
            if led.batch.step == self.machine.step + len(self._unrepeated) + 1:
                self._unrepeated.append(led)
                if led.deploy is not None:
                    self.versions.append(led.deploy.version)

    def follow(self, member: ReplicaHost) -> None:
        """Repeat and report the queued ticks, because a replica is about to send."""
        if member is self._setup_member and not member.replica.is_busy:
            self._undecided_setup = []
        self._repeat_ticks(may_wait=self._is_held)

    def _repeat_ticks(self, may_wait: bool) -> None:
        """Run the queued ticks on this node's own instance, until the condition of `run_until` is true.

        `may_wait` says whether to ask the condition before the first of these ticks, too.
        """
        sim = self.sim
        self._is_held = False
        while self._unrepeated:
            if may_wait and sim.ends_wait is not None and sim.ends_wait() and not any(led.deploy for led in self._unrepeated):
                # The messages of these ticks leave now, so the trace cannot wait for them.
                for led in self._unrepeated:
                    self._trace_tick(led.batch, led.tick)
                self._is_held = True
                sim.agenda.at(sim.now, lambda: self._repeat_ticks(may_wait=False))
                return
            may_wait = True
            led = self._unrepeated.popleft()
            try:
                self._repeat(led)
            except KeyboardInterrupt:
                if self.machine.step < led.batch.step:  # The tick was rolled back, and all later ones build on it.
                    self._unrepeated.appendleft(led)
                raise

    def _repeat(self, led: LeaderTick) -> None:
        batch = led.batch
        if led.deploy is not None:
            self._restart_with(led.deploy)
            batch = evolve(batch, events={**batch.events, **{name: tuple(rows) for name, rows in led.deploy.carried.items()}})
        tick = self.machine.run(batch)
        batch = self.machine.with_refusal(batch)
        if not led.is_takeover:
            tables = tables_of(type(self.program))
            own_rows, leaders_rows = (result.changes_of(tables)[0] for result in (tick, led.tick))
            if names := [*_differing(tick.sent, led.tick.sent), *(name for name in _differing(own_rows, leaders_rows) if name in tables)]:
                message = f"{led.member} had other rows of {', '.join(names)} in tick {batch.step} than a second run of that tick has"
                hint = "look for a function of the rules that is not deterministic"
                self.sim.fail(NotDeterministic(message, hint=hint), self.sim.hosts[led.member])
        self._trace_tick(batch, tick)
        self.sim.replicas_ticked(self, batch, tick)

    def _restart_with(self, deploy: Deploy) -> None:
        """Go on with another version, as a single node does after a restart."""
        sim = self.sim
        old = self.machine
        self._keep_earlier_lives()
        for watchdog in self.watchdogs:
            watchdog.restored(self.address, {})
        sim.notes.node("stop", self, "another version takes over")
        self.let_go("has another version")
        self._mark_stale(old)
        self.version = deploy.version
        self._create_program()
        self.lives[self.incarnation] = self.program, deploy.tables
        self.machine.listeners.share(old.listeners)
        self.machine.restore(deploy.tables)
        self.machine.step = old.step
        self.safe_step = self.stored_step = 0
        sim.started(self)
        SpanningWatchdog.watch([sim.nodes[address] for address in sim.traced_addresses(self.me)])
        sim.restored(self, deploy.tables)

    def _trace_tick(self, batch: TickBatch, tick: Tick) -> None:
        """Add a tick to the trace, unless it is there already. The trace counts the ticks of each version from 1."""
        if batch.step > self._traced_step:
            self._traced_step = batch.step
            self.tick_count += 1
            self.safe_step = self.stored_step = self.safe_step + 1
            self.sim.notes.node("tick", self, batch=batch, tick=tick)


def _differing(first: Mapping[str, list[PlainRow]], second: Mapping[str, list[PlainRow]]) -> list[str]:
    """Return the collections whose rows differ. A row with NaN does not equal its own copy, so we also compare their texts."""
    rows = {name: (set(first.get(name, ())), set(second.get(name, ()))) for name in {**first, **second}}
    return [name for name, (left, right) in rows.items() if set(map(repr, left - right)) != set(map(repr, right - left))]


class SimReplica(SimNode):
    """One replica in a simulation. Its attributes are the collections of the user's program, as this replica has them.

    It has the fault methods of `SimNode`. Its `program` is the instance that runs the log.
    """

    _host: ReplicaHost

    def __repr__(self) -> str:
        state = "down"
        if self.up:
            state = "leads" if self.leads else "up"
        return f"<SimReplica {type(self._host.served).__name__} {self.address}, {state}, start {self.incarnation}>"

    _repr_pretty_ = print_overview

    def _program_attributes(self) -> Mapping[str, Any]:
        return vars(self._host.served)

    def __getattr__(self, name: str) -> Any:
        host = self.__dict__.get("_host")
        if name.startswith("_") or host is None or name not in vars(host.served):
            return super().__getattr__(name)
        self._running_host()
        return getattr(host.served, name)

    def _program_with(self, name: str) -> Bloom | None:
        served: Bloom | None = getattr(self.__dict__.get("_host"), "served", None)
        return served if served is not None and name in vars(served) else super()._program_with(name)

    def __dir__(self) -> list[str]:
        served = [name for name in vars(self._host.served) if not name.startswith("_")] if self.up else []
        return sorted({*super().__dir__(), *served})

    @property
    def leads(self) -> bool:
        """Whether this replica runs, and believes that it is the leader."""
        return self.up and self._host.replica.leads


class SimReplicas(MemberFaults):
    """The replicas of one partition. `Simulation.add` returns this for a replicated class. Use it as you use a single node.

    Rows that you insert go to the leader. `crash`, `pause` and the other faults hit all replicas; use `leader` or `members` for one.

    Attributes:
        members: the replicas.
    """

    _host: ReplicaSetHost
    members: list[SimReplica]

    def __init__(self, host: ReplicaSetHost) -> None:
        self.__dict__["_host"] = host
        self.__dict__["members"] = []  # The program may have a param of this name.

    def __repr__(self) -> str:
        running = sum(member.up for member in self.members)
        return f"<SimReplicas {type(self.program).__name__} {self.address}, {running} of {len(self.members)} up>"

    _repr_pretty_ = print_overview

    @property
    def up(self) -> bool:
        """Whether a majority of the replicas is running."""
        return self._host.has_majority

    @property
    def leader(self) -> SimReplica:
        """The replica that leads. If there is none, the simulation first runs until there is one."""
        host = self._host
        if host.leader is None:
            host.sim.run_until(lambda: host.leader is not None)  # type: ignore[attr-defined]
        return next(member for member in self.members if member._host is host.leader)

    def call(self, request: str, row: Any, *, reply: str, timeout_s: float = 10.0, share_reply: bool | None = None) -> Answer:
        """Do `SimNode.call` at the leader, or at any replica while there is no leader."""
        replica = self._host.sim.members[self._host.contact().address]
        return replica.call(request, row, reply=reply, timeout_s=timeout_s, share_reply=share_reply)

    def _ask(self, view: str, columns: Mapping[str, Any]) -> Answer:
        return self._host.sim.members[self._host.contact().address]._ask(view, columns)

"""`MemberStart`: the steps in which a `Node` starts the member of a group, where they differ from those for a single node."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from bloompy.base.limits import Limits
from bloompy.errors import GroupMismatch, StoreError
from bloompy.language.ir.nodes import Program
from bloompy.program import Bloom, machine_of
from bloompy.runtime.counters import Counters
from bloompy.runtime.driver import Driver
from bloompy.runtime.groups.addresses import layout_of
from bloompy.runtime.groups.membership import Membership, partition_of_member
from bloompy.runtime.groups.partition_checks import check_invariants_are_local, check_stored_rows
from bloompy.runtime.groups.program_version import rules_checksum
from bloompy.runtime.groups.routing_channels import Route
from bloompy.runtime.groups.shape import shape_of, single_node_class
from bloompy.runtime.groups.store_witness import StoreWitness, check_own_store, neighbours_of
from bloompy.runtime.interfaces import Clock, Codec, Store, Transport
from bloompy.runtime.member_gate import check_same_group, reference_members
from bloompy.runtime.observing.health import Health
from bloompy.runtime.observing.server_info import ServerInfo
from bloompy.runtime.param_comparison import ParamComparison, compared_names
from bloompy.runtime.recording.recorder import Recorder
from bloompy.runtime.replica_protocol import Replica
from bloompy.schema import PlainRow

if TYPE_CHECKING:
    from bloompy.runtime.node import Node


class MemberStart:
    """Starts one member. Fill `routes`, and then call `join`, `restore`, `check_peers`, `create_driver` and `describe`.

    If the program's `me` is not the address of a group, the node is a group of its own.

    Args:
        program: an instance of a replicated or partitioned class.
        address: the node's own address, if it is known before the node listens.
        joins, adopt: as for `Node`.

    Attributes:
        address: the argument of that name, or "".
        membership: the member's place in its group. `join` sets it.
        replica: the member's replica, or None if the program is not replicated. `join` sets it.
        witness: that of a partition with a store, but without replicas. `open_member_store` sets it.
        peers: the members to ask before the start.
        routes: their answers. A member that has not answered may still differ: the log and the `MemberGate` notice that later.

    Raises:
        GroupMismatch: the group's address does not fit the program, or does not list `address`.
        NotPartitionable: an invariant needs the rows of several partitions.
    """

    def __init__(self, program: Bloom, address: str | None, joins: int | None, adopt: bool) -> None:
        check_invariants_are_local(type(program))
        self._program = program
        self._joins = joins
        self._adopt = adopt
        self.replica: Replica | None = None
        self.address = address or ""
        self.witness: StoreWitness | None = None
        self.peers: list[str] = []
        self.routes: dict[str, Route] = {}
        layout = layout_of(program.me) or (None if joins is None else ((program.me,),))
        if layout is not None and address is not None:
            partition = partition_of_member(type(program), program.me, layout, address, joins)
            self.peers = [member for member in (*layout[partition], *reference_members(layout, partition)) if member != address]
            if (shape := shape_of(program)) is not None and shape.create_replica is None:
                self.peers += [member for member in neighbours_of(layout, partition) if member not in self.peers]

    def compare_params(self, node: Node[Any], deploy: bool) -> None:
        """Keep the member's node from serving with other params than the rest of its group."""
        cls = type(self._program)
        layout = layout_of(self._program.me) or ()
        members = {member for partition in layout for member in partition} - {self.address}
        if members and (names := compared_names(single_node_class(cls), only_private=False)):
            rules = rules_checksum(cls)
            ParamComparison(node, names, members, lambda address, _: address in node.about.members(), deploy=deploy, rules=rules)

    def join(self, address: str, limits: Limits) -> None:
        """Make the program the member that listens at this address."""
        program = self._program
        layout = layout_of(program.me) or ((program.me,),)
        is_alone = layout == ((program.me,),) and self._joins is None
        self.membership = Membership(program, layout, program.me if is_alone else address, self._joins)
        if (create_replica := self.membership.shape.create_replica) is not None:
            self.replica = create_replica(self.membership, limits, self._adopt)

    @property
    def channels(self) -> Program:
        """A program with all channels of the member, which for a replica include those of its log."""
        return self._program.program_ir if self.replica is None else self.replica.channels

    def restore(self, rows: dict[str, list[PlainRow]]) -> None:
        """Load the rows of the member's store."""
        (self.replica or machine_of(self._program)).restore(rows)
        machine = machine_of(self._program)
        check_stored_rows(self.membership, lambda table: rows.get(table, ()) if self.replica is None else machine.read(table).values())

    def rehearse_takeover(self) -> None:
        """Raise the error that a replica's first tick as the leader would raise."""
        if self.replica is not None:
            partition = self.membership.partition
            leaders = [route for route in self.routes.values() if route.partition == partition and route.leader == route.member]
            self.replica.rehearse([route.version for route in leaders])

    def check_peers(self, has_store: bool) -> None:
        """Raise an error if `routes` shows that the members are of another group, or that this member has lost its store."""
        for route in self.routes.values():
            check_same_group(self.membership, route)
            if self._needs_witnesses and not self._adopt:
                check_own_store(self.membership, None if self.witness is None else self.witness.own_name, route)
        if self.replica is not None and not has_store:
            self._check_empty_store()

    @property
    def _needs_witnesses(self) -> bool:
        """Whether only other partitions can tell that this member has lost durable rows."""
        return self.replica is None and any(collection.durable for collection in self._program.program_ir.collections)

    def _check_empty_store(self) -> None:
        """Decide whether one of the first members may found its group with an empty store, or must join it.

        A replica that joins needs no such check, because it does not vote until the group has added it.
        """
        membership = self.membership
        member = membership.member
        if member not in membership.layout[membership.partition]:
            return
        routes = [route for route in self.routes.values() if route.partition == membership.partition]
        if self._joins is not None:
            # Most likely somebody has given --joins to the members of a new group, which would then wait for each other for ever.
            if len(membership.layout[membership.partition]) > 1 and not routes and not self._adopt:
                message = f"{member} is one of the first members of {membership.address}, and cannot join while none of the others answers"
                hint = "a new group needs no --joins; otherwise start the others first, or add --adopt if the group no longer has them"
                raise GroupMismatch(message, hint=hint)
            return
        best_informed = max(routes, key=lambda route: (route.leader == route.member, route.step or 0), default=None)
        if best_informed is not None and member not in best_informed.members:
            membership.is_founder = False  # The group has removed this address, so it waits until an operator adds it again.
        elif any(member in route.started for route in routes):
            message = f"the replica {member} has had a store before, and would have forgotten its votes with this empty one"
            hint = (
                f"give it its own store; if that is lost, run `bloompy group remove {member} --group {membership.address}`, "
                f"start it again, and run `bloompy group add {member} --group {membership.address}`"
            )
            raise StoreError(message, hint=hint)

    def create_driver(
        self,
        codec: Codec,
        clock: Clock,
        transport: Transport,
        store: Store | None,
        limits: Limits,
        counters: Counters,
        on_failure: Callable[[BaseException], None],
        recorder: Recorder | None,
    ) -> Driver:
        """Return the driver of the program. The arguments are those of `Driver`."""
        machine = machine_of(self._program)
        replica = self.replica
        if replica is None:
            driver = Driver(machine, codec, clock, transport, store, limits, counters, on_failure, recorder, self.membership)
            assert driver.gate is not None
            machine.intercept = driver.gate.check_staged
            if self.witness is not None:
                driver.gate.compare_stores(self.witness)
        else:
            # Otherwise a follower would compile a leader's rules while clients wait for it.
            replica.log_machine.compile_ahead()
            machine.compile_ahead()
            log_codec = replica.log_codec(codec)
            log_counters = Counters(shown=counters.shown)
            log_driver = Driver(replica.log_machine, log_codec, clock, transport, store, replica.log_limits, log_counters, on_failure)
            driver = replica.driver_class(machine, codec, clock, transport, None, limits, counters, on_failure, recorder, self.membership)
            replica.connect(driver, log_driver, transport)
        machine.stage_again()
        return driver

    def describe(self, about: ServerInfo, counters: Counters, driver: Driver) -> None:
        """Let observers see the group: who leads, which other members there are, and whether the partition has a leader."""
        gate = driver.gate
        assert gate is not None
        layout = self.membership.layout
        others = [member for index, members in enumerate(layout) if index != self.membership.partition for member in members]
        about.group_layout = layout
        about.members = lambda: [*gate.members, *others]
        if (replica := self.replica) is not None:
            about.leader = lambda: gate.leader
            about.replicas = lambda: gate.members
            about.lengthened_timeouts.watch(replica.log_machine)
            counters.pace.leads = lambda: replica.leads
            about.checks.append(lambda: Health(bool(gate.leader), "" if gate.leader else "its partition has no leader"))
            about.checks.append(lambda: Health(not replica.is_sealed, "its group is sealed" if replica.is_sealed else ""))

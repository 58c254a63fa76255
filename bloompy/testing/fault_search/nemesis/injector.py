"""Begins a planned fault when it is due.

The injector chooses the nodes or frames (packets of messages) to hit, and creates the `InjectedFault` that carries out the fault.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from attrs import define, evolve, frozen

from bloompy.engine.rows.tick_types import Tick
from bloompy.runtime.recording.trace_events import Partition
from bloompy.sim.clock import just_after
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.node_host import SimHost
from bloompy.sim.schedule import SLOWDOWNS, DecisionLog
from bloompy.testing.fault_search.nemesis.fault_plan import FaultPlan, PlannedFault
from bloompy.testing.fault_search.nemesis.frame_delivery_faults import Cutoff, FrameFault, FrameFaults
from bloompy.testing.fault_search.nemesis.outages import InjectedCrash, InjectedDiskError, InjectedFault, InjectedPartition, InjectedPause
from bloompy.testing.fault_search.nemesis.targets import FrameSelector, TargetChooser
from bloompy.testing.fault_search.nemesis.tick_signatures import TickSignature


@define
class InjectionPoint:
    """The tick at which a fault begins. The node has computed this tick, but has not fsynced or sent anything yet.

    Attributes:
        actor: the node that ticks.
        tick: the result of the tick.
        signature: the features of the tick, such as the rules that fired.
    """

    actor: SimHost
    tick: Tick
    signature: TickSignature


@frozen
class FaultHit:
    """A fault that has begun, and the address of its victim. For a frame fault, the victim is a receiver of the tick's frames."""

    victim: str
    injected: InjectedFault


@frozen(kw_only=True)
class FaultInjector:
    """Turns the planned faults of one run into real crashes, pauses, slowdowns, disk errors, partitions, jumps and frame faults.

    Attributes:
        sim: the simulation.
        decisions: the decision log of the run, which records each fault.
        plan: the fault plan of the run.
        targets: chooses the nodes and links.
        frame_faults: applies the frame faults.
        random: the source of random numbers.
        happened: a callback that gets the kind of each crash, pause, slowdown, partition, disk error and jump when it happens.
    """

    sim: SimulationCore
    decisions: DecisionLog
    plan: FaultPlan
    targets: TargetChooser
    frame_faults: FrameFaults
    random: Random
    happened: Callable[[str], object]

    def begin(
        self, planned: PlannedFault, number: int, length_s: float, point: InjectionPoint, previous_victim: str | None
    ) -> FaultHit | None:
        """Begin a fault. Return None if there is no node or frame that the fault can hit now.

        Args:
            planned: the fault.
            number: a number that no other fault of the run has. It identifies a pause or a partition in the schedule.
            length_s: how long the fault lasts at most.
            point: the tick at which the fault begins.
            previous_victim: the victim of the fault that this fault follows, or None if there is no such fault.
        """
        if planned.scale == "frame":
            return self._begin_frame_fault(planned, length_s, point)
        if planned.start in ("broadcast", "relay"):
            return self._crash_while_sending(point, length_s, least_frames=int(planned.start == "broadcast"))
        candidates = [host.address for host in self.sim.hosts.values() if self._can_hit(host, planned.kind)]
        if planned.victim is not None:
            candidates = [address for address in candidates if address == planned.victim]
        lagging_link = self.targets.choose_lagging_link() if planned.split == "multicast" else None
        if not candidates or (planned.split == "multicast" and lagging_link is None):
            return None
        actor = point.actor
        role = planned.role
        # Two faults in the same tick should hit different nodes.
        if planned.start == "together" and previous_victim == actor.address and role in ("actor", "previous"):
            role = "other"
        victim = self.targets.choose_victim(role, candidates, actor, point.tick, previous_victim)
        if planned.kind not in ("partition", "cutoff"):
            return FaultHit(victim, self._begin_node_fault(self.sim.hosts[victim], planned.kind, number, length_s, point))
        if lagging_link is not None:
            sender, victim = lagging_link
            sides = [sender], [victim]
        elif planned.split == "deafen":
            sides = [address for address in self.sim.hosts if address != victim], [victim]
        elif planned.split in ("isolate", "pair"):
            side = self.targets.choose_minority_pair(victim, previous_victim) if planned.split == "pair" else [victim]
            sides = side, [address for address in self.sim.hosts if address not in side]
        else:
            sides = self.targets.choose_sides(victim, actor, point.tick)
        start_s = self._draw_partition_start_s(point)
        direction_draw = self.random.random()
        one_way = direction_draw < self.sim.faults.one_way
        partition = Partition(start_s, round(start_s + length_s, 6), frozenset(sides[0]), frozenset(sides[1]), one_way)
        if planned.kind == "cutoff":
            cutoff = Cutoff(evolve(partition, one_way=False) if planned.split in ("isolate", "pair") else partition)
            self.frame_faults.cutoffs.append(cutoff)
            return FaultHit(victim, cutoff)
        self.happened("partition")
        # Faults that follow this one count on its whole length, for example to hit the next leader, so it then heals evenly.
        # The healing has a generator of its own, so that it does not change which other faults a seed draws.
        parts = [partition] if planned.followers else self._parts_of(partition, Random(int(direction_draw * 2**53)))
        return FaultHit(victim, InjectedPartition(self.sim.network, number, parts))

    def crash_soon(self, victim: SimHost, down_s: float) -> InjectedFault | None:
        """Crash a node before it sends again, or in its next tick. Return None if no crash can hit it now."""
        if not self._can_hit(victim, "crash"):
            return None
        crash = InjectedCrash(victim, self.decisions, self.random, down_s, None, lambda: self.happened("crash"))
        crash.hurry()
        return crash

    def _crash_while_sending(self, point: InjectionPoint, down_s: float, least_frames: int) -> FaultHit | None:
        """Crash the actor when at least so many frames of its tick have left, but not all. Return None if no crash can hit it now."""
        victim = point.actor
        if not self._can_hit(victim, "crash"):
            return None
        crash = InjectedCrash(victim, self.decisions, self.random, down_s, None, lambda: self.happened("crash"))
        crash.after_frames(self.targets.choose(range(least_frames, len(self.targets.receivers(victim, point.tick)))))
        return FaultHit(victim.address, crash)

    def _can_hit(self, host: SimHost, kind: str) -> bool:
        """Return whether a crash, pause, slowdown, disk error, partition, cutoff or jump of the clock can hit a node now."""
        sim = self.sim
        if kind in ("partition", "cutoff"):
            return host.up and len(sim.hosts) > 1
        is_spared = sim.is_spared(host.address, sim.faults.spare) or host.stand_in
        if kind == "jump":
            # A clock can also be set while its node is down or paused.
            return not is_spared and not sim.mishaps.clocks.is_about_to_jump(host.address)
        if kind in SLOWDOWNS:
            return not is_spared and host.up and sim.mishaps.slowdowns.can_hit(kind, host)
        # A node is "armed" if a crash has already been ordered for it, but has not happened yet.
        is_out = not host.up or sim.mishaps.is_armed(host.address) or host.paused_until(just_after(sim.now)) is not None
        return not is_spared and not is_out and (kind != "disk" or host.disk is not None)

    def _begin_node_fault(self, victim: SimHost, kind: str, number: int, length_s: float, point: InjectionPoint) -> InjectedFault:
        """Begin a crash, a pause, a slowdown, a disk error or a jump of the clock."""
        if kind == "crash":
            frame_count = len(self.targets.receivers(victim, point.tick)) if victim is point.actor else None
            # The node crashes later, at one of its crash points. So the crash itself calls `happened`.
            return InjectedCrash(victim, self.decisions, self.random, length_s, frame_count, lambda: self.happened(kind))
        self.happened(kind)
        if kind == "pause":
            return InjectedPause(victim, self.decisions, number, length_s)
        if kind == "jump":
            time_s = just_after(self.sim.now)
            self.sim.mishaps.clocks.begin_jump(victim.address, time_s, self.random)
            return InjectedFault(time_s, 0.0)
        if kind in SLOWDOWNS:
            # Only `calm` ends a slowdown early, and a replay calls that at the same time.
            self.sim.mishaps.slowdowns.begin(kind, victim, length_s, self.random)
            return InjectedFault(just_after(self.sim.now), length_s)
        return InjectedDiskError(victim, self.decisions, self.random, length_s)

    def _draw_partition_start_s(self, point: InjectionPoint) -> float:
        """Return when a partition begins: now or in a moment."""
        sim = self.sim
        actor = point.actor
        start_s = sim.now
        receivers = self.targets.receivers(actor, point.tick)
        # Half of the partitions begin only after the frames of this tick have arrived.
        if receivers and self.random.random() < 0.5:
            arrival_s = sim.now + max(sim.network.latency_s(actor.address, receiver) for receiver in receivers)
            if sim.faults.until_s is None or arrival_s < sim.faults.until_s:
                start_s = arrival_s
        return just_after(start_s)

    def _parts_of(self, partition: Partition, random: Random) -> list[Partition]:
        """Decide whether a partition heals one direction at a time, and return its parts for `InjectedPartition`.

        After an outage, each TCP connection waits for its own retransmission, whose interval has doubled all along. So the slower direction
        can stay cut for up to twice as long as the faster one. A test that rules out one-way partitions gets none of these either.
        """
        faults = self.sim.faults
        if partition.one_way or random.random() >= faults.one_way:
            return [partition]
        assert partition.end is not None
        length_s = partition.end - partition.start
        shortest_s = max(faults.partition_s[0], length_s / 2)
        first_heals_s = round(partition.start + shortest_s + random.random() * (length_s - shortest_s), 6)
        if not partition.start < first_heals_s < partition.end:
            return [partition]
        senders, receivers = (partition.group, partition.other) if random.random() < 0.5 else (partition.other, partition.group)
        return [evolve(partition, end=first_heals_s), Partition(partition.start, partition.end, senders, receivers, True)]

    def _begin_frame_fault(self, planned: PlannedFault, length_s: float, point: InjectionPoint) -> FaultHit | None:
        """Begin a drop, delay, duplicate, blackout or stall. Return None if the tick sends nothing to another node."""
        actor = point.actor
        plan = self.plan
        now = self.sim.now
        receivers = self.targets.receivers(actor, point.tick)
        if not receivers:
            return None
        receiver = self.targets.choose(receivers)
        if planned.kind in ("blackout", "stall"):
            # These faults drop or delay all frames of a link or a channel for a while.
            kind = "drop" if planned.kind == "blackout" else "delay"
            assert plan.weights is not None
            selector = self.targets.choose_stream(actor, receiver, plan.weights.rarest_channel(point.signature))
            # Limit the number of frames that this fault hits. The limit is the most that random faults would hit in a whole run: they use
            # up to three times the test's rate.
            selector.remaining_hits = max(2, int(3 * getattr(self.sim.faults, kind) * plan.frames))
        else:
            # These faults hit only frames that this tick sends: either the frames for one receiver, or all of them.
            kind = planned.kind
            destination = receiver if self.random.random() < 0.6 else None
            selector = FrameSelector(source=actor.address, destination=destination, sent_s=now)
        shortest_delay_s, _ = self.sim.faults.delay_s
        fault = FrameFault(kind, selector, now, 0.0 if planned.kind == "drop" else length_s, shortest_delay_s)
        self.frame_faults.active.append(fault)
        return FaultHit(receiver, fault)

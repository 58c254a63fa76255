"""`MemberFaults`, the base of the objects that stand for several members. A fault that a test causes there hits all of them."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from bloompy.base.interrupts import uninterrupted
from bloompy.errors import GroupMismatch, NodeStopped, UsageError
from bloompy.runtime.groups.shape import shape_of
from bloompy.sim.groups.member_hosts import ReplicaHost
from bloompy.sim.node import SimNode, _MethodUnlessCollection
from bloompy.sim.node_host import Make
from bloompy.sim.tasks import Answer


class MemberFaults(SimNode):
    """The fault methods of `SimNode`, for all members at once.

    Attributes:
        members: the members.
    """

    members: Sequence[SimNode]

    def __getattribute__(self, name: str) -> Any:
        """Let a collection or param of the program win over the attributes that only a group has, as on a single node."""
        if name in ("members", "leader", "partitions", "owner", "deploy") and name in vars(self.program):
            return self.__getattr__(name)
        return super().__getattribute__(name)

    def _members(self) -> Sequence[SimNode]:
        members: Sequence[SimNode] = self.__dict__["members"]
        return members

    def _running_members(self) -> list[SimNode]:
        if not (running := [member for member in self._members() if member.up]):
            hints = (member._host.spare_hint(self.address) for member in self._members())
            raise NodeStopped(f"{self.address} is down", hint=next(filter(None, hints), "restart() it first"))
        return running

    @uninterrupted
    def crash(self, *, power_loss: bool = False, down_s: float | None = None) -> None:
        """Crash all running members. See `SimNode.crash`."""
        for member in self._running_members():
            member.crash(power_loss=power_loss, down_s=down_s)

    @uninterrupted
    def restart(self, program: Make | None = None) -> None:
        """Crash all running members, and start all members again. `program` is another version, as for `SimNode.restart`."""
        if program is not None:
            self._check_version(program)
        for member in self._members():
            if member.up:
                member.crash()
        for member in self._members():
            member.restart(program)

    @uninterrupted
    def deploy(self, program: Make, *, every_s: float = 1.0) -> Answer:
        """Restart the members with another version, one after the other and leaders last, while the simulation and its faults go on.

        ```
        done = office.deploy(replicated(BetterOffice))
        sim.run_until(done.done)
        ```

        A member that is down when its turn comes gets the new version with its next start.

        Args:
            program: the new class, from `replicated` or `partitioned`, or a function that creates its instances.
            every_s: the time between two restarts.

        Returns:
            an answer that is done when all members have had their turn.

        Raises:
            UsageError: `program` is the class for a single node, or `every_s` is not a number of seconds.
        """
        self._check_version(program)
        if isinstance(every_s, bool) or not isinstance(every_s, int | float) or not 0 <= every_s < math.inf:
            raise UsageError(f"every_s={every_s!r:.80}", hint="give the seconds between two restarts")
        agenda = self._host.sim.agenda
        waiting = list(self._members())
        done = Answer()

        def restart_next() -> None:
            if not waiting:
                done.set_result(None)
                return
            member = min(waiting, key=lambda member: isinstance(member._host, ReplicaHost) and member.up and member._host.replica.leads)
            waiting.remove(member)
            agenda.at(agenda.now + every_s, restart_next)
            # A replica of the old version stops when the group goes on to tables that it cannot hold.
            if member.up or isinstance(member._host.ended_by, GroupMismatch):
                member.restart(program)
            else:
                member._host.version = (program,)

        agenda.at(agenda.now, restart_next)
        return done

    def _check_version(self, program: object) -> None:
        if not callable(program) or (isinstance(program, type) and shape_of(program) is None):
            hint = "make the new class with replicated(…) or partitioned(…), as you have made the old one"
            raise UsageError(f"the group {self.address} cannot run {getattr(program, '__name__', program)!s:.80}", hint=hint)

    @uninterrupted
    def wipe(self) -> None:
        """Raise UsageError: a group cannot start again without any disk. Wipe single members instead."""
        raise UsageError(f"{self.address} is a group, and has no disk of its own", hint="wipe one of its members")

    @uninterrupted
    def pause(self, seconds: float) -> None:
        """Stop all members for some seconds."""
        for member in self._members():
            member.pause(seconds)

    @_MethodUnlessCollection
    @uninterrupted
    def starve(self, *, share: float = 0.1, stall_s: float = 1.0, for_s: float | None = None) -> None:
        """Starve all members, each with stalls of its own. See `SimNode.starve`."""
        for member in self._members():
            member.starve(share=share, stall_s=stall_s, for_s=for_s)

    @_MethodUnlessCollection
    @uninterrupted
    def slow_disk(self, *, fsync_s: float = 1.0, for_s: float | None = None) -> None:
        """Make the disks of all members slow. See `SimNode.slow_disk`."""
        for member in self._members():
            member.slow_disk(fsync_s=fsync_s, for_s=for_s)

    @uninterrupted
    def skew(self, seconds: float) -> None:
        """Move the clocks of all members forward."""
        for member in self._members():
            member.skew(seconds)

    @uninterrupted
    def drift(self, rate: float) -> None:
        """Let the clocks of all members run faster or slower."""
        for member in self._members():
            member.drift(rate)

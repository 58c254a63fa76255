"""All partitions of a group as tests see them: as one node, whose collections have the rows of all partitions."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bloompy.base.interrupts import uninterrupted
from bloompy.base.notebook_cells import print_overview
from bloompy.engine.input_checks import check_stageable, staged_rows
from bloompy.engine.machine import Machine
from bloompy.errors import NodeStopped, UsageError
from bloompy.language.ir.nodes import Program
from bloompy.program import Bloom, machine_of
from bloompy.program.instance_setup import instance_attributes
from bloompy.runtime.groups.membership import RowOwners
from bloompy.schema import Key, PlainRow
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.groups.member_faults import MemberFaults
from bloompy.sim.node import SimNode
from bloompy.sim.tasks import Answer


class _PartitionedRows:
    """Holds the rows of a `SimPartitions`, by passing each read and each change to the partitions. It is a `CollectionHost`.

    Attributes:
        only: while `setup` runs again for one partition that has restarted, the index of that partition. Otherwise None.
    """

    def __init__(self, partitions: Sequence[SimNode]) -> None:
        self._partitions = partitions
        self.only: int | None = None

    @property
    def _program(self) -> Program:
        return self._partitions[0].program.program_ir

    @property
    def owners(self) -> RowOwners:
        """Says which partition owns a row, in the version that the first partition runs."""
        return RowOwners(type(self._partitions[0].program), len(self._partitions))

    def _machine(self, index: int) -> Machine:
        partition = self._partitions[index]
        if not partition._host.up:
            hint = partition._host.spare_hint() or "restart() it first, or ask only the partitions that are `up`"
            raise NodeStopped(f"{partition.address} is down", hint=hint)
        return machine_of(partition.program)

    def _holders(self, collection: str) -> range:
        """Return the indexes of the partitions that together have each row of a collection once."""
        return range(1 if self.owners.is_copied(collection) else len(self._partitions))

    def owners_of(self, collection: str, operation: str, row: Any) -> range:
        """Return the indexes of the partitions that get a row which the test inserts or deletes."""
        declared = self._program.by_name[collection]
        [staged] = staged_rows(declared, operation, (row,), self._partitions[0].program.me)
        owner = self.owners.of_staged(declared, staged)
        if owner is None:
            return range(len(self._partitions) if self.owners.is_copied(collection) else 1)
        return range(owner, owner + 1)

    def split(self, collection: str, operation: str, rows: tuple[Any, ...]) -> dict[int, tuple[Any, ...]]:
        """Return the rows that each partition gets, by its index."""
        check_stageable(self._program.by_name[collection])
        by_owner: dict[int, list[Any]] = {}
        for row in rows:
            for owner in self.owners_of(collection, operation, row):
                if self.only in (None, owner):
                    by_owner.setdefault(owner, []).append(row)
        return {owner: tuple(owned) for owner, owned in by_owner.items()}

    @uninterrupted
    def stage(self, collection: str, operation: str, rows: tuple[Any, ...]) -> None:
        """Give each row to its partition. Rows for different partitions are different transactions."""
        by_owner = self.split(collection, operation, rows)
        machines = {owner: self._machine(owner) for owner in by_owner}
        for owner, owned in by_owner.items():
            machines[owner].stage(collection, operation, owned)

    def rows(self, collection: str) -> list[Any]:
        """Return the rows of all partitions."""
        return list(dict.fromkeys(row for index in self._holders(collection) for row in self._machine(index).rows(collection)))

    def row(self, collection: str, key: Key) -> PlainRow | None:
        """Return the row with this key, from the partition that has it."""
        declared = self._program.by_name[collection]
        key_width = len(declared.schema.key_indexes)
        is_well_formed = key_width == 1 or (isinstance(key, tuple) and len(key) == key_width)  # `in` also tries a whole row as a key.
        has_owner = is_well_formed and declared.kind == "table" and collection in self.owners.keys
        owner = self.owners.of_staged(declared, (key, None)) if has_owner else None
        rows = (self._machine(index).row(collection, key) for index in (self._holders(collection) if owner is None else [owner]))
        return next((row for row in rows if row is not None), None)

    def count(self, collection: str) -> int:
        """Return the number of rows in all partitions."""
        if collection not in self.owners.keys:
            return len(self.rows(collection))
        return sum(self._machine(index).count(collection) for index in self._holders(collection))

    def ask(self, collection: str, columns: Mapping[str, Any]) -> frozenset[Any]:
        """Return the rows of all partitions that have these values."""
        return frozenset().union(*(self._machine(index).ask(collection, columns) for index in self._holders(collection)))

    def listen(self, collection: str, callback: Callable[[Any], object]) -> None:
        """Register a callback at all partitions."""
        for index in self._holders(collection):
            if self.only in (None, index):
                self._machine(index).listen(collection, callback)


class SimPartitions(MemberFaults):
    """All partitions of a group. `Simulation.add` returns this for a partitioned class. Use it as you use a single node.

    A row that you insert goes to its partition. `crash`, `pause` and the other faults hit all members; use `partitions` for one.
    Collections have the rows of all partitions. Everything else, such as `program`, its methods and `disk`, belongs to the first one.

    Attributes:
        partitions: the partitions. Each is a `SimNode`, or a `SimReplicas` if the class is also replicated.
        members: the members of all partitions.
    """

    partitions: list[SimNode]

    def __init__(self, sim: VirtualCluster, address: str, partitions: list[SimNode]) -> None:
        self.__dict__["_host"] = partitions[0]._host
        self._address = address
        # The program may have members called `partitions` and `members`, which `__setattr__` protects.
        self._partitions = self.__dict__["partitions"] = partitions
        self.__dict__["members"] = [sim.members[member] for members in sim.layouts[address] for member in members]
        self._rows = _PartitionedRows(partitions)
        self._attributes: tuple[Bloom | None, dict[str, Any]] = None, {}  # an instance, and the group's collections and params for it

    def __repr__(self) -> str:
        running = sum(partition.up for partition in self._partitions)
        return f"<SimPartitions {type(self.program).__name__} {self.address}, {running} of {len(self._partitions)} up>"

    _repr_pretty_ = print_overview

    def __getattr__(self, name: str) -> Any:
        if "_attributes" not in self.__dict__:
            return super().__getattr__(name)
        attributes = self._program_attributes()
        return attributes[name] if name in attributes else super().__getattr__(name)

    def _program_attributes(self) -> Mapping[str, Any]:
        host = self._host
        if self._attributes[0] is not host.program:  # A restart may have brought another version.
            self._attributes = host.program, instance_attributes(type(host.program), self._rows, host.machine.environment.parameters)
        _, attributes = self._attributes
        return attributes

    @property
    def address(self) -> str:
        """The address of the group."""
        return self._address

    @property
    def up(self) -> bool:
        """Whether all partitions are running."""
        return all(partition.up for partition in self._partitions)

    def owner(self, collection: str, row: Any) -> SimNode:
        """Return the partition that owns a row of a collection. For a table, the key is enough."""
        if collection not in self._rows.owners.keys:
            return self._partitions[0]
        return self._partitions[self._rows.owners_of(collection, "delete", row)[0]]

    def call(self, request: str, row: Any, *, reply: str, timeout_s: float = 10.0, share_reply: bool | None = None) -> Answer:
        """Do `SimNode.call` at the partition that owns the request."""
        declared = self.program.program_ir.by_name.get(request)
        if declared is not None and (declared.kind == "channel" or self._rows.owners.is_copied(request)):
            message = f"a call with {request} has no single partition of {self.address} at which to wait for the reply"
            raise UsageError(message, hint="call from a node of its own, or insert the row and use on_insert")
        return self.owner(request, row).call(request, row, reply=reply, timeout_s=timeout_s, share_reply=share_reply)

    @uninterrupted
    def _ask(self, view: str, columns: Mapping[str, Any]) -> Answer:
        """Ask the partition that owns the answer. Raise UsageError if the question does not say which one that is."""
        question = self._host.machine.question(view, columns) if view in self.program.program_ir.by_name else None
        owners = self._rows.owners
        if question is None or (key := owners.keys.get(view)) is None:
            return self._partitions[0]._ask(view, columns)
        if key.column not in question.columns:
            message = f"without {owners.key_text(view)}, a question to {view} has no single partition of {self.address}"
            raise UsageError(message, hint="give that column too, or ask each of its `partitions`")
        row = tuple(map(columns.get, self.program.program_ir.schemas[view].names))
        return self._partitions[key.owner(row, len(self._partitions))]._ask(view, columns)

    def _set_up_again(self, index: int, setup: Callable[[SimNode], object]) -> None:
        """Call the test's `setup` for a partition that has restarted. Its rows and callbacks reach only that partition."""
        self._rows.only = index
        try:
            setup(self)
        finally:
            self._rows.only = None

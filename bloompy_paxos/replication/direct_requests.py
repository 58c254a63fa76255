"""Finds requests that go to the address of one replica and may count twice. They lack the ticket by which a group recognizes a copy."""

from __future__ import annotations

from bloompy.engine.machine import Machine
from bloompy.errors import UsageError
from bloompy.schema import PlainRow


class DirectRequests:
    """Checks the rows that name a replica in place of its group."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        # The position of the address in each channel.
        self._positions = {declared.name: declared.schema.address for declared in machine.program.collections if declared.kind == "channel"}
        self._counting_tables: dict[str, str] = {}  # by channel, the table that counts its copies, or ""

    def error_for(self, channel: str, rows: list[PlainRow]) -> UsageError | None:
        """Return the error with which the replica must refuse rows that have come without a ticket, or None if it may take them."""
        machine = self._machine
        position = self._positions.get(channel)
        if position is None or not rows or rows[0][position] != machine.member or machine.member == machine.me:
            return None
        if channel not in self._counting_tables:
            # This is imported late, because few replicas get here.
            from bloompy.language.compiler.mistakes.doubled_requests import table_that_counts_copies

            self._counting_tables[channel] = table_that_counts_copies(machine.program, channel)
        if table := self._counting_tables[channel]:
            message = f"a row of {channel!r} is addressed to the replica {machine.member}, so it could count twice in {table!r}"
            return UsageError(message, hint=f"use the address of the group, {machine.me}")
        return None

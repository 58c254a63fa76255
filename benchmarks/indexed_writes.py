"""Prints as JSON the CPU seconds of a write at a node with a unique index and an invariant. `guarded_writes` runs this script."""

from __future__ import annotations

import asyncio
import json
import sys
import tempfile
import time
from pathlib import Path

from bloompy import Bloom, Node, interface, invariant, row, rule, scratch, table

_WRITERS = 64


class Users(Bloom):
    """Stores addresses, which a view and an invariant read, and notes, which no rule reads."""

    set_mail = interface.input("user: int -> text: str")
    set_note = interface.input("user: int -> text: str")
    done = interface.output("user: int")
    mail = table("user: int -> text: str", durable=True)
    note = table("user: int -> text: str", durable=True)
    owner = scratch("text -> user")

    @rule
    def writing(self) -> None:
        self.mail <+- self.set_mail
        self.note <+- self.set_note
        self.done <= (row(s) for s in self.set_mail)
        self.done <= (row(s) for s in self.set_note)
        self.owner <= ((m.text.lower(), m.user) for m in self.mail)

    @invariant
    def addresses_have_a_domain(self) -> None:
        (m for m in self.mail if "@" not in m.text)


async def cpu_per_write_s(request: str, writers: int, rows: int, rounds: int) -> float:
    """Return the CPU time of a write in the best round. The callers are in the node's process, so no network hides the cost."""
    users = Users()
    users.mail.insert(*((user, f"{user}@old") for user in range(rows)))

    async def write(first_user: int, turn: int) -> None:
        for user in range(first_user, _WRITERS, writers):
            await node.call(request, (user, f"{user}@{turn}"), reply="done")

    times_s = []
    with tempfile.TemporaryDirectory() as directory:
        async with Node(users, listen=None, store=Path(directory) / "users.db") as node:
            for turn in range(rounds):
                start_s = time.process_time()
                await asyncio.gather(*(write(writer, turn) for writer in range(writers)))
                times_s.append(time.process_time() - start_s)
    return min(times_s) / _WRITERS


if __name__ == "__main__":
    rounds, many_rows = map(int, sys.argv[1:])
    cases = {
        "a guarded write": ("set_mail", 1, 100),
        f"a guarded write, among {many_rows:,} rows": ("set_mail", 1, many_rows),
        f"a guarded write, with {_WRITERS} writers": ("set_mail", _WRITERS, 100),
        "a write that no view reads": ("set_note", 1, 100),
    }
    print(json.dumps({what: asyncio.run(cpu_per_write_s(*case, rounds)) for what, case in cases.items()}))

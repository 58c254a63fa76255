"""Lets the leader of an `ExtensibleStore` put several writes into one slot, if no rule of the user reads them (`unread_writes.py`).

Only the choice of a batch changes. Replicas apply such a slot like one of the plain store.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Any

from attrs import evolve
from msgspec.msgpack import decode

from bloompy.language.ir.nodes import Global, Method, Program
from bloompy.language.ir.rewrite import rebuild
from bloompy.runtime.transports.value_codec import unpack
from bloompy_paxos.common.batches import Command

_MOST_COMMANDS = 1_000
"""A slot of the plain store has the same limit by default."""


def with_shared_slots(program: Program) -> Program:
    """A stage that lets the log call the store's method `_batch_for_slot` in place of `batch_of`. It works for a user's own log, too."""

    def redirected(node: Any) -> Any:
        return Method("_batch_for_slot", node.span) if node == Global("batch_of") else node

    return evolve(program, rules=tuple(rebuild(rule, redirected) if rule.module == "log" else rule for rule in program.rules))


def shared_batch(commands: tuple[Command, ...], unread: Container[str], most_bytes: int) -> tuple[Command, ...]:
    """Return the writes at the front of a queue that have the same effect together as one by one. Return at least the first command.

    Args:
        unread: the names of the writes that may share a slot.
        most_bytes: the size limit of a slot with several commands.
    """
    put_keys = set()
    count = size_bytes = 0
    for _, _, data in commands[:_MOST_COMMANDS]:
        size_bytes += len(data)
        if size_bytes > most_bytes:
            break
        match decode(data):
            case [_, _, "write", ["put", key, _]] if "put" in unread:
                put_keys.add(unpack(key))
            # In one tick, a put would win over a later delete.
            case [_, _, "write", ["delete", key]] if "delete" in unread and unpack(key) not in put_keys:
                pass
            case _:
                break
        count += 1
    return commands[: max(count, 1)]

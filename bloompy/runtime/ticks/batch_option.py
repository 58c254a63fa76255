"""The `batch` option of a node: whether a tick takes all waiting messages, or only the oldest one.

Inserted rows, timers and expiries share a tick with either setting, and programs rely on that. A program whose rules need one input in each
tick says so itself, with `__batch__` (`program/batching.py`). The option then changes nothing.
"""

from __future__ import annotations

import logging
from typing import Literal

from attrs import evolve

from bloompy.base.limits import Limits
from bloompy.engine.one_input_machine import OneInputMachine
from bloompy.errors import UsageError
from bloompy.language.analysis.interfaces import fed_inputs
from bloompy.language.compiler.mistakes.lost_updates import TickSharing
from bloompy.language.ir.program import Program
from bloompy.program import Bloom, machine_of
from bloompy.program.class_cache import cached_per_class

type Batching = Literal["all", "message"]

_LOG = logging.getLogger("bloompy.node")


def is_batching(batch: object) -> bool:
    """Return whether `batch` is a valid value of the option."""
    return isinstance(batch, str) and batch in ("all", "message")


def check_batching(batch: object) -> None:
    """Raise UsageError unless `batch` is "all" or "message"."""
    if not is_batching(batch):
        hint = 'write batch="all" for all waiting messages, or batch="message" for one; Limits(tick_rows=n) allows at most n'
        raise UsageError(f"batch={batch!r:.80} does not say which messages a tick takes", hint=hint)


def limits_for_batching(limits: Limits, batch: Batching) -> Limits:
    """Return the limits with the option applied: "message" allows one message per tick. Raise UsageError for an unknown value."""
    check_batching(batch)
    return limits if batch == "all" else evolve(limits, tick_rows=1)


def warn_of_shared_ticks(program: Bloom, batch: Batching) -> None:
    """Log a warning if "message" does less for this program than the attribute `__batch__` would."""
    if batch == "message" and not isinstance(machine_of(program), OneInputMachine):
        _warn_once(type(program))


@cached_per_class
def _warn_once(program_class: type[Bloom]) -> None:
    """Log that warning. The cache keeps a campaign from repeating it in each run."""
    sharing = TickSharing.of(program_class)
    name = program_class.__name__
    if hasattr(program_class, "__own_ticks_hint__"):
        # One message of a replicated log can hold many requests. Only the class can separate those, because all replicas must agree.
        if not sharing.single_rows:
            _LOG.warning('the requests of %s can share a tick despite batch="message"; %s', name, sharing.hint)
    elif inputs := ", ".join(_inputs_besides_messages(program_class.program_ir)):
        _LOG.warning('in %s, the rows of %s can share a tick with others despite batch="message"; %s', name, inputs, sharing.hint)


def _inputs_besides_messages(program: Program) -> list[str]:
    """Return the names of the collections that get their rows for one tick from a caller or from the clock."""
    filled = {rule.head for rule in program.rules if rule.head and program.by_name[rule.head].kind != "input"} | fed_inputs(program)
    return [
        collection.name
        for collection in program.collections
        if collection.kind in ("input", "scratch", "periodic", "expired") and collection.name not in filled
    ]

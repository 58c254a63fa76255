"""Warns if a module with `__batch__ = "message"` gets several rows in one tick.

The node takes one input in each tick, but the outer rules may derive several rows from it. All of these then see the module's old tables.
"""

from __future__ import annotations

import logging

from bloompy.engine.rows.tick_types import DurableChanges, Tick, TickBatch
from bloompy.program import Bloom, machine_of
from bloompy.program.class_cache import cached_per_class, modules_of

_LOG = logging.getLogger("bloompy.node")


def watch_module_inputs(program: Bloom) -> None:
    """Check each tick of a program from now on, if it has such a module. The ticks of other programs do no further work."""
    program_class = type(program)
    inputs_by_module = _watched_inputs(program_class)
    if not inputs_by_module:
        return
    machine = machine_of(program)

    def check(batch: TickBatch, tick: Tick, committed: DurableChanges | None) -> None:
        for module, inputs in inputs_by_module.items():
            if sum(len(machine.evaluator.read(name)) for name in inputs) > 1:
                _warn_once(program_class, module)

    machine.watch_ticks(check)


@cached_per_class
def _watched_inputs(program_class: type[Bloom]) -> dict[str, list[str]]:
    """Return the full names of the inputs of each module with the attribute, at any depth, by the module's dotted name."""
    watched = {}
    for name, module in modules_of(program_class).items():
        for inner, inputs in _watched_inputs(module.program).items():
            watched[f"{name}.{inner}"] = [f"{name}.{collection}" for collection in inputs]
        if getattr(module.program, "__batch__", "all") == "message":
            own = (collection for collection in module.program.program_ir.collections if "." not in collection.name)
            watched[name] = [f"{name}.{collection.name}" for collection in own if collection.kind == "input"]
    return watched


@cached_per_class
def _warn_once(program_class: type[Bloom], module: str) -> None:
    """Log the warning. The cache keeps later ticks and runs from repeating it."""
    _LOG.warning(
        'the module %s of %s has __batch__ = "message", but got several rows in one tick, so an update may be lost; '
        "send them through a loopback, which gives each its own tick",
        module,
        program_class.__name__,
    )

"""Leaves out of a picture what the classes of its nodes declare as noise, as in `__noise__ = ("heartbeat", "last_heard")`.

The changes of such a table are never drawn. The messages of such a channel are drawn only when they take part in something else that the
picture shows, because the heartbeat that confirms a read or brings news is the one that a reader is looking for.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from attrs import evolve

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import UsageError
from bloompy.inspection.pictures.tables import of_interest
from bloompy.language.declarations.inner_programs import ModuleDeclaration
from bloompy.language.ir.program import suggestible

if TYPE_CHECKING:
    from bloompy.language.ir.nodes import Program
    from bloompy.runtime.recording.trace_events import Event


def noise_of(cls: type[Any]) -> frozenset[str]:
    """Return the full names of the collections that a `Bloom` class, its bases and its modules declare as noise.

    Raises:
        UsageError: a `__noise__` is neither a name nor a tuple of names, or one of its names matches no collection.
    """
    return frozenset(_declared_names(cls, "", cls.program_ir.by_name))


def _declared_names(cls: type[Any], prefix: str, known: Collection[str]) -> Iterator[str]:
    own_names = [name.removeprefix(prefix) for name in known if name.startswith(prefix)]
    for base in cls.__mro__:
        declared = vars(base).get("__noise__", ())
        patterns = [declared] if isinstance(declared, str) else declared
        if not isinstance(patterns, Collection) or not all(isinstance(pattern, str) for pattern in patterns):
            raise UsageError(f"{base.__name__}.__noise__ is {declared!r:.80}", hint='write names, such as ("heartbeat", "last_heard")')
        for pattern in patterns:
            matches = [prefix + name for name in own_names if fnmatchcase(name, pattern)]
            if not matches:
                advice = 'write the name of a table or channel, such as "heartbeat" or "log.peer"'
                hint = did_you_mean(pattern, suggestible(own_names), advice)
                raise UsageError(f"{base.__name__}.__noise__ names {pattern!r}, but the class has no such collection", hint=hint)
            yield from matches
    for name, member in cls._declared.items():
        if isinstance(member, ModuleDeclaration):
            yield from _declared_names(member.program, f"{prefix}{name}.", known)


def without_idle_messages(events: Sequence[Event], programs: Mapping[str, Program], noise: Mapping[str, Collection[str]]) -> list[Event]:
    """Return the events without the noisy messages that have neither a visible cause nor a visible effect. `noise` has the names, by node.

    A visible cause is a message or input that the sender gets at the same time. A visible effect is that the receiver changes a table or
    sends a message. Noise counts as neither, except for a message that stays, so that an answer is never drawn without its question.
    """
    tables = {node: {collection.name for collection in of_interest(program)} for node, program in programs.items()}
    inputs = {node: {each.name for each in program.collections if each.kind == "input"} for node, program in programs.items()}

    def other_rows(event: Event) -> dict[str, Any]:
        noisy = (noise.get(event.node, ()), noise.get(event.peer, ()))
        return {name: rows for name, rows in event.rows.items() if not any(name in names for names in noisy)}

    def is_cause(event: Event) -> bool:
        given = inputs.get(event.node, set()).intersection(event.batch.events if event.batch else ())
        return bool(other_rows(event) if event.kind == "deliver" else given.difference(noise.get(event.node, ())))

    def is_effect(event: Event) -> bool:
        if event.tick is None:
            return event.kind == "send" and bool(other_rows(event))
        changed = tables.get(event.node, set()) & {*event.tick.inserted, *event.tick.deleted}
        return bool(changed.difference(noise.get(event.node, ())))

    causes = {(event.node, event.time) for event in events if is_cause(event)}
    effects = {(event.node, event.time) for event in events if is_effect(event)}
    kept_frames: set[int] = set()
    # Going backwards, we meet each delivery before its "send" event, and that before the deliveries which have caused it.
    for event in reversed(events):
        moment = event.node, event.time
        if event.kind == "deliver" and moment in effects:
            kept_frames.add(event.frame)
        elif event.kind == "send" and (moment in causes or event.frame in kept_frames):
            kept_frames.add(event.frame)
            effects.add(moment)
    shown = []
    for event in events:
        rows = other_rows(event)
        if len(rows) == len(event.rows) or event.frame in kept_frames:
            shown.append(event)
        elif rows:
            shown.append(evolve(event, rows=rows))
    return shown

"""Decides which class and which params each node of an incident gets when the incident runs again.

"Today's class" is the class in the current code, which may have changed since the recording.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from attrs import evolve

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import UsageError
from bloompy.inspection.incidents.node_windows import names_of
from bloompy.inspection.incidents.schema_migration import SchemaEdits, migrate_window
from bloompy.language.declarations import Param
from bloompy.program import Bloom
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.incident import Incident
from bloompy.runtime.recording.program_lookup import class_of
from bloompy.runtime.recording.program_origin import generated_again
from bloompy.runtime.recording.window import Window

type Programs = type[Bloom] | Iterable[type[Bloom]] | Mapping[str, type[Bloom]]
"""The classes to run instead of the recorded ones.

A class that is given alone or in a list replaces the recorded class of the same name. If no recorded class has that name, it replaces a
recorded class that is named like one of its base classes. In a mapping, each key is the address of a node, the name of a server, or the
name of a recorded class.
"""

type Source = str | os.PathLike[str] | Incident
"""An incident, or the path of its file."""


class SubstitutedIncident:
    """An incident that has been adapted to today's classes.

    Args:
        source: the recorded incident.
        programs: the classes to run instead of the recorded ones. Other nodes get today's version of their recorded class.
        params: the values of params to use instead of the recorded ones.
        edits: says which collections and columns have been renamed or added since the recording, and which collections to ignore.

    Attributes:
        incident: the incident, with its rows and params converted for today's classes.
        names: the names of the servers, by address.

    Raises:
        UsageError: a class is missing or fits no node, or the recorded rows do not fit the collections of their class.
    """

    def __init__(self, source: Source, programs: Programs, params: Mapping[str, Any], edits: SchemaEdits) -> None:
        recorded = source if isinstance(source, Incident) else Incident.read(_checked_path(source))
        self.names = names_of(recorded)
        headers = [window.header for window in recorded.windows]
        replacements = _replacements_by_name(programs, [name for header in headers for name in self._names_for(header)])
        classes = []
        for header in headers:
            replacement = next((replacements[name] for name in self._names_for(header) if name in replacements), None)
            classes.append(generated_again(replacement, header.origin) if replacement else class_of(header, recorded.programs))
        # A name with a dot refers to a param of an inner module.
        _check_known("params", params, {name for cls in classes for name in cls.program_ir.parameters if "." not in name})
        edits.check(headers, [cls.program_ir for cls in classes])
        self._classes = {(header.life, header.step): cls for header, cls in zip(headers, classes, strict=True)}
        windows = [self._adapt(window, params, edits) for window in recorded.windows]
        self.incident = evolve(recorded, windows=windows)

    def class_for(self, header: RecordingHeader) -> type[Bloom]:
        """Return the class to run for the window that has this header."""
        return self._classes[header.life, header.step]

    def _names_for(self, header: RecordingHeader) -> tuple[str, ...]:
        """Return the names by which a user can refer to a node, the most specific first: address, server name and class name."""
        return header.address, self.names[header.address], _class_name(header)

    def _adapt(self, window: Window, params: Mapping[str, Any], edits: SchemaEdits) -> Window:
        """Convert a window to the params and the collections of its node's new class."""
        header = window.header
        cls = self.class_for(header)
        redeclared = _redeclared_params(cls, _class_name(header))
        recorded_params = {name: value for name, value in header.parameters.items() if name not in redeclared}
        window = evolve(window, header=evolve(header, parameters={**recorded_params, **params}))
        return migrate_window(window, cls.program_ir, edits, self.names[header.address])


def _checked_path(source: Any) -> str | os.PathLike[str]:
    if not isinstance(source, str | os.PathLike):
        raise UsageError(f"{source!r:.80} is not an incident", hint="give the path of a file that `bloompy incident save` wrote")
    return source


def _class_name(header: RecordingHeader) -> str:
    return header.program.rpartition(".")[2]


def _replacements_by_name(programs: Programs, recorded_names: Collection[str]) -> Mapping[str, type[Bloom]]:
    """Return a mapping from recorded names to the user's classes that replace them.

    Raises:
        UsageError: a class replaces nothing, or two classes replace the same name. Without this error, a test of a fix could silently run
            the old rules.
    """
    collection: Any = programs if isinstance(programs, Iterable) and not isinstance(programs, str) else [programs]
    classes = list(collection.values() if isinstance(collection, Mapping) else collection)
    for cls in classes:
        if not (isinstance(cls, type) and issubclass(cls, Bloom)):
            raise UsageError(f"{cls!r:.80} is not a program class", hint="give a subclass of Bloom, not an instance or a name")
    if isinstance(collection, Mapping):
        _check_known("programs", collection, recorded_names)
        return collection
    replacements: dict[str, type[Bloom]] = {}
    for cls in classes:
        name = next((base.__name__ for base in cls.__mro__ if base.__name__ in recorded_names), None)
        if name is None or replacements.setdefault(name, cls) is not cls:
            problem = f"{replacements[name].__name__} already replaces {name}" if name else "no node ran it, or one of its base classes"
            example = next(reversed(list(recorded_names)), "Old")
            hint = f"say which class or node it replaces, as in {{{example!r}: {cls.__name__}}}"
            raise UsageError(f"{cls.__name__} does not fit the incident: {problem}", hint=hint)
    return replacements


def _check_known(argument: str, names: Iterable[str], valid_names: Collection[str]) -> None:
    """Raise UsageError if one of the names that the user passed in `argument` is not valid."""
    for name in names:
        if name not in valid_names:
            choices = sorted(set(valid_names))
            hint = did_you_mean(name, choices, f"there are: {', '.join(choices) or 'none'}")
            raise UsageError(f"{argument} names {name!r}, which no node has", hint=hint)


def _redeclared_params(cls: type[Bloom], recorded_class: str) -> set[str]:
    """Return the params that `cls` adds to the recorded class, or overrides.

    The result is empty unless `cls` is a subclass of the recorded class.

    A new default may be the very fix that is being tested. So the recorded values of these params must not override the new defaults.
    """
    names = [base.__name__ for base in cls.__mro__]
    subclasses = cls.__mro__[: names.index(recorded_class)] if recorded_class in names else ()
    return {name for subclass in subclasses for name, value in vars(subclass).items() if isinstance(value, Param)}

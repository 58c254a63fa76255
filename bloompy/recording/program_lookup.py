"""Finds the class that a recorded node ran, and compares its current rules with the recorded rules.

An incident file names a module and a class, but anybody could have written the file. So bloompy imports the named module only if it
belongs to one of bloompy's own packages. The user must import any other program, or pass its class.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from importlib import import_module

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.program import Bloom
from bloompy.recording.header import RecordingHeader
from bloompy.recording.program_origin import OWN_PACKAGES, class_from, generated_again, is_composed, is_own
from bloompy.recording.rule_sources import RecordedRuleText, only_in, sources_of
from bloompy.recording.values import class_named


def import_own(modules: Iterable[str]) -> None:
    """Import the modules that belong to bloompy, and ignore the rest.

    Modules whose names begin with an underscore are ignored too, because importing `__main__` would run a command.
    """
    for module in modules:
        parts = module.split(".")
        if parts[0] in OWN_PACKAGES and all(part.isidentifier() and not part.startswith("_") for part in parts):
            # The module may exist only in another version of bloompy, or need an optional dependency.
            # `class_of` reports the missing class later.
            with suppress(ImportError):
                import_module(module)


def class_of(header: RecordingHeader, user_classes: Sequence[type[Bloom]] = ()) -> type[Bloom]:
    """Return the current version of the class that a recorded node ran.

    We first look for a class with the recorded name in `user_classes`. We then look in the recorded module, if that module is imported or
    belongs to bloompy. Finally, if the class was composed at run time from bloompy's own classes, we compose it again.

    Raises:
        UsageError: no such class is found.
    """
    import_own([header.module])
    same_name = (cls for cls in user_classes if cls.__name__ == header.program.rpartition(".")[2])
    candidate = next(same_name, None) or class_named(header.module, header.program) or _composed_class(header)
    if candidate is None or not issubclass(candidate, Bloom):
        raise _class_not_found(header)
    return generated_again(candidate, header.origin)


def _composed_class(header: RecordingHeader) -> type[Bloom] | None:
    """Rebuild a class that a function composed from bloompy's own classes. Return None if the header describes no such class."""
    with suppress(ImportError, AttributeError, TypeError, ValueError):  # another version of bloompy may have had other parts
        if is_composed(header.origin) and is_own(header.origin):
            cls: type[Bloom] = class_from(header.origin)
            return cls
    return None


def _class_not_found(header: RecordingHeader) -> UsageError:
    """Return the error for a recorded class that cannot be found. Its hint says how to supply the class."""
    name = header.program.rpartition(".")[2]
    is_script = header.module == "__main__"
    if is_script:
        file_name = header.source.replace("\\", "/").rpartition("/")[2]
        place = file_name or "FILE.py"
    else:
        place = header.module
    why = f"{place} has no such program today" if header.module in sys.modules and not is_script else f"{place} is not imported"
    return UsageError(
        f"{header.name or header.address} ran {name}, but {why}",
        hint=f"name the class: --program {place}:{name}, or in Python Incident.read(path, programs=[{name}])",
    )


@frozen
class RuleChanges:
    """How the current rules differ from the recorded rules. An instance is falsy if they do not differ. A changed rule is in both lists.

    Attributes:
        only_recorded: the rules that only the recording has.
        only_current: the rules that only the current class has.
    """

    only_recorded: Sequence[RecordedRuleText]
    only_current: Sequence[RecordedRuleText]

    def __bool__(self) -> bool:
        return bool(self.only_recorded or self.only_current)


def rule_changes_since(header: RecordingHeader, cls: type[Bloom]) -> RuleChanges:
    """Compare the text of the recorded rules with the rules of `cls`.

    This does not detect changes to functions that the rules call. Only a replay reveals those changes.
    """
    today = sources_of(cls)
    if not header.rules or today == header.rules:
        return RuleChanges((), ())
    from bloompy.recording.reworded_rules import in_current_words  # Imported late, because most recordings have today's text.

    recorded = in_current_words(header.rules, today, cls.program_ir.written)
    return RuleChanges(only_in(recorded, today), only_in(today, recorded))

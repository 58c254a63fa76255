"""Warns if a user's class takes the name of one of bloompy's rule methods."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from bloompy.base.source_span import Span
from bloompy.lang.mistakes.suspicious_code import issue_warning
from bloompy.lang.rule_decorators import RuleMethod
from bloompy.program.inheritance import span_of, written_name
from bloompy.program.rule_methods import compiled_method
from bloompy.user_code.ownership import is_our_file

if TYPE_CHECKING:
    from bloompy.program.class_protocol import ProgramClass


def warn_of_taken_names(cls: type[ProgramClass]) -> None:
    """Warn of each name that the class seems to take by accident."""
    for name, method in cls._declared.items():
        if isinstance(method, RuleMethod) and method.scope == "node" and cls._owners[name] is cls:
            for span, text in _accidental_overrides(cls, name, method):
                issue_warning(method.function, span, text)


def _accidental_overrides(cls: type[ProgramClass], name: str, method: RuleMethod) -> Iterator[tuple[Span, str]]:
    """Yield a warning if a user's method replaces one of bloompy's, and the two seem to have nothing in common but their name."""
    if method.overrides or method.calls_super or is_our_file(method.function.__code__.co_filename):
        return
    base = next((base for base in cls.__mro__[1:] if isinstance(vars(base).get(name), RuleMethod)), None)
    if base is None or not is_our_file(vars(base)[name].function.__code__.co_filename):
        return
    filled = _filled_by(cls, name)
    lost = _filled_by(base, name)
    if filled and lost and filled.isdisjoint(lost):
        loss = ", ".join(sorted(collection or "an invariant" for collection in lost))
        mark = " To replace them on purpose, write @rule(override=True)." if method.kind == "rule" else ""
        text = f"{cls.__name__}.{name} replaces {base.__name__}.{name}, so the class loses its rules for {loss}. "
        yield span_of(method), f"{text}Give your method another name.{mark}"


def _filled_by(cls: type[ProgramClass], name: str) -> set[str]:
    """Return the collections that a method fills, also through `super()`, without its temporaries. An invariant fills ""."""
    rules = (rule for key in cls._declared if written_name(key) == name for rule in compiled_method(cls, key).rules)
    return {rule.head for rule in rules if rule.operator != "=" or not rule.head}

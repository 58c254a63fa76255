"""Checksums of a program's rules and params, which tell one version from another.

A log of input opens only if its checksums are still the same. So they must not depend on the process, on the version of Python, or on the
release of bloompy. `tests/compat/test_kept_groups.py` pins them.
"""

from __future__ import annotations

import ast
import dataclasses
import enum
import re
import typing
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple
from zlib import crc32

import attrs

from bloompy.base.syntax_trees import portable_text
from bloompy.errors import UsageError
from bloompy.language.ir.printer import rule_text
from bloompy.program import Bloom, machine_of
from bloompy.program.class_cache import cached_per_class
from bloompy.program.start_params import unset_start_params
from bloompy.runtime.groups.partitioning import PLACE
from bloompy.runtime.groups.shape import shape_of, single_node_class
from bloompy.values.frozen_mappings import FROZENDICTS
from bloompy.values.hashing import digest


class ProgramVersion(NamedTuple):
    """Identifies what the member of a group runs. Python functions that the rules call are not covered.

    Attributes:
        rules: a checksum of the collections, the rules, and the columns by which the rows are partitioned.
        params: (name, checksum of the value) for each param.
        address: a checksum of the group's address.
    """

    rules: int
    params: tuple[tuple[str, int], ...]
    address: int

    @classmethod
    def of(cls, program: Bloom) -> ProgramVersion:
        """Return the version of an instance."""
        # Each member draws other values for its start params. That does not make it another version.
        defaults = {name: declared.default for name, declared in unset_start_params(program).items()}
        parameters = {**machine_of(program).environment.parameters, **defaults}
        names = sorted(name for name in parameters if name != PLACE and not name.endswith(_RESTART))
        params = tuple((name, value_checksum(parameters[name])) for name in names)
        return cls(rules_checksum(type(program)), params, _checksum(program.me))

    @property
    def summary(self) -> tuple[int, int, int]:
        """The version as three numbers, for messages between members."""
        return self.rules, _checksum(repr(self.params)), self.address

    def differences(self, other: ProgramVersion) -> str:
        """Describe how another version differs from this one, such as "other rules and another value of term_s"."""
        names = sorted({name for name, _ in set(self.params) ^ set(other.params)})
        texts = ("other rules", f"another value of {', '.join(names)}", "another group address")
        return " and ".join(text for text, mine, theirs in zip(texts, self, other, strict=True) if mine != theirs)


def version_name(summary: tuple[int, ...]) -> str:
    """Return a short name for the rules and params in a summary, or "" for none."""
    return f"{_checksum(repr(summary[:2])):08x}" if summary else ""


def has_other_address(own: tuple[int, ...], other: tuple[int, ...]) -> bool:
    """Return whether two summaries belong to different group addresses. A member shows a user no summary."""
    return bool(own and other) and own[2] != other[2]


_CLOCK_FLOOR = re.compile(r"not_below_clock\((.*?), self\.now\)")
"""The checksum leaves out this call in `LeaseServer` and `UniqueIds`, so that the logs of input which they once wrote still open."""
_RESTART = "_LeaseServer__restarted_at"
_WAIT_AFTER_RESTART = re.compile(rf" if not 0 <= self\.now - self\.[\w.]*{_RESTART} < self\.[\w.]*term_s")
"""The same goes for this param and this condition. The times in such a log are before the restart, so the condition holds for them."""


@cached_per_class
def rules_checksum(program: type[Bloom]) -> int:
    """Return the checksum of a class's collections and rules. The names of the class and its methods, and their order, do not count."""
    return _checksum("\n".join(sorted(_lines(program))))


def _lines(program: type[Bloom]) -> Iterator[str]:
    """Yield one line for each collection, rule and partition key."""
    written = single_node_class(program).program_ir
    for collection in written.collections:
        if collection.kind != "temporary":
            columns = [(column.name, column.key, _type_text(column.type)) for column in collection.schema.columns]
            settings = [getattr(setting, "name", setting) for setting in (collection.period, collection.ttl_s)]
            yield f"{collection.kind} {collection.name} {columns} {settings}"
    for rule in written.rules:
        text = _CLOCK_FLOOR.sub(r"\1", rule_text(rule, written))
        text = _WAIT_AFTER_RESTART.sub("", text)
        yield f"{rule.kind} {rule.module} {syntax_text(text)}"
    if (shape := shape_of(program)) is not None:
        yield from (*shape.by, *shape.everywhere)


def _type_text(annotation: Any) -> str:
    """Describe the type of a column, however it is spelled. Versions of Python print types in different ways."""
    origin = typing.get_origin(annotation)
    arguments = [_type_text(argument) for argument in typing.get_args(annotation)]
    if origin is typing.Union:
        return "|".join(sorted(arguments))
    if origin is not None:
        return f"{_type_text(origin)}[{','.join(arguments)}]"
    if annotation is ...:
        return "..."
    if isinstance(annotation, enum.Enum):
        return annotation.name
    return str(getattr(annotation, "__name__", None) or _stable_text(annotation))


def syntax_text(statement: str) -> str:
    """Describe the syntax tree of a statement. Versions of Python print the same tree with other quotes, spaces and parentheses."""
    try:
        return portable_text(ast.parse(statement).body)
    except SyntaxError:  # A stage has put a constant into the rule that has no literal.
        return statement


def value_checksum(value: Any) -> int:
    """Return a checksum of a param's value that is the same in every process."""
    try:
        return crc32(digest(value))
    except UsageError:
        return _checksum(_stable_text(value))


def _stable_text(value: Any) -> str:
    """Describe a value without memory addresses, and without the order of sets. Of an unknown object, only the type counts."""
    if isinstance(value, (dict, FROZENDICTS)):
        return _stable_text({(_stable_text(key), _stable_text(item)) for key, item in value.items()})
    if isinstance(value, set | frozenset):
        return repr(sorted(map(_stable_text, value)))
    if isinstance(value, list | tuple):
        return repr([*map(_stable_text, value)])
    if value is None or isinstance(value, str | bytes | int | float):
        return repr(value)
    if names := _field_names(type(value)):
        return _stable_text({name: getattr(value, name, None) for name in names})
    with suppress(UsageError):
        return digest(value).hex()
    return str(getattr(value, "__qualname__", None) or getattr(value, "name", None) or type(value).__qualname__)


def _field_names(kind: type) -> list[str]:
    """Return the fields that decide whether two instances of a data class or an attrs class are equal. Any other class has none."""
    if dataclasses.is_dataclass(kind):
        return [field.name for field in dataclasses.fields(kind) if field.compare]
    return [field.name for field in attrs.fields(kind) if field.eq] if attrs.has(kind) else []


def _checksum(text: str) -> int:
    return crc32(text.encode("utf-8", "surrogatepass"))

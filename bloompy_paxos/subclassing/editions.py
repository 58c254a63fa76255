"""Names the *edition* of a user's class: a hash of the code and the constants that its rules and methods can reach.

Replicas with the same edition fail on the same log entries. `rules/wings/inquests.py` needs to know that after a change of leader.
Comments, line numbers and file names do not count. Neither do params, nor the code of libraries.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import blake2b
from types import CodeType, FunctionType
from typing import Any

from bloompy.base.user_code.ownership import Owner, home_of, owner_of
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.declarations import ModuleDeclaration
from bloompy.program.class_cache import cached_per_class
from bloompy.values.frozen_mappings import FROZENDICTS

_PREFIX = "edition:"
_CONSTANTS = (type(None), bool, int, float, str, bytes)


@cached_per_class
def edition_of(cls: type) -> str:
    """Return the edition of a class. It is the same in all processes that have the same code and the same version of Python."""
    walk = Walk(QUICK_ITEMS)
    for owner, name, member in _users_members(cls):
        walk.homes.add(home_of(owner.__module__))
        walk.add(member, name)
    texts = {f"{reached.name}={text}" for reached in walk.run().reached if not reached.is_internal and (text := _text_of(reached.value))}
    return _PREFIX + blake2b(ascii(sorted(texts)).encode(), digest_size=8).hexdigest()


def edition_in(group: tuple[Any, ...]) -> str:
    """Return the edition in the column `group` of a message, or "" if its sender names none."""
    return next((part for part in group if isinstance(part, str) and part.startswith(_PREFIX)), "")


def _users_members(cls: type) -> Iterator[tuple[type, str, Any]]:
    """Yield the functions, constants and schemas in the user's bases and modules of a class, each with its class and name."""
    for base in cls.__mro__:
        if owner_of(base) in (Owner.BLOOMPY, Owner.PYTHON) or "__generated__" in vars(base):
            continue
        for name, member in vars(base).items():
            if isinstance(member, ModuleDeclaration):
                yield from _users_members(member.program)
            elif isinstance(member, RuleMethod):
                yield base, name, member.function
            elif isinstance(member, FunctionType | staticmethod | classmethod | property):
                yield base, name, member
            elif hasattr(member, "schema"):
                yield base, name, str(member.schema)
            elif not name.startswith("_") and _text_of(member):
                yield base, name, member


def _text_of(value: Any) -> str:
    """Return a text for a constant or a function's code that does not depend on the process. Return "" for any other value."""
    if type(value) is FunctionType and owner_of(value) not in (Owner.BLOOMPY, Owner.PYTHON):
        return _text_of((value.__code__, value.__defaults__))
    if type(value) is CodeType:
        return _text_of((value.co_code, value.co_names, value.co_consts))
    if type(value) is tuple:
        return f"({','.join(map(_text_of, value))})"
    if type(value) is slice:
        return f"slice{_text_of((value.start, value.stop, value.step))}"
    if type(value) in FROZENDICTS:
        return f"{{{','.join(sorted(map(_text_of, value.items())))}}}"
    if type(value) is frozenset:
        return f"{{{','.join(sorted(map(_text_of, value)))}}}"
    return repr(value) if type(value) in _CONSTANTS else ""

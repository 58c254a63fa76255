"""Refuses a replicated class that declares a log, because `replicated` always commits its ticks to its own MultiPaxos."""

from __future__ import annotations

from collections.abc import Iterable

from bloompy.errors import MisleadingRule
from bloompy.errors.base import raise_all
from bloompy.language.declarations import ModuleDeclaration
from bloompy.program import Bloom
from bloompy_paxos.rules.log import Log

_REASON = "will not replicate this class, because replicated(…) always runs on MultiPaxos"
_REMEDY = "remove it; to run on a log of your own, subclass ReplicatedState, or BoomReplicas for a small NameNode"


def check_logs_are_used(program: type[Bloom], authors: Iterable[type]) -> None:
    """Refuse a log in the bodies of `authors` to which the program never proposes. Any other log serves the program's own rules."""
    for author in authors:
        for name, member in vars(author).items():
            if _is_log(name, member) and not any(rule.head == f"{name}.propose" for rule in program.program_ir.rules):
                from bloompy.program.taken_names import place_of  # Imported late, because it loads the compiler.

                raise_all([MisleadingRule(f"{author.__name__}.{name} {_REASON}", place_of(member), hint=_REMEDY)])


def _is_log(name: str, member: object) -> bool:
    """Return whether a member is `name = module(SomeLog)`, or `log = SomeLog`, in which the author has forgotten `module`."""
    if isinstance(member, ModuleDeclaration):
        return issubclass(member.program, Log)
    return name == "log" and isinstance(member, type) and issubclass(member, Log)

"""Checks that a program has all of the user's classes that a group has adopted. Servers, backups and restores use this."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from bloompy.errors import BloomError
from bloompy.program import Bloom
from bloompy.schema import PlainRow
from bloompy.tools.serving.program_option import own_defaults
from bloompy_paxos.class_features import missing_classes, users_classes


class WrongProgram(BloomError):
    """The data of a replica or a backup needs a class that the program lacks. No row is lost.

    Give the class that the group runs with `--program FILE.py:CLASS`, or in Python with `program=`. A subclass of it works, too.
    """

    code = "BLM620"


def adopted_in(tables: Mapping[str, Sequence[PlainRow]]) -> list[str]:
    """Return the features that a group has adopted, given the rows of its state."""
    return [feature for (feature,) in tables.get("adoption.adopted", ())]


def check_has_classes(features: Iterable[str], program: type[Bloom], source: str, alternative: str = "") -> None:
    """Raise WrongProgram if a program lacks one of the classes among these features.

    `source` names the data in the message. `alternative` is a further remedy for the hint.
    """
    if missing := missing_classes(features, program):
        problem = f"which {program.__name__} does not inherit" if users_classes(program) else "but no class of yours was given"
        message = f"{source} holds the state of {', '.join(missing)}, {problem}"
        hint = "give the class that the servers run: --program FILE.py:CLASS, or in Python program="
        raise WrongProgram(message, hint=f"{hint}; {alternative}" if alternative else hint)


def added_params(program: type[Bloom]) -> dict[str, Any]:
    """Return the default of each param that the user's classes add, without those of inner modules."""
    return {name: default for name, default in own_defaults(program).items() if "." not in name}

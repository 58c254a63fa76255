"""Fail a test whose search or checker had little or no chance of finding a bug. The test can turn off each complaint with `allow=`."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from attrs import frozen

from bloompy.base.signatures import signature_of
from bloompy.errors import DoubtfulTest, NothingChecked
from bloompy.program import Bloom
from bloompy.sim.argument_checks import allowed


@frozen
class VacuityChecks:
    """Raises the complaints of one call of a checker, except those that the test allows.

    Each complaint has a name, such as "no messages". A test allows the complaint by giving this name in `allow=`.

    Attributes:
        checker: the name of the checker's function, for messages.
        allow: the names that the test has allowed.
    """

    checker: str
    allow: frozenset[str]

    @classmethod
    def of(cls, checker: str, allow: str | Iterable[str] | None, known: Sequence[str]) -> VacuityChecks:
        """Create the checks from the argument `allow=`. Raise UsageError if it has a name that is not in `known`."""
        return cls(checker, allowed(checker, allow, known))

    @classmethod
    def taken_from(cls, parameters: dict[str, Any], program: type[Bloom], checker: str, known: Sequence[str]) -> VacuityChecks:
        """Create the checks from `parameters["allow"]`, and remove that entry.

        `parameters` are the keyword arguments that are passed on to the program.

        If the program itself has a param named `allow`, the entry is meant for the program. The entry then stays in `parameters`, and no
        complaint is turned off.
        """
        is_param = "allow" in program.program_ir.parameters or "allow" in signature_of(program).parameters
        return cls.of(checker, None if is_param else parameters.pop("allow", None), known)

    def fail(self, name: str, missing: str, remedy: str) -> None:
        """Raise NothingChecked, unless the test allows `name`. `missing` says what is wrong, and `remedy` how to correct it."""
        if name not in self.allow:
            raise NothingChecked(f"{self.checker} checked nothing: {missing}", hint=hint_for(name, remedy))

    def doubt(self, name: str, weakness: str, remedy: str) -> None:
        """Raise DoubtfulTest, unless the test allows `name`. `weakness` says what is wrong, and `remedy` how to correct it."""
        if name not in self.allow:
            raise DoubtfulTest(f"{self.checker} checked little: {weakness}", hint=hint_for(name, remedy))


def hint_for(name: str, remedy: str) -> str:
    """Return a hint that gives the remedy, and says how to allow the complaint `name` instead."""
    return f'{remedy}; if you intend this, give allow="{name}"'

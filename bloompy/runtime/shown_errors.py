"""`ShownErrors` gives the errors of a program the form in which logs, pages and other nodes may get them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from attrs import frozen

from bloompy.errors.private_values import may_quote_values, without_values

if TYPE_CHECKING:
    from bloompy.engine.machine import Machine


@frozen
class ShownErrors:
    """Leaves errors as they are, unless the user's program has private columns or params.

    Attributes:
        hides_values: whether it has those.
    """

    hides_values: bool = False

    @classmethod
    def of(cls, machine: Machine) -> ShownErrors:
        """Return the instance for the program of a machine."""
        from bloompy.language.analysis.private_data_flow import user_declares_private  # imported late, because clients have no program

        return cls(user_declares_private(machine.program, machine.program_class))

    def __call__(self, error: BaseException) -> BaseException:
        """Return the form of an error that comes from a rule, a row or a function of the user."""
        return without_values(error) if self.hides_values else error

    def of_any_cause(self, error: BaseException) -> BaseException:
        """Return the form of an error that may also be about the server, such as a full disk. Such an error keeps its text."""
        return self(error) if may_quote_values(error) else error

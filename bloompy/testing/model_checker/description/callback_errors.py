"""Carries an error of the user's functions, such as a failed `assert` in a property, to the search that knows the run."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from bloompy.base.runner_signals import is_skip, is_verdict
from bloompy.errors import UsageError
from bloompy.errors.rule_notes import rule_lines

if TYPE_CHECKING:
    from bloompy.testing.model_checker.description.properties import Property


class CallbackError(Exception):
    """A function of the user has raised an error. The caller of the function says where, with `states` or `local`.

    Attributes:
        error: that error.
        prop: the property whose predicate the function is, or None.
        states: the state that the function was asked about, or the states before and after a step.
        local: for a `when=`, the numbers of the node and of its local state.
    """

    def __init__(self, title: str, error: BaseException) -> None:
        text = f"{title} raised {type(error).__name__}: {error}".removesuffix(": ")
        super().__init__("\n".join([text, *rule_lines(error)]))
        self.error = error
        self.prop: Property | None = None
        self.states: tuple[Any, ...] = ()
        self.local: tuple[int, int] | None = None


def call_back[T](title: str, function: Callable[..., T], *arguments: Any) -> T:
    """Call a function of the user, which reports name by `title`.

    Raises:
        CallbackError: the function has raised an error.
        UsageError: the function uses bloompy wrongly. That needs no run.
    """
    __tracebackhide__ = True
    try:
        return function(*arguments)
    except BaseException as error:  # The error of `pytest.fail` is not an `Exception`.
        # A skip becomes such an error, too. It then ends the test only if the search meets no failure first.
        if (is_verdict(error) or is_skip(error)) and not isinstance(error, UsageError):
            raise CallbackError(title, error) from error
        raise

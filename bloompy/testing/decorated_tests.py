"""Wraps a test function, so that a call runs the searches of its decorators.

Each decorator adds one `Search`. If a test has several, pytest makes an item of each, and a direct call runs them from top to bottom.
"""

from __future__ import annotations

import functools
import inspect
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar

from attrs import evolve, frozen

from bloompy.base.failed_checks import is_failure
from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.interrupts import InterruptHold, stopping_point
from bloompy.base.progress_line import progress_to
from bloompy.base.signatures import signature_of
from bloompy.errors import UsageError
from bloompy.sim.schedule import decode_token
from bloompy.testing import regression_file
from bloompy.testing.fault_search.running import DECORATED, IS_DECORATOR_RUNNING
from bloompy.testing.passed_test_display import showing_pass
from bloompy.testing.regression_file import Regression
from bloompy.testing.runner_session import Session, current
from bloompy.testing.subtests_in_searches import refusing_subtests

type Body = Callable[[Any], object]
"""A test whose other arguments are filled in. It takes only the simulation or the model."""

_DECORATION = "bloompy_decoration"
"""The name of the attribute in which a wrapper stores its `DecoratedTest`."""


@frozen(kw_only=True, eq=False)
class Search(ABC):
    """What one decorator does with a test.

    Attributes:
        decorator: the name of the decorator.
        parameter: the parameter of the test that the search fills, "sim" or "model".
        is_simulated: whether the runs are simulations. Otherwise they are the runs of a model, which have other replay tokens.
        given: values for further parameters of the test.
        options: arguments of the `Simulation` or the `Model`.
    """

    decorator: ClassVar[str]
    parameter: ClassVar[str]
    is_simulated: ClassVar[bool]
    given: Mapping[str, Any] = {}
    options: Mapping[str, Any] = {}

    @abstractmethod
    def run(self, body: Body, session: Session, name: str, saved: Sequence[Regression]) -> None:
        """Repeat the saved runs, and then search. Raise the error of a failing run. `name` lets the user run the test again."""

    def simulation_test(self, body: Body) -> Body:
        """Return the function that makes one run in a simulation."""
        return body

    def takes(self, token: str) -> bool:
        """Return whether a replay token is for this kind of search. Every search takes a damaged token, and reports the damage."""
        try:
            return isinstance(decode_token(token), list) == self.is_simulated
        except UsageError:
            return True


class DecoratedTest:
    """A test function with its searches.

    Attributes:
        function: the function without our decorators.
        searches: the searches from top to bottom, by their names in pytest's ids: "exhaustive", and for a second one "exhaustive2".
        wrapper: the function that replaces the test.
    """

    def __init__(self, function: Callable[..., Any], searches: Sequence[Search]) -> None:
        self.function = function
        self.searches: dict[str, Search] = {}
        for search in searches:
            number = 1 + sum(other.decorator == search.decorator for other in self.searches.values())
            self.searches[f"{search.decorator}{number if number > 1 else ''}"] = search
        # No caller gives the parameters that all searches fill. So pytest must not look for fixtures with these names.
        self._hidden = set.intersection(*({search.parameter, *search.given} for search in searches))
        self.wrapper = self._new_wrapper()

    @property
    def simulated_search(self) -> Search | None:
        """The topmost search whose runs are simulations, if there is one."""
        return next((search for search in self.searches.values() if search.is_simulated), None)

    def body(self, search: Search, arguments: Sequence[Any], named: Mapping[str, Any]) -> Body:
        """Return the test with the caller's arguments, such as fixtures. The values of the search's `given` replace them."""
        function = self.function
        if clashes := sorted(self._hidden.intersection(named)):
            raise UsageError(f"{function.__qualname__} gets `{clashes[0]}` from its decorator", hint="leave it out of the call")
        hidden = self._hidden
        parameters = signature_of(function).parameters.values()
        positional = [parameter.name for parameter in parameters if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD]

        def call(subject: Any) -> object:
            __tracebackhide__ = True
            filled = {**search.given, search.parameter: subject}
            values = list(arguments)
            for position, name in enumerate(positional):
                if name in filled and position < len(values):
                    if name in hidden:
                        values.insert(position, filled.pop(name))
                    else:
                        values[position] = filled.pop(name)
            return function(*values, **{**named, **filled})

        call.__name__ = function.__name__
        return call

    def _new_wrapper(self) -> Callable[..., None]:
        """Return a function that looks like the test without the hidden parameters, but runs the searches."""
        function = self.function

        @functools.wraps(function)
        def wrapper(*arguments: Any, **named: Any) -> None:
            __tracebackhide__ = True
            with InterruptHold(is_atomic=False), refusing_subtests(arguments):
                try:
                    with IS_DECORATOR_RUNNING.set(True), progress_to(current().progress), showing_pass(function.__name__):
                        self._run_searches(arguments, named)
                except BaseException as error:
                    if is_failure(error):
                        _stop_session_if_pressed()
                    raise

        signature = signature_of(function)
        visible = [parameter for parameter in signature.parameters.values() if parameter.name not in self._hidden]
        wrapper.__signature__ = signature.replace(parameters=visible)  # type: ignore[attr-defined]  # `inspect` reads it.
        setattr(wrapper, _DECORATION, self)
        # `campaign`, `run_once` and `fork` call this attribute with a simulation.
        search = self.simulated_search
        if search is None or (search.parameter == "sim" and not search.given):
            setattr(wrapper, DECORATED, function)
        else:
            setattr(wrapper, DECORATED, search.simulation_test(self.body(search, (), {})))
        return wrapper

    def _run_searches(self, arguments: Sequence[Any], named: Mapping[str, Any]) -> None:
        """Run the search of pytest's current item. If the item has none of ours, run all searches."""
        __tracebackhide__ = True
        session, name = _session_and_name(self.function)
        if (arguments or named) and "model" in self._hidden and not session.under_pytest:
            session = evolve(session, arguments=self._arguments_text(arguments, named))
        chosen = {label: search for label, search in self.searches.items() if search is session.search} or self.searches
        if session.replay is not None and len(self.searches) > 1:
            chosen = {label: search for label, search in chosen.items() if search.takes(session.replay)}
            if not chosen:
                session.skip("the token of --bloompy-replay belongs to another kind of search")
        for label, search in chosen.items():
            is_replay = session.replay is not None and search.takes(session.replay)
            search.run(self.body(search, arguments, named), session, name, () if is_replay else self._saved_runs(session, label))
            try:
                stopping_point()
            except KeyboardInterrupt as interrupt:
                interrupt.add_note(f"Interrupted after the search of @{search.decorator} had ended without a failure.")
                raise

    def _arguments_text(self, arguments: Sequence[Any], named: Mapping[str, Any]) -> str:
        """Return the arguments of a call as `replay` takes them, such as ", program=Shop"."""
        visible = [name for name in signature_of(self.function).parameters if name not in self._hidden]
        values = {**dict(zip(visible, arguments, strict=False)), **named}
        return "".join(f", {name}={getattr(value, '__name__', None) or repr(value)}" for name, value in values.items() if name != "self")

    def _saved_runs(self, session: Session, label: str) -> list[Regression]:
        """Return the runs that the regression file has for one search."""
        path, name = session.regression_location()
        if len(self.searches) == 1:
            return regression_file.of_test(path, name)
        # A run that was saved before the test got its second decorator has no label in its name.
        plain_name = name.removesuffix(f"[{label}]")
        saved = [*regression_file.of_test(path, plain_name), *regression_file.of_test(path, f"{plain_name}[{label}]")]
        return [run for run in saved if self.searches[label].takes(run.token)]


def _stop_session_if_pressed() -> None:
    """Let a waiting Ctrl-C end the session after the current test. A KeyboardInterrupt would replace the failure of that test."""
    try:
        stopping_point()
    except KeyboardInterrupt:
        current().stop("Ctrl-C while reporting a failure")


def decoration_of(test: object) -> DecoratedTest | None:
    """Return the function and the searches of a decorated test or method. Return None for anything else."""
    decorated = getattr(test, _DECORATION, None)
    return decorated if isinstance(decorated, DecoratedTest) else None


def describes_model(function: Callable[..., Any]) -> bool:
    """Return whether a test takes a `model`. Beside a parameter `sim`, that name is an ordinary fixture."""
    if not callable(function):
        return False
    decorated = decoration_of(function)
    parameters = signature_of(function if decorated is None else decorated.function).parameters
    return "model" in parameters and "sim" not in parameters


def with_search(function: Callable[..., Any], search: Search) -> Any:
    """Return a wrapper that runs a search of a test, and then the searches that the test has already.

    Raises:
        UsageError: `function` is not a plain function with the parameters that the search fills.
    """
    inner = decoration_of(function)
    if inner is None or any(other.parameter != search.parameter for other in inner.searches.values()):
        _check_function(function, search)
        return DecoratedTest(function, [search]).wrapper
    if function is not inner.wrapper:
        message = f"another decorator wraps {inner.function.__qualname__} between @{search.decorator} and @{next(iter(inner.searches))}"
        raise UsageError(message, hint="move it above or below both")
    _check_function(inner.function, search)
    wrapper = DecoratedTest(inner.function, [search, *inner.searches.values()]).wrapper
    # A marker of pytest between two decorators is an attribute of the inner wrapper.
    vars(wrapper).update({name: value for name, value in vars(function).items() if name not in ("__signature__", _DECORATION, DECORATED)})
    return wrapper


def _check_function(function: Callable[..., Any], search: Search) -> None:
    """Raise UsageError unless `function` is a plain function with the parameters that a search fills."""
    if not callable(function):
        raise UsageError(
            f"{function!r:.80} is not a test", hint="pass the decorator's options as keyword arguments, as in @random_faults(runs=100)"
        )
    name = function.__qualname__
    parameters = signature_of(function).parameters
    if search.parameter not in parameters:
        hint = "add it: the decorator gives its argument by name"
        if describes_model(function):
            hint = f"@{search.decorator} cannot run a test of a `model`; use @random_faults or @exhaustive"
        raise UsageError(f"{name} has no parameter `{search.parameter}`", hint=hint)
    if inspect.iscoroutinefunction(function):
        raise UsageError(f"{name} is a coroutine function", hint="write a plain function, and start clients that wait by sim.spawn(…)")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise UsageError(f"{name} has a `yield`, so its code would never run", hint="write a plain function")
    others = [other for other in parameters if other != search.parameter]
    takes_any = any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters.values())
    for given in search.given:
        if given == search.parameter or (given not in others and not takes_any):
            hint = did_you_mean(given, others, "give the test a parameter with a default for each size")
            raise UsageError(f"given= of @{search.decorator} names {given!r}, but {name} has no such parameter to fill", hint=hint)


def _session_and_name(function: Callable[..., Any]) -> tuple[Session, str]:
    """Return the current session, and the name under which the user can run this test again.

    Outside pytest, the session does not know the test. Then a copy is returned, with the file and name taken from `function`.
    """
    session = current()
    if session.test is not None:
        _, node_id = session.test
        return session, node_id
    file = Path(inspect.getsourcefile(function) or "tests.py")
    name = function.__qualname__.replace(".<locals>.", ".")
    return evolve(session, test=(file, f"{file.name}::{name.replace('.', '::')}")), name

"""Decorators that run a simulation test many times.

    @random_faults(runs=200, faults=Faults.mix(crashes=2))
    def test_agreement(sim):
        ...

The decorators work on pytest's test functions and methods. You can combine them with other fixtures and with `parametrize`.
You can also call a decorated function yourself. Only `sim` is new in every run: other fixtures are made once.

A test with `sim` first repeats the runs that are saved for it in the regression file, and then searches for a new failing run.
If a run fails, the test *shrinks* it: it looks for a simpler run that still fails. It then raises that run's error, with a report attached.
`runner_session.py` supplies the options of pytest's command line.
"""

from __future__ import annotations

import functools
import inspect
import sys
import warnings
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, TypeVar, overload

from attrs import evolve, frozen

from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.markup import html_markup, result_cards
from bloompy.base.notebook_cells import shows_html
from bloompy.base.progress_line import progress_to
from bloompy.base.signatures import signature_of
from bloompy.errors import IncompleteExploration, UsageError
from bloompy.errors.cell_tracebacks import are_tracebacks_shortened, show_below
from bloompy.search import failure_report
from bloompy.search.campaign import Campaign, campaign
from bloompy.search.running import DECORATED, Outcome, Plan, Test, check_deterministic, plan_of, run_once
from bloompy.search.shrinking import Shrunk, shrink
from bloompy.sim.argument_checks import check_count
from bloompy.sim.faults import Faults, check_faults
from bloompy.sim.simulation import Simulation
from bloompy.sim.vacuity.weak_tests import warning_at
from bloompy.testing import regression_file
from bloompy.testing.passed_test_display import showing_pass
from bloompy.testing.replaying import MODEL_OPTIONS
from bloompy.testing.runner_session import Session, current

F = TypeVar("F", bound=Callable[..., Any])

OPTIONS = "bloompy_options"
"""The name of the attribute in which a decorated test stores its extra arguments for `Simulation`."""

RUNS = 100
"""How many runs a test has by default."""

_LONG_CAMPAIGN_S = 10.0
"""If a campaign takes this long, the user may want to know whether it used all cores."""


@frozen(kw_only=True)
class DecoratorSettings:
    """The arguments of a decorator.

    Attributes:
        runs, faults, first_seed, time_limit_s: the number of runs, the faults to choose from, the first run's seed, and the time after
            which no new run begins.
        processes: how many processes make the runs, or None to let the campaign decide.
        options: extra arguments for `Simulation`.
    """

    runs: int = RUNS
    faults: Faults | None = None
    first_seed: int = 0
    time_limit_s: float | None = None
    processes: int | None = None
    options: Mapping[str, Any] = {}


@overload
def random_faults(function: F) -> F: ...
@overload
def random_faults(
    *,
    runs: int = ...,
    faults: Faults | None = ...,
    first_seed: int = ...,
    time_limit_s: float | None = ...,
    processes: int | None = ...,
    **options: Any,
) -> Callable[[F], F]: ...
def random_faults(
    function: Any = None,
    *,
    runs: int = RUNS,
    faults: Faults | None = None,
    first_seed: int = 0,
    time_limit_s: float | None = None,
    processes: int | None = None,
    **options: Any,
) -> Any:
    """Run a test many times, each time with a different seed and different random faults.

    bloompy shrinks the first failing run. The test also fails if a condition of `sim.sometimes` was true in no run, or if a kind of fault
    that you asked for never happened.

    Args:
        function: a test with a parameter `sim`.
        runs: how many runs to make. The first one has no faults.
        faults: the faults to choose from. By default, `Faults.mix()`.
        first_seed: the seed of the first run. Each further run adds one.
        time_limit_s: begin no new run after this many seconds. Under pytest, the test's next search continues one that was ended so.
        processes: how many forked processes make the runs. The result does not depend on it. By default, a long test uses all cores
            as long as its runs have no side effects. With a number, a run's changes to fixtures and other objects may be lost.
        **options: more arguments of `Simulation`, such as `latency_s`.
    """
    check_count("runs", runs, 1)
    if processes is not None:
        check_count("processes", processes, 1)
    check_faults("random_faults", faults)
    _check_options("random_faults", options)
    settings = DecoratorSettings(
        runs=runs, faults=faults, first_seed=first_seed, time_limit_s=time_limit_s, processes=processes, options=options
    )

    def search(test: Test, session: Session, name: str) -> None:
        __tracebackhide__ = True
        _run_campaign(test, settings, session, name)

    return _decorate(function, search, settings)


@overload
def lineage_driven(function: F) -> F: ...
@overload
def lineage_driven(
    *,
    end_of_faults_s: float = ...,
    crashes: int = ...,
    omissions: bool = ...,
    max_runs: int = ...,
    seed: int = ...,
    prove: bool = ...,
    allow: str | Iterable[str] = ...,
    **options: Any,
) -> Callable[[F], F]: ...
def lineage_driven(
    function: Any = None,
    *,
    end_of_faults_s: float = 1.0,
    crashes: int = 0,
    omissions: bool = True,
    max_runs: int = 1_000,
    seed: int = 0,
    prove: bool = True,
    allow: str | Iterable[str] = (),
    **options: Any,
) -> Any:
    """Run a test with lineage-driven fault injection.

    The search finds the messages and nodes that the test's result depends on, and aims the faults at them first.

    At its end, the test names the result with `bloompy.sim.lineage.expect`. The test passes if no faults within the limits can break the
    result. It fails if `max_runs` runs are too few to show that, or if there are no messages that a fault could affect.

    Args:
        function: a test with a parameter `sim`.
        end_of_faults_s: all faults happen before this time.
        crashes: how many nodes may crash. They stay down.
        omissions: whether messages can be lost.
        max_runs: how many runs to make at most.
        seed, **options: arguments of `Simulation`.
        prove: with False, the test passes once the search has tried all faults that the known dependencies suggest. That is not a proof.
        allow: the names of complaints to turn off. The search complains if its settings leave it little or nothing to test.
            See `bloompy.sim.lineage.lineage_driven`.
    """
    _check_options("lineage_driven", options)
    settings = DecoratorSettings(first_seed=seed, options=options)

    def search(test: Test, session: Session, name: str) -> None:
        """Run the lineage-driven search, and raise if it finds a failing run or does not finish."""
        __tracebackhide__ = True
        from bloompy.search.lineage import search as lineage  # Imported here, because few tests need it.

        result = lineage.lineage_driven(
            test,
            end_of_faults_s=end_of_faults_s,
            crashes=crashes,
            omissions=omissions,
            max_runs=max_runs,
            seed=seed,
            prove=prove,
            allow=allow,
            **options,
        )
        session.on_search_end(str(result).splitlines()[0], False, False)
        if result.schedule is not None:
            outcome = run_once(test, Plan(seed=seed, schedule=result.schedule, options=options))
            origin = f"run {result.runs:,} of the lineage-driven search failed"
            if not outcome.failed:
                # Replaying the schedule does not reproduce the failure. The failure occurs only if the faults come at the same times as in
                # the search. So report the search's own run, which cannot be shrunk or repeated.
                outcome = evolve(outcome, error=result.error, sim=result.sim)
                raise _reported_error(None, outcome, session, name, origin)
            shrunk = shrink(test, outcome)
            raise _reported_error(test, shrunk.outcome, session, name, origin, shrunk)
        if not result:
            hint = "raise max_runs, or lower crashes or end_of_faults_s; or give prove=False, to try only the faults that lineage suggests"
            raise IncompleteExploration(str(result), hint=hint)
        session.covered(result.checked)

    return _decorate(function, search, settings)


@overload
def exhaustive(function: F) -> F: ...
@overload
def exhaustive(
    *,
    states: int | None = ...,
    reduce: bool = ...,
    max_states: int | None = ...,
    limit_s: float | None = ...,
    walks: int | None = ...,
    seed: int = ...,
    thorough: bool = ...,
    **options: Any,
) -> Callable[[F], F]: ...
def exhaustive(
    function: Any = None,
    *,
    states: int | None = None,
    reduce: bool = False,
    max_states: int | None = None,
    limit_s: float | None = None,
    walks: int | None = None,
    seed: int = 0,
    thorough: bool = False,
    **options: Any,
) -> Any:
    """Check every state that a small cluster can reach (see `bloompy.sim.exploring`).

        @exhaustive(network="set", states=56)
        def test_two_phase_commit(model):
            model.add(Manager, "tm", rms=("rm1", "rm2"))
            model.always("consistent", lambda view: len({row.what for _, row in view.all("outcome")}) < 2)

    Args:
        states: the expected number of states. The test fails if there are more or fewer.
        reduce, max_states, limit_s: whether to use partial-order reduction, and the limits of the search in states and in seconds.
            See `Model.explore`.
        walks, seed: how many random walks follow if the search reaches a limit, and their seed.
        thorough: let the second searches, which try what the model leaves out, visit all their states.
        **options: arguments of the `Model` that the test gets, such as `allow="no timers"`.
    """

    def decorate(function: F) -> F:
        """Wrap a test so that it gets a new `Model`, which is then explored."""
        call = _caller_with_argument(function, "model")

        def run(arguments: tuple[Any, ...], named: dict[str, Any]) -> None:
            """Let the test build the model, explore all its states, and raise if a property or the number of states is wrong."""
            __tracebackhide__ = True
            from bloompy.checker import Model
            from bloompy.checker.search.model_search import SearchOptions
            from bloompy.testing.exhaustive_runs import ExhaustiveRun

            model = Model(**options)
            if states is not None:
                model.allow |= {"no properties"}  # the number of states is what this test checks
            call(model, arguments, named)
            session, name = _session_and_name(function)
            search_options = SearchOptions(reduce=reduce, max_states=max_states, limit_s=limit_s, walks=walks, seed=seed, thorough=thorough)
            ExhaustiveRun(model, session, name, *_regression_location(session)).check(search_options, states)

        wrapper = _wrapper_without_parameter(function, "model", run)
        setattr(wrapper, MODEL_OPTIONS, options)
        return wrapper

    return decorate if function is None else decorate(function)


def _check_options(decorator: str, options: Mapping[str, Any]) -> None:
    """Raise UsageError for an option that is not an argument of `Simulation`. `decorator` is the name of a decorator in this module."""
    simulation_parameters = signature_of(Simulation).parameters
    decorator_parameters = signature_of(globals()[decorator]).parameters.values()
    decorator_keywords = [parameter.name for parameter in decorator_parameters if parameter.kind is parameter.KEYWORD_ONLY]
    for name in options:
        if name not in simulation_parameters:
            if hasattr(Faults(), name):
                hint = f"write faults=Faults({name}=…)"
            else:
                valid_names = [*decorator_keywords, *simulation_parameters]
                hint = did_you_mean(name, valid_names, f"the options are {', '.join(dict.fromkeys(valid_names))}")
            raise UsageError(f"neither @{decorator} nor Simulation has an argument {name!r}", hint=hint)


def _decorate(function: Any, search: Callable[[Test, Session, str], None], settings: DecoratorSettings) -> Any:
    """Wrap a test so that it repeats its saved runs, and then calls `search`. With `--bloompy-replay`, the test makes only that run.

    Args:
        function: the test. If it is None, the decorator was written with arguments, and this function returns the actual decorator.
        search: looks for a failing run, and raises its error. It takes the test, the session and the name of the test.
        settings: the arguments of the decorator.
    """

    def decorate(function: F) -> F:
        """Return the wrapped test. It also stores the options, so that `bloompy ui` can make the same simulation."""
        call = _caller_with_argument(function, "sim")

        def run(arguments: tuple[Any, ...], named: dict[str, Any]) -> None:
            """Run the whole test once. `arguments` and `named` are the arguments from the caller, such as fixtures."""
            __tracebackhide__ = True
            session, name = _session_and_name(function)

            def test(sim: Any) -> object:
                __tracebackhide__ = True
                return call(sim, arguments, named)

            test.__name__ = function.__name__
            if session.replay is not None:
                _repeat_run(test, session, name, session.replay, settings, "the run of --bloompy-replay")
                return
            path, name_in_file = _regression_location(session)
            for saved in regression_file.of_test(path, name_in_file):
                # Parse the token first, so that the error for a damaged token can name its line in the file.
                try:
                    plan_of(saved.token)
                except UsageError as error:
                    hint = f"{error.hint}; or delete the paragraph to forget the run"
                    raise UsageError(f"{path}, line {saved.line}: {error.message}", hint=hint) from None
                _repeat_run(test, session, name, saved.token, settings, f"a run saved in {path.name}")
            search(test, session, name)

        wrapper = _wrapper_without_parameter(function, "sim", run)
        setattr(wrapper, OPTIONS, settings.options)
        return wrapper

    return decorate if function is None else decorate(function)


def _caller_with_argument(function: Callable[..., Any], name: str) -> Callable[[Any, tuple[Any, ...], dict[str, Any]], object]:
    """Return a function that calls the test `function`, and fills in its parameter `name`.

    The returned function takes the value for that parameter, the other positional arguments, and the keyword arguments.

    Raises:
        UsageError: `function` is not a plain function with such a parameter.
    """
    if not callable(function):
        raise UsageError(f"{function!r:.80} is not a test", hint="name the options of a decorator, as in @random_faults(runs=100)")
    parameters = signature_of(function).parameters
    if name not in parameters:
        raise UsageError(f"{function.__qualname__} has no parameter `{name}`", hint="add it: the decorator gives its argument by name")
    if inspect.iscoroutinefunction(function):
        hint = "write a plain function, and start clients that wait by sim.spawn(…)"
        raise UsageError(f"{function.__qualname__} is a coroutine function", hint=hint)
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise UsageError(f"{function.__qualname__} has a `yield`, so its code would never run", hint="write a plain function")
    position = list(parameters).index(name)

    def call(value: Any, arguments: tuple[Any, ...], named: dict[str, Any]) -> object:
        __tracebackhide__ = True
        if len(arguments) > position:
            return function(*arguments[:position], value, *arguments[position:], **named)
        return function(*arguments, **{name: value}, **named)

    return call


def _wrapper_without_parameter(function: F, parameter: str, run: Callable[[tuple[Any, ...], dict[str, Any]], None]) -> F:
    """Return a wrapper that looks like `function`, but calls `run` with its positional and keyword arguments.

    The wrapper's signature lacks `parameter`, so that pytest does not look for a fixture of that name.
    """

    @functools.wraps(function)
    def wrapper(*arguments: Any, **named: Any) -> None:
        __tracebackhide__ = True
        frame = sys._getframe()
        # Warnings about a weak test must point to the test, and not to the line of pytest that called it.
        test_code = getattr(inspect.unwrap(function), "__code__", frame.f_code)
        with warning_at(frame, test_code), progress_to(current().progress), showing_pass(function.__name__):
            run(arguments, named)

    signature = signature_of(function)
    other_parameters = [declared for declared in signature.parameters.values() if declared.name != parameter]
    wrapper.__signature__ = signature.replace(parameters=other_parameters)  # type: ignore[attr-defined]
    setattr(wrapper, DECORATED, function)
    return wrapper  # type: ignore[return-value]


def _run_campaign(test: Test, settings: DecoratorSettings, session: Session, name: str) -> None:
    """Run the campaign of `random_faults`: many runs with random faults. Command-line options override the decorator's arguments."""
    __tracebackhide__ = True
    first_seed = settings.first_seed if session.first_seed is None else session.first_seed
    runs = settings.runs if session.runs is None else session.runs
    if session.twice:
        check_deterministic(test, Plan(seed=first_seed, options=settings.options))
        check_deterministic(test, Plan(seed=first_seed + 1, faults=settings.faults or Faults.mix(), options=settings.options))
    result = campaign(
        test,
        runs=runs,
        first_seed=first_seed,
        faults=settings.faults,
        time_limit_s=settings.time_limit_s,
        options=settings.options,
        on_run=session.progress,
        processes=settings.processes,
        archive_path=None if settings.time_limit_s is None else session.archive_path(),
    )
    session.on_search_end(_campaign_text(result), result.interrupted, result.out_of_time)
    _conclude_campaign(test, result, session, name, settings)


def _campaign_text(result: Campaign) -> str:
    """Return the line that pytest prints about a campaign. For a long campaign, it also says how many processes made the runs."""
    if result.seconds < _LONG_CAMPAIGN_S:
        return str(result)
    if result.why_one_process:
        return f"{result}; in one process, because {result.why_one_process}"
    return f"{result}; in {result.processes} processes"


def _conclude_campaign(test: Test, result: Campaign, session: Session, name: str, settings: DecoratorSettings) -> None:
    """Raise the failure that a campaign found, with its report.

    If there was no failure, check that the requested faults and the `sometimes` conditions have occurred.
    """
    __tracebackhide__ = True
    if result.interrupted:
        if result.failure is None:
            raise KeyboardInterrupt(f"after {result}")
        session.stop("Ctrl-C while shrinking a failing run")
    if result.failure is not None:
        shrunk = result.failure
        origin = f"run {result.runs:,} failed (seed {shrunk.before.plan.seed})"
        raise _reported_error(test, shrunk.outcome, session, name, origin, shrunk)
    # If --bloompy-runs cut the campaign short, it need not reach every `sometimes` or inject every kind of fault.
    if result.runs >= settings.runs or session.runs is None:
        result.check(every_kind=settings.faults is not None)
    session.covered(result.coverage)


def _repeat_run(test: Test, session: Session, name: str, token: str, settings: DecoratorSettings, source: str) -> None:
    """Repeat the run of a replay token, and raise its error if it fails. Warn if the run passes but none of its recorded faults occurred.

    `source` says where the token came from, for the report.
    """
    __tracebackhide__ = True
    plan = plan_of(token, options=settings.options)
    outcome = check_deterministic(test, plan) if session.twice else run_once(test, plan)
    if not outcome.failed and plan.schedule is not None and plan.schedule.faults and not outcome.schedule.faults:
        message = f"{name} passed in {source}, but none of that run's faults occurred, such as: {plan.schedule.faults[0].words}"
        warnings.warn(f"{message}. The run no longer tests anything: delete it, or search for a new one", stacklevel=2)
    if outcome.failed:
        # The run is already known, so it is not saved again.
        raise _reported_error(test, outcome, evolve(session, save=False), name, f"{source} failed")


def _reported_error(
    test: Test | None, outcome: Outcome, session: Session, name: str, origin: str, shrunk: Shrunk | None = None
) -> BaseException:
    """Attach a report to the error of a failing run, and return the error for the caller to raise.

    This also shortens the traceback, and saves the run in the regression file if the session asks for that.

    Args:
        test: the function that repeats the run, or None if the run cannot be repeated.
        outcome: the failing run.
        session: the command-line options, and the callback that stores the run for the user to look at.
        name: the name under which the user can run the test again.
        origin: a sentence that says how the run was found.
        shrunk: the result of shrinking, or None if the run was not shrunk.
    """
    error = outcome.error
    assert error is not None
    shrinking = failure_report.shrinking_summary(shrunk) if shrunk is not None else ""
    report = failure_report.report_of(outcome, origin, name, shrunk=shrinking, under_pytest=session.under_pytest, function=test)
    report = evolve(report, note=failure_report.unfinished_fault_note(shrunk.before, outcome) if shrunk is not None else "")
    report = evolve(report, page=session.show(test, outcome, report, shrunk))
    setattr(error, failure_report.REPORT, report)
    if not session.under_pytest:
        error.add_note(str(report))
        if shows_html():
            html = html_markup.framed(result_cards.remarks(report.origin, report.shrunk), report._sections())
            show_below(error, html, replaces=[str(report)])
    if session.save:
        path, name_in_file = _regression_location(session)
        headline = f"{type(error).__name__}: {error}".splitlines()[0]
        regression_file.save(
            path, regression_file.Regression(name_in_file, report.word, (headline, *failure_report.fault_lines(report.schedule)))
        )
    if not session.full_traceback and not are_tracebacks_shortened():
        failure_report.shorten_tracebacks(error)
    return error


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


def _regression_location(session: Session) -> tuple[Path, str]:
    """Return the path of the current test's regression file, and the test's name in that file, such as "test_x.py::test_y"."""
    assert session.test is not None
    file, name = session.test
    return file.with_name(session.regressions), f"{file.name}::{name.partition('::')[2]}"

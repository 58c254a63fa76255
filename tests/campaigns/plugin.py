"""The marker `campaign`, the fixture `seeds` and the option `--seeds`.

A campaign is a test that can always be run longer: with more seeds, random programs, mutants or kills. Its marker gives the small size
at which CI runs it, and the long form (`python -m tests.campaigns`) runs it with other seeds:

    @pytest.mark.campaign(size=12, regressions=[223])
    def test_random_flows(seeds):
        for seed in seeds:
            ...

Every test with Hypothesis' `@given` is a campaign, too. With `--seeds`, it draws all its examples anew for each seed.
"""

from __future__ import annotations

import argparse
import inspect
import shlex
from collections.abc import Generator, Sequence

import hypothesis
import pytest

from tests.campaigns.seeds import Seeds

SEEDS = pytest.StashKey[Seeds]()
"""The seeds of a campaign, in the stash of its test."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--seeds", metavar="FIRST[:STOP]", type=seed_range, help="run campaigns with this seed, or with those from FIRST up to STOP")


def seed_range(text: str) -> range:
    """Parse the value of `--seeds`."""
    first, colon, stop = text.partition(":")
    if first.isdecimal() and not colon:
        return range(int(first), int(first) + 1)
    if first.isdecimal() and stop.isdecimal() and int(first) < int(stop):
        return range(int(first), int(stop))
    raise argparse.ArgumentTypeError(f"{text!r} is not a seed such as 56, or a range of seeds such as 100:200")


def seeds_of_ci(*, size: int, regressions: Sequence[int] = ()) -> Seeds:
    """Return the seeds that the arguments of a marker `campaign` stand for."""
    return Seeds(0, size, tuple(regressions))


def is_property(item: pytest.Item) -> bool:
    """Return whether Hypothesis draws the arguments of this test."""
    return isinstance(item, pytest.Function) and hypothesis.is_hypothesis_test(item.obj)


@pytest.hookimpl(tryfirst=True)  # before `-m` selects tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Give each campaign its seeds."""
    chosen: range | None = config.getoption("--seeds")
    for item in items:
        if is_property(item) and not item.get_closest_marker("campaign"):
            item.add_marker(pytest.mark.campaign(size=1))
        marker = item.get_closest_marker("campaign")
        if marker is None:
            continue
        if not is_property(item) and "seeds" not in getattr(item, "fixturenames", ()):
            raise pytest.UsageError(f"{item.nodeid} is marked as a campaign, but does not use the fixture `seeds`. Loop over it.")
        if chosen is None:
            item.stash[SEEDS] = seeds_of_ci(*marker.args, **marker.kwargs)
        else:
            item.stash[SEEDS] = Seeds(chosen.start, len(chosen), are_fixed=False)


@pytest.fixture
def seeds(request: pytest.FixtureRequest) -> Seeds:
    """The seeds that this campaign must try."""
    if SEEDS not in request.node.stash:
        pytest.fail(f"{request.node.name} uses `seeds`, but has no size. Add @pytest.mark.campaign(size=...).", pytrace=False)
    return request.node.stash[SEEDS]


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a test of Hypothesis once for each fresh seed. With the seeds of CI, pytest calls it as usual."""
    fresh = pyfuncitem.stash.get(SEEDS, None)
    if fresh is None or fresh.are_fixed or not is_property(pyfuncitem):
        return None
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(pyfuncitem.obj).parameters}
    for seed in fresh:
        hypothesis.seed(seed)(pyfuncitem.function)
        pyfuncitem.obj(**arguments)
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the command that repeats a failed campaign to its report."""
    report = yield
    if report.failed and SEEDS in item.stash:
        report.sections.append(("the command that repeats this", command_to_repeat(item.nodeid, item.stash[SEEDS])))
    return report


def command_to_repeat(test: str, tried: Seeds) -> str:
    """Return the command that runs a campaign again with the seeds at which it failed."""
    words = ["python", "-m", "pytest", "-m", "campaign", test]
    # Without `--seeds`, the test also asserts what holds only for the seeds of CI, and that may be what failed.
    if tried.current is not None or not tried.are_fixed:
        words += ["--seeds", tried.to_repeat()]
    return shlex.join(words)

"""A test that fails before or while a node starts still gets its report and its page."""

from itertools import count
from pathlib import Path

import pytest

from bloompy import Bloom, channel, invariant, rule, table
from bloompy.inspection.ui import save
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy.testing import random_faults, run_once
from bloompy.testing.fault_search.running import REPORT
from bloompy_paxos import replicated
from tests.inspection.notebook.shop import Shelf


class Greeter(Bloom):
    hello = channel("@to")
    number = table("value: int")

    @rule
    def greet(self):
        self.hello <~ ((to,) for to in ["a"] if self.step == 1)

    @invariant
    def positive(self):
        (n for n in self.number if n.value < 0)


def fail(*arguments, **options):
    raise ValueError("on purpose")


def failing_instance(program, number: int):
    """Return a function that makes instances of a program, but fails for the instance with this number."""
    numbers = count(1)
    return lambda **options: fail() if next(numbers) == number else program(**options)


def violate(node) -> None:
    node.sim.settle()
    node.number.insert(-1)
    node.sim.settle()


def assert_a_row(node) -> None:
    node.sim.settle()
    assert 1 in node.number


STARTS = {
    "no node": (fail, "ValueError"),
    "unknown param": (lambda sim: sim.add(Greeter, "b", colour=1), "ParameterError"),
    "constructor": (lambda sim: sim.add(fail, "b"), "ValueError"),
    "setup": (lambda sim: sim.add(Greeter, "b", setup=fail), "ValueError"),
    "main": (lambda sim: sim.add(Greeter, "b", main=lambda node: None), "UsageError"),
    "invariant in setup": (lambda sim: sim.add(Greeter, "b", setup=violate), "InvariantViolation"),
    "assertion in setup": (lambda sim: sim.add(Greeter, "b", setup=assert_a_row), "AssertionError"),
    "restart": (lambda sim: sim.add(Greeter, "b").restart(fail), "ValueError"),
    "setup of a group": (lambda sim: sim.add(replicated(Shelf), "b", setup=fail), "ValueError"),
    "second replica": (lambda sim: sim.add(failing_instance(replicated(Shelf), 4), "b"), "ValueError"),
    "second partition": (lambda sim: sim.add(failing_instance(partitioned(Shelf, by="put.item"), 3), "b"), "ValueError"),
}


@pytest.mark.slow
@pytest.mark.parametrize("is_first", [True, False])
@pytest.mark.parametrize("name", STARTS)
def test_the_report_and_the_page_name_the_error(name: str, is_first: bool, tmp_path: Path) -> None:
    start, error_name = STARTS[name]

    def test(sim) -> None:
        if not is_first:
            sim.add(Greeter, "a")
            sim.settle()
        start(sim)

    outcome = run_once(test)
    assert type(outcome.error).__name__ == error_name
    assert error_name in save(outcome, tmp_path / "run.html", test=test, forks=2).read_text(encoding="utf-8")
    with pytest.raises(type(outcome.error)) as raised:
        random_faults(runs=1)(test)()
    assert error_name in getattr(raised.value, REPORT).error


def test_a_node_whose_setup_failed_does_not_run_beside_the_corrected_one() -> None:
    sim = Simulation()
    sim.add(Greeter, "a")
    with pytest.raises(ValueError, match="on purpose"):
        sim.add(Greeter, "b", setup=fail)
    sim.add(Greeter, "b").number.insert(1)
    sim.settle()
    assert sim.link("b", "a").sent == 1
    assert "number(value=1)" in str(sim.why("b", "number", (1,)))

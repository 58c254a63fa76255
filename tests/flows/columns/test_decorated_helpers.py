"""Rules by columns call the methods of a user's subclass, and see through decorators."""

from dataclasses import dataclass
from functools import wraps

import pytest

from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

pytest.importorskip("pyarrow")

SEEN = set()


def decorated(function):
    @wraps(function)
    def wrapper(*arguments):
        return function(*arguments)

    return wrapper


@dataclass(frozen=True, order=True)
class Parity:
    remainder: int


class Sums(Flow, records=True):
    numbers = files("numbers.csv", "n: int")
    sums = interface.output("parity -> total")

    def weight(self, n):
        return n

    @rule
    def add(self):
        self.sums <= ((Parity(r.n % 2), agg.sum(self.weight(r.n))) for r in self.numbers)


class Doubled(Sums):
    @decorated
    def weight(self, n):
        return 2 * super().weight(n)


class Remembering(Sums):
    @decorated
    def weight(self, n):
        SEEN.add(n)
        return len(SEEN)


@pytest.fixture(autouse=True)
def numbers(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "numbers.csv").write_text("n\n" + "1\n2\n3\n4\n" * 100)


def test_a_decorated_override_goes_by_columns():
    flow = Doubled()
    flow.run(small=0)
    assert sorted(map(tuple, flow.sums)) == [(Parity(0), 1200), (Parity(1), 800)]
    assert "by rows" not in str(flow.explain())


def test_state_behind_a_decorator_sends_the_rule_by_rows():
    assert "by rows: calls a function that keeps state in SEEN" in str(Remembering().explain(small=0))

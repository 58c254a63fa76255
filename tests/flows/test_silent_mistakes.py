"""Comparisons that cannot hold as they are meant, and quotes that matter only if a rule reads them."""

import warnings
from contextlib import ExitStack
from functools import cache

import pytest

from bloompy.errors import MisleadingRule
from bloompy_mr import LocalCluster
from bloompy_mr.errors import InputError
from bloompy_mr.flows.job_runner import FlowJobRunner
from tests.flows.harness import imported, saved
from tests.misleading import misleading_rules_accepted

FLOW = """
from datetime import date, datetime
from decimal import Decimal
from bloompy import agg, interface, param, rule, scratch
from bloompy_mr import Flow, files

class Counted(Flow, records=True):
    limit = param(3)
    given = files("a.csv", "text, n: int, price: Decimal, x: float, day: date, time: datetime"{options})
    by_text = scratch("text -> most")
    out = interface.output("-> n: int")

    @rule
    def count(self):
        self.by_text <= ((g.{key}, agg.max(g.price)) for g in self.given)
        self.out <= (agg.count() for g in self.given if {test})
"""


def defined(directory, test, key="text", options=""):
    """Return a flow with this condition, and the errors and warnings of its class."""
    with warnings.catch_warnings(record=True, action="always") as said, misleading_rules_accepted() as errors:
        flow = imported(saved(directory / "counted.py", FLOW.format(test=test, key=key, options=options))).Counted
    assert not [warning for warning in said if "compares" in str(warning.message)]
    return flow, " ".join([*(f"{error.message}; {error.hint}" for error in errors), *(str(warning.message) for warning in said)])


def data(directory, text):
    return saved(directory / "a.csv", f"text,n,price,x,day,time\n{text},1,1,1,2024-01-01,2024-01-01\n")


@pytest.mark.slow
@pytest.mark.parametrize(("test", "words"), [
    ("g.text == g.n", "g.text == g.n compares a text with an int"),
    ("g.text != self.limit", "a text with an int"),
    ('g.n in ("1", "2")', "an int with a text"),
    ("g.n not in self.by_text", "an int with a text"),
    ("any(True for b in self.by_text(text=g.n))", "a text with an int"),
    ('g.day == "2024-01-01"', "a date with a text"),
    ("g.time >= date(2024, 1, 1)", "call .date()"),
    ("g.price * 2 > -0.05", 'write Decimal("-0.05")'),
    ("self.by_text[g.text].most == g.x", "declare both as Decimal"),
])
def test_a_mismatch_is_named_with_its_remedy(tmp_path, test, words):
    assert words in defined(tmp_path, test)[1]


def test_sound_comparisons_give_no_warning(tmp_path):
    test = 'g.price > 0.5 or g.price < g.n < g.x or int(g.text) == g.n or g.time.date() == g.day or g.text == None or g.n in (1, "1")'
    assert defined(tmp_path, test)[1] == ""


@pytest.mark.parametrize("method", ["run", "tick"])
def test_a_run_checks_the_files_of_its_instance(tmp_path, method):
    flow, _ = defined(tmp_path, "g.text == 1")
    with pytest.raises(MisleadingRule, match="g.text == 1 compares a text with an int"):
        getattr(flow(given=data(tmp_path, "1")), method)()


@pytest.fixture(scope="module")
def one_cluster_for_all_runs():
    """Each run that needs jobs would start its own cluster. With `on=`, even the runs that need none would use one."""
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        cluster = cache(lambda: stack.enter_context(LocalCluster()))
        patch.setattr(FlowJobRunner, "_connected", lambda runner, reduces: cluster().client)
        yield


@pytest.mark.slow
@pytest.mark.usefixtures("one_cluster_for_all_runs")
@pytest.mark.parametrize("small", [0, 1 << 20])
@pytest.mark.parametrize("options", ["", ", bad=0.5"])
def test_an_escaped_quote_matters_only_in_a_column_that_rules_read(tmp_path, options, small):
    path = data(tmp_path, r'"say \"hi\" now"')
    flow = defined(tmp_path, "g.n > 0", "n", options)[0](given=path)
    flow.run(small=small)
    assert list(flow.out) == [(1,)]
    with pytest.raises(InputError, match="backslash before a quote"):
        defined(tmp_path, "g.text != 'other'", "n", options)[0](given=path).run(small=small)

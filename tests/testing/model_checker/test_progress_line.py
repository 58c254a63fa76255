"""A long search shows one line of progress in a terminal or a notebook, and nothing anywhere else."""

from __future__ import annotations

import io
import sys
from types import SimpleNamespace

import pytest

from bloompy.errors import UsageError
from bloompy.testing.model_checker.search import model_search
from tests.testing.model_checker.models.two_phase import two_phase


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.fixture(autouse=True)
def every_search_is_long(monkeypatch):
    monkeypatch.setattr(model_search, "PROGRESS_S", 0.0)
    monkeypatch.setattr(model_search, "_PLAIN_SLICE_STATES", 4)


def written_to(stream, monkeypatch, **options):
    monkeypatch.setattr(sys, "stderr", stream)
    assert two_phase(1).explore(**options).ok
    return stream.getvalue()


@pytest.mark.slow
def test_a_terminal_has_one_line_that_is_erased_at_the_end(monkeypatch):
    output = written_to(Terminal(), monkeypatch)
    *updates, last = filter(None, output.split("\r"))
    assert len(updates) > 1
    assert all(update.startswith("exploring: ") and len(update) < 80 for update in updates)
    assert ("\n" in output, last) == (False, " " * len(updates[-1].rstrip()))


@pytest.mark.slow
def test_nothing_is_shown_in_a_file_or_if_the_caller_decides(monkeypatch):
    reports = []
    assert written_to(io.StringIO(), monkeypatch) == ""
    assert written_to(Terminal(), monkeypatch, progress=False) == ""
    assert written_to(Terminal(), monkeypatch, progress=reports.append) == ""
    assert reports


@pytest.mark.slow
def test_a_notebook_has_one_output_that_is_updated_and_emptied(monkeypatch):
    calls = []

    def display(data, raw, display_id):
        calls.append(("new", data["text/plain"]))
        return SimpleNamespace(update=lambda data, raw: calls.append(("update", data["text/plain"])))

    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: SimpleNamespace(kernel=None)))
    monkeypatch.setitem(sys.modules, "IPython.display", SimpleNamespace(display=display))
    assert written_to(Terminal(), monkeypatch) == ""
    assert [kind for kind, _ in calls] == ["new", *["update"] * (len(calls) - 1)]
    assert (calls[1][1].startswith("exploring: "), calls[-1][1]) == (True, "")


def test_a_wrong_progress_is_named():
    with pytest.raises(UsageError, match="progress='yes' is not a function"):
        two_phase(2).explore(progress="yes")

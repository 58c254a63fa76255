"""Steps that stay in `work=`: found by whoever computes the same, in whatever process, and by nobody else."""

from __future__ import annotations

import os
import subprocess
import sys
from functools import cache
from importlib import invalidate_caches
from pathlib import Path
from typing import Any

import pytest

from bloompy import agg, interface, param, rule, scratch
from bloompy_mr import Flow, files
from bloompy_mr.errors import JobFailed
from bloompy_mr.flows.value_digests import digest
from bloompy_mr.io.input_listing import SUCCESS
from tests.flows.harness import imported, saved
from tests.flows.inprocess import InProcess

STOP = {"a", "the", "of", "and", "rose"}


@cache
def plain(word: str) -> str:
    return word.strip(".,") if word not in {"no", "such", "word"} else ""


def is_left(word: str) -> bool:
    return plain(word) in STOP


class Counting(Flow):
    books = files("none")
    words = scratch("word -> n: int")
    often = interface.output("word -> n: int")
    least = param(0)

    def enough(self, n):
        return n >= self.least

    @rule
    def count(self):
        self.words <= ((word, agg.count()) for line in self.books for word in line.text.split() if not is_left(word))
        self.often <= ((w.word, w.n) for w in self.words if self.enough(w.n))


class More(Counting):
    lengths = interface.output("length: int -> n: int")

    @rule
    def measure(self):
        self.lengths <= ((len(w.word), agg.sum(w.n)) for w in self.words)


class Committing(InProcess):
    """Marks what is whole, as a cluster does."""

    def submit_work(self, work: Any, placed: Any, output: str, *arguments: Any, **named: Any) -> int:
        number = super().submit_work(work, placed, output, *arguments, **named)
        (Path(output) / SUCCESS).touch()
        return number


def reused(directory: Path, made: type[Flow] = Counting, client: type[InProcess] = Committing, **given: Any) -> list[bool]:
    """Run a flow; returns of each job whether it was done before."""
    flow = made(books=directory / "book.txt", **given)
    run = flow.run(small=0, work=directory / "work", on=client(directory / "jobs" / os.urandom(4).hex()))  # type: ignore[arg-type]
    return [one.reused for one in run.steps if one.by_job]


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    (tmp_path / "book.txt").write_text("a rose is\na rose, no rose\n")
    (tmp_path / "jobs").mkdir()
    return tmp_path


@pytest.mark.slow
def test_other_processes_find_steps(directory: Path) -> None:
    program = f"from pathlib import Path; from tests.flows.test_reuse import reused; print(reused(Path({str(directory)!r})))"
    done = subprocess.run([sys.executable, "-c", program], env={**os.environ, "PYTHONHASHSEED": "7"}, capture_output=True, text=True, timeout=120)
    assert done.stdout == "[False, False]\n", done.stderr
    assert reused(directory) == [True, True]
    assert reused(directory, least=2) == [True, False]
    assert reused(directory, More) == [True, False]


@pytest.mark.slow
def test_what_changed_is_done_again(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert reused(directory) == [False, False]
    monkeypatch.setitem(globals(), "STOP", {"a"})
    assert reused(directory) == [False, False]
    monkeypatch.setitem(globals(), "plain", cache(lambda word: word.upper()))
    assert reused(directory) == [False, False]
    os.utime(directory / "book.txt", (1, 1))
    assert reused(directory)[0] is False
    assert reused(directory) == [True, True]


DECORATED = """
import functools
class Times:
    def __init__(self, function, n):
        functools.update_wrapper(self, function)
        self.n = n
    def __call__(self, x):
        return self.__wrapped__(x) * self.n
def g(x): return x
f = Times(g, {})
"""
PAIRS = {
    "try": ("def f(x):\n try:\n  a = g(x)\n  b = g(a)\n except ValueError:\n  b = 0\n return b", "def f(x):\n a = g(x)\n try:\n  b = g(a)\n except ValueError:\n  b = 0\n return b"),
    "bool": ("def f(x): return x + 1", "def f(x): return x + True"),
    "zero": ("def f(x): return 0.0", "def f(x): return -0.0"),
    "float": ("def f(x): return x in (1, 2)", "def f(x): return x in (1.0, 2)"),
    "set": ("def f(x): return x in {1, 2}", "def f(x): return x in {True, 2}"),
    "default": ("def f(x, y=1): return y", "def f(x, y=True): return y"),
    "keyword": ("def f(x, *, y=1): return y", "def f(x, *, y=2): return y"),
    "only by place": ("def f(x, y=1): return y", "def f(x, /, y=1): return y"),
    "closure": ("def h(n):\n return lambda x: x + n\nf = h(1)", "def h(n):\n return lambda x: x + n\nf = h(2)"),
    "inner": ("def f(x):\n def i(): return x\n return i()", "def f(x):\n def i(): return -x\n return i()"),
    "annotation": ("def f(x: int): return x", "def f(x: float): return x"),
    "attribute": ("def f(x): return x * f.n\nf.n = 1", "def f(x): return x * f.n\nf.n = 2"),
    "cache": ("from functools import lru_cache\n@lru_cache()\ndef f(x): return x", "from functools import lru_cache\n@lru_cache(typed=True)\ndef f(x): return x"),
    "decorator": (DECORATED.format(1), DECORATED.format(2)),
    "imported": ("def f(x):\n from helper1 import h\n return h(x)", "def f(x):\n from helper2 import h\n return h(x)"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", PAIRS)
def test_functions_are_one_if_they_do_the_same(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def made(source: str, filename: str) -> bytes:
        space: dict[str, Any] = {"__name__": "__main__"}
        exec(compile(source, filename, "exec"), space)
        return digest(space["f"])

    one, other = PAIRS[name]
    for number in "12":
        (tmp_path / f"helper{number}.py").write_text("def h(x): return x")
    monkeypatch.syspath_prepend(tmp_path)
    assert made(one, "a.py") != made(other, "a.py")
    moved = "\n\n" + one.replace("\n", "  # why\n\n")
    assert made(one, "a.py") == made(moved, "b.py")


def test_a_module_that_is_imported_within_a_function_counts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def f(x: int) -> int:
        from helper3 import h  # type: ignore[import-not-found]

        return h(x)  # type: ignore[no-any-return]

    monkeypatch.syspath_prepend(tmp_path)
    found = set()
    for text in ("def h(x): return x", "def h(x): return -x"):
        (tmp_path / "helper3.py").write_text(text)
        sys.modules.pop("helper3", None)
        invalidate_caches()
        found.add(digest(f))
    assert len(found) == 2


@pytest.mark.slow
def test_an_input_of_the_same_size_and_time_is_another(directory: Path) -> None:
    book = directory / "book.txt"
    assert reused(directory) == [False, False]
    before = book.stat()
    for replace in (True, False):
        text = book.read_text().replace("is", "as" if replace else "us")
        if replace:
            (directory / "other").write_text(text)
            os.utime(directory / "other", ns=(before.st_atime_ns, before.st_mtime_ns))
            os.replace(directory / "other", book)
        else:
            book.write_text(text.replace("as", "us"))
            os.utime(book, ns=(before.st_atime_ns, before.st_mtime_ns))
        assert (book.stat().st_size, book.stat().st_mtime_ns) == (before.st_size, before.st_mtime_ns)
        assert reused(directory)[0] is False
        assert reused(directory) == [True, True]


class Late(Committing):
    """Another run has done the same meanwhile."""

    def wait(self, *_: Any, **__: Any) -> None:
        raise JobFailed("the directory already contains the output of another job", jobid=1, status="FAILED")


def test_of_two_runs_with_one_step_both_have_it(directory: Path) -> None:
    assert reused(directory, client=Late) == [False, False]


READING = """
import gzip, time
from gzip import open as unpacked
from pathlib import Path
from bloompy import agg, interface, rule
from bloompy_mr import Flow, files

def weight():
    return {call}

class Weighing(Flow):
    books = files("none")
    total = interface.output("-> n")

    @rule
    def weigh(self):
        self.total <= (agg.sum(weight()) for line in self.books if line.text or {inline})
"""


@pytest.mark.slow
@pytest.mark.parametrize(("call", "inline", "is_reused"), [
    ("1", "0", True),
    ("time.time()", "0", False),
    ("abs(1) or open('rate')", "0", False),
    ("abs(1) or Path('rate').read_text()", "0", False),
    ("abs(1) or Path('rate').open()", "0", False),
    ("abs(1) or gzip.open('rate')", "0", False),
    ("abs(1) or unpacked('rate')", "0", False),
    ("1", "Path('rate').read_text()", False),
])
def test_a_step_that_may_read_the_clock_or_a_file_is_never_reused(directory: Path, call: str, inline: str, is_reused: bool) -> None:
    flow = imported(saved(directory / "weighing.py", READING.format(call=call, inline=inline))).Weighing
    assert [reused(directory, flow), reused(directory, flow)] == [[False], [is_reused]]

"""Runs a series of edits in IPython, and each of its versions in a new process.

To be cheap, each process is a fork of one that has imported IPython and bloompy, but has never seen a class of the user.
"""

from __future__ import annotations

import gc
import io
import multiprocessing
import os
import re
import shutil
import sys
import tempfile
import time
import warnings
import weakref
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout, suppress
from difflib import unified_diff
from functools import cache
from importlib import import_module
from itertools import accumulate, count, islice
from pathlib import Path
from typing import Any, NamedTuple

from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

from bloompy import Bloom
from bloompy.program.reloading.program_files import users_programs
from tests.inspection.notebook.reloads.subjects import Subject

WAYS = {
    "files": "%autoreload 2",
    "one file": "%autoreload 2",
    "cells": "",
    "files, never patched": "%autoreload 3",
    "kept class": "%autoreload 2",
}
"""Where the code is, with the command that reloads it. With "kept class", the notebook takes the first `Mine` out of a list each time."""

FAILED = "THE CELL FAILED"


class Series(NamedTuple):
    """What one notebook does. It begins with the switches `first`, and runs the places at the start and after each edit."""

    subject: Subject
    way: str
    places: list[str]
    first: frozenset[str]
    edits: list[str]

    def versions(self) -> list[frozenset[str]]:
        return list(accumulate(self.edits, lambda switched_on, edit: switched_on ^ {edit}, initial=self.first))


class Verdict(NamedTuple):
    """`differences` has a text for each reload that differs, `leaks` the names of old classes that stay alive."""

    differences: list[str]
    leaks: list[str]
    visible_edits: int


class Notebook:
    """The shell of this process, with a subject in a folder."""

    def __init__(self, series: Series, folder: str) -> None:
        self._series = series
        self._saved: dict[str, str] = {}
        self._save_times = count(time.time(), 2)
        shutil.rmtree(Path(folder, "__pycache__"), ignore_errors=True)
        sys.path.insert(0, folder)
        os.chdir(folder)
        warnings.simplefilter("always", RuntimeWarning)

    def run(self, cell: str) -> str:
        """Run a cell, and return its output with its warnings and errors."""
        with redirect_stdout(io.StringIO()) as output, redirect_stderr(output):
            if not InteractiveShell.instance().run_cell(cell, store_history=True).success:
                print(FAILED)
        return re.sub(r"cell \[\d+\]", "cell", output.getvalue())

    def open(self, version: frozenset[str]) -> str:
        subject, way, *_ = self._series
        imports = {"cells": "", "one file": subject.imports_from("everything")}.get(way, subject.sections["imports"])
        return self.save(version) + self.run(f"{imports}\nkept = [Mine]\n{subject.sections['setup']}")

    def save(self, version: frozenset[str]) -> str:
        """Write the files that have changed, or run the cells from the first one that has changed."""
        subject, way, *_ = self._series
        texts = {"everything": "".join(subject.cells(version))} if way == "one file" else subject.files(version)
        changed = [name for name in texts if texts[name] != self._saved.get(name)]
        self._saved = texts
        if way == "cells":
            return "".join(map(self.run, subject.cells(version)[list(texts).index(changed[0]) :]))
        for name in changed:
            Path(f"{name}.py").write_text(texts[name], "utf-8")
            os.utime(f"{name}.py", (next(self._save_times),) * 2)
        return ""

    def run_places(self) -> str:
        subject, way, places, *_ = self._series
        choice = "Mine = kept[0]\n" if way == "kept class" else ""
        return "".join(f"== {place}\n{self.run(choice + subject.places[place])}" for place in places)


def judge(series: Series) -> Verdict:
    """Compare a notebook after each edit with a new process."""
    # IPython's history would start a thread, which does not survive a fork.
    InteractiveShell.instance(config=Config(HistoryManager={"enabled": False}, InteractiveShell={"xmode": "Plain", "colors": "nocolor"}))
    _warm_up(series.subject.sections.get("warm-up", ""))
    differences = []
    with tempfile.TemporaryDirectory() as folder:
        outputs, leaks, libraries = _in_fork(_edited_outputs, series, folder)
        for name in libraries:
            with suppress(ImportError):
                import_module(name)  # The next forks need not import it again.
        for edit, version, output in zip(series.edits, series.versions()[1:], outputs[1:], strict=True):
            expected = _in_fork(_fresh_output, series, folder, version)
            assert FAILED not in expected, f"the subject is wrong with {sorted(version)}:\n{expected[: expected.index(FAILED)][-2000:]}"
            if output != expected:
                lines = unified_diff(expected.splitlines(), output.splitlines(), "new process", "reloaded", n=0, lineterm="")
                title = f"{series.subject.name}, {series.way}: {edit} is switched {'on' if edit in version else 'off'}"
                differences.append("\n    ".join([title, *(line[:200] for line in islice(lines, 20))]))
    return Verdict(differences, leaks, sum(map(str.__ne__, outputs, outputs[1:], strict=False)))


@cache
def _warm_up(code: str) -> None:
    exec(code, {"__name__": "warm_up"})


def _fresh_output(series: Series, folder: str, version: frozenset[str]) -> str:
    notebook = Notebook(series, folder)
    return notebook.open(version) + notebook.run_places()


def _edited_outputs(series: Series, folder: str) -> tuple[list[str], list[str], list[str]]:
    """Return the output for each version, the leaked classes, and the modules of bloompy that the notebook has imported."""
    notebook = Notebook(series, folder)
    if WAYS[series.way]:
        notebook.run(f"%load_ext autoreload\n{WAYS[series.way]}")
        # IPython would otherwise look at a thousand files before each cell. It would take seconds to parse so long a line in a cell.
        InteractiveShell.instance().find_line_magic("aimport")(", ".join(f"-{name}" for name in sys.modules))
    first, *later = series.versions()
    outputs = [notebook.open(first) + notebook.run_places()]
    for version in later:
        gc.collect()  # IPython updates each earlier version of a class that is still there.
        outputs.append(notebook.save(version) + notebook.run_places())
    return outputs, _leaked_classes(series.subject), [name for name in sys.modules if name.startswith("bloompy")]


def _leaked_classes(subject: Subject) -> list[str]:
    """Empty the notebook and the user's modules, and return the names of the user's programs that are still alive."""
    homes = {"everything", *subject.files(())}
    classes = weakref.WeakSet(cls for cls in users_programs(Bloom) if cls.__module__ != "warm_up")
    InteractiveShell.instance().user_ns.clear()
    for name in homes & sys.modules.keys():
        vars(sys.modules[name]).clear()
    while gc.collect():  # A finalizer can free further objects.
        pass
    return sorted(cls.__qualname__ for cls in classes)


def _in_fork(function: Callable[..., Any], *arguments: Any) -> Any:
    gc.freeze()  # For each reloaded class, IPython searches all objects that are not frozen.
    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    process = context.Process(target=lambda: sender.send(function(*arguments)))
    process.start()
    sender.close()
    with receiver:
        result = receiver.recv()
    process.join()
    return result

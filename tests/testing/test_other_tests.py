"""The plugin leaves the garbage collector as it is, so the files and finalizers of other tests work as they do without it."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

HELPER = """
log = open("log.txt", "w")

def note(text):
    log.write(text)
"""

TESTS = """
import gc
import sys
import weakref
import pytest
from bloompy import Bloom, table
from bloompy.sim import Faults
from bloompy.testing import random_faults
from helper import note

class Notes(Bloom):
    line = table("text")

class Cycle:
    def __init__(self, file):
        self.itself = self
        self.file = file

class Holder:
    out = open("held.txt", "w")

kept = {"cycle": Cycle(open("dropped.txt", "w"))}

def collector():
    return gc.get_threshold(), gc.isenabled(), len(gc.callbacks)

def test_before():
    kept["collector"] = collector()

@random_faults(runs=2, faults=Faults())
def test_first(sim):
    sim.add(Notes, "a")
    sim.settle()

def test_second(sim):
    pass

def test_after():
    note("never flushed")
    Holder.out.write("never flushed")
    assert "bloompy.search.failure_report" not in sys.modules, "only a failure should pay for these imports"
    assert kept["collector"] == collector()
    with pytest.warns(ResourceWarning):
        reference = weakref.ref(kept.pop("cycle"))
        gc.collect()
    assert reference() is None
"""


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["-p", "xdist.plugin", "-n", "1"]], ids=["alone", "xdist"])
def test_other_tests_lose_no_file_and_no_garbage(tmp_path, options):
    (tmp_path / "helper.py").write_text(HELPER)
    (tmp_path / "test_notes.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "bloompy.testing.entry", *options]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert "4 passed" in done.stdout, done.stdout + done.stderr
    assert [(tmp_path / name).read_text() for name in ("log.txt", "held.txt")] == ["never flushed"] * 2

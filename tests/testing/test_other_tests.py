"""Files and finalizers work as they do without the plugin, although it skips the last garbage collections where it can."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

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
    assert "bloompy.testing.fault_search.failure_report" not in sys.modules, "only a failure should pay for these imports"
    assert kept["collector"] == collector()
    with pytest.warns(ResourceWarning):
        reference = weakref.ref(kept.pop("cycle"))
        gc.collect()
    assert reference() is None
"""


@pytest.mark.parametrize("options", [[], ["-p", "xdist.plugin", "-n", "1"]], ids=["alone", "xdist"])
def test_other_tests_lose_no_file_and_no_garbage(tmp_path, options):
    (tmp_path / "helper.py").write_text(HELPER)
    (tmp_path / "test_notes.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "bloompy.testing.entry", *options]
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert "4 passed" in done.stdout, done.stdout + done.stderr
    assert [(tmp_path / name).read_text() for name in ("log.txt", "held.txt")] == ["never flushed"] * 2


ONLY_OURS = """
from bloompy import Bloom, table
from bloompy.testing import random_faults

class Notes(Bloom):
    line = table("text")

class Cycle:
    def __init__(self, held):
        self.itself, self.held = self, held

class Finalized:
    def __del__(self, open=open):
        with open("out", "w") as file:
            file.write("kept")

def unflushed(file):
    file.write("kept")
    return file

def suspended(open=open):
    try:
        yield
    finally:
        with open("out", "w") as file:
            file.write("kept")

@random_faults(runs=2)
def test_ours(sim):
    sim.add(Notes, "a")
    sim.settle()

"""

MAIN = """
import atexit, gc, pytest
atexit.register(lambda: print("frozen at the exit:", gc.get_freeze_count() > 10_000))
assert pytest.main(["-q", "-p", "bloompy.testing.entry"]) == 0
assert gc.get_freeze_count() < 10_000, "the process may go on"
"""

LEFTOVERS = {
    "nothing": "",
    "an unrelated test": "def test_unrelated(): pass",
    "a file of a class": "Notes.held = Cycle(unflushed(open('out', 'w')))",
    "a finalizer": "held = Cycle(Finalized())",
    "a generator": "held = Cycle(suspended()); next(held.held)",
}


@pytest.mark.parametrize("leftover", LEFTOVERS)
def test_the_last_collections_are_skipped_only_if_nobody_can_tell(tmp_path, leftover):
    (tmp_path / "test_notes.py").write_text(ONLY_OURS + LEFTOVERS[leftover])
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run([sys.executable, "-c", MAIN], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1] == f"frozen at the exit: {leftover == 'nothing'}"
    if leftover not in ("nothing", "an unrelated test"):
        assert (tmp_path / "out").read_text() == "kept"


def test_the_open_files_of_a_crashed_server_need_no_collection(tmp_path):
    (tmp_path / "test_crash.py").write_text(
        "from bloompy_fs import LocalCluster\n"
        "def test_crash(sim):\n"
        "    with LocalCluster(1, sim=sim) as cluster:\n"
        "        cluster.kill_datanode(next(iter(cluster.datanodes)))\n"
    )
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    output = subprocess.check_output([sys.executable, "-c", MAIN], cwd=tmp_path, env=environment, text=True)
    assert output.splitlines()[-1] == "frozen at the exit: True"


@pytest.mark.parametrize("aging", ["", "gc.collect(0)", "gc.collect()", "gc.freeze(); gc.unfreeze()"])
def test_a_file_that_is_opened_after_the_session_is_flushed(tmp_path, aging):
    (tmp_path / "test_notes.py").write_text(ONLY_OURS)
    late_file = f"from test_notes import *\nNotes.held = Cycle(unflushed(open('out', 'w')))\n{aging}"
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    subprocess.run([sys.executable, "-c", MAIN + late_file], cwd=tmp_path, env=environment, capture_output=True, check=True)
    assert (tmp_path / "out").read_text() == "kept"

"""A node that is still running when its script ends keeps the rows that the script has inserted, or the script fails."""

import subprocess
import sys

import pytest

from bloompy.runtime.stores.backup import private_copy

pytestmark = pytest.mark.slow

HEAD = """
import atexit, os, sys, threading
from bloompy import Bloom, Node, table
from bloompy.errors import StoreError
from bloompy.runtime.stores import EmbeddedStore, StoreFull

class Notes(Bloom):
    note = table("no", durable=True)

class Disk(EmbeddedStore):
    error = None

    def write(self, change):
        if self.error and filled.wait():
            raise self.error
        super().write(change)

filled = threading.Event()

def fill():
    for no in range(300):
        node.program.note.insert(no)

node = Node(Notes(), store=Disk("notes.db")).start()
"""


def ended(script, folder):
    """Return the status of a script, what it has complained of, and how many rows its store has."""
    done = subprocess.run([sys.executable, "-c", HEAD + script], cwd=folder, capture_output=True, text=True, timeout=120, check=False)
    with private_copy(folder / "notes.db") as (_, summary):
        return done.returncode, done.stderr, summary.rows.get("note", 0)


@pytest.mark.parametrize(
    ("script", "status"),
    [
        ("fill()", 0),
        ("fill(); sys.exit(3)", 3),
        ("node.stop().start(); fill(); del node", 0),
        ("threading.Thread(target=lambda: (threading.main_thread().join(), fill())).start()", 0),
        ("atexit.register(fill)", 0),
    ],
)
def test_the_end_of_a_script_stops_its_node(script, status, tmp_path):
    assert ended(script, tmp_path) == (status, "", 300)


@pytest.mark.parametrize(
    "script",
    [
        "Disk.error = StoreError('the disk is gone'); fill(); filled.set()",
        "Disk.error = StoreFull('the disk is gone'); fill(); filled.set()",
        "Disk.error = StoreError('the disk is gone'); fill(); filled.set(); node._thread._thread.join()",
    ],
)
def test_a_script_fails_if_its_last_rows_cannot_be_stored(script, tmp_path):
    status, complaint, rows = ended(script, tmp_path)
    assert (status, rows) == (1, 0)
    assert "the disk is gone" in complaint

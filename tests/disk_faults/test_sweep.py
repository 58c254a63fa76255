"""Runs a thin sample of the sweep in CI, and more of it in the long form. It also checks that the oracle can fail."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from tests.disk_faults.injection import Journal, build_injector
from tests.disk_faults.power_cut import DiskModel, read_tree

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux" or not shutil.which("cc"), reason="the injector needs Linux and a C compiler"),
]
ROOT = Path(__file__).parents[2]
WORKLOAD_COUNT = 42


@pytest.mark.campaign(size=WORKLOAD_COUNT)
def test_a_failing_disk_is_never_mistaken_for_success(seeds) -> None:
    """Each seed is one run with a fault. Consecutive seeds take turns among the workloads, each of which also runs on a sound disk."""
    command = [sys.executable, "-m", "tests.disk_faults", "--seeds", *map(str, seeds)]
    sweep = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert sweep.returncode == 0, sweep.stdout + sweep.stderr


def test_ci_reaches_every_workload() -> None:
    from tests.disk_faults.workloads import WORKLOADS

    assert len(WORKLOADS) == WORKLOAD_COUNT


WRITE = "file = os.open('disk/a', os.O_CREAT | os.O_RDWR); os.write(file, b'new'); "
SYNC_NAMES = "os.fsync(os.open('disk', os.O_RDONLY)); "
FAILED_SYNC = "\ntry: os.fsync(file)\nexcept OSError: pass\n"
STORIES = {
    "nothing is synced": (WRITE, {"old": b"old"}),
    "only the data is synced": (WRITE + "os.fsync(file)", {"old": b"old"}),
    "only the name is synced": (WRITE + SYNC_NAMES, {"old": b"old", "a": b""}),
    "both are synced": (WRITE + SYNC_NAMES + "os.fdatasync(file)", {"old": b"old", "a": b"new"}),
    "a failed sync is retried": (WRITE + SYNC_NAMES + "fail()" + FAILED_SYNC + "os.fsync(file)", {"old": b"old", "a": bytes(3)}),
    "the data is written again": (
        WRITE + SYNC_NAMES + "fail()" + FAILED_SYNC + "os.pwrite(file, b'new', 0); os.fsync(file)",
        {"old": b"old", "a": b"new"},
    ),
    "a rename is not synced": (WRITE + "os.fsync(file); os.replace('disk/a', 'disk/old')", {"old": b"old"}),
    "a rename is synced": (WRITE + "os.fsync(file); os.replace('disk/a', 'disk/old'); " + SYNC_NAMES, {"old": b"new"}),
    "a new directory is not synced": ("os.mkdir('disk/d'); os.link('disk/old', 'disk/d/b'); os.fsync(os.open('disk/d', 0))", {"old": b"old"}),
    "a copy is synced": ("shutil.copyfile('disk/old', 'disk/a'); os.fsync(os.open('disk/a', 0)); " + SYNC_NAMES, {"old": b"old", "a": b"old"}),
    "a truncation is synced": ("os.fsync(os.open('disk/old', os.O_WRONLY | os.O_TRUNC))", {"old": b""}),
}
PRELUDE = """
    import os, shutil
    def fail():
        os.environ["DISK_FAULT"] = "1 1 fail 5 ,sync,"
"""


@pytest.fixture(scope="module")
def injector(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return build_injector(tmp_path_factory.mktemp("injector"))


@pytest.mark.parametrize("story", STORIES)
def test_a_power_cut_keeps_only_what_was_synced(story: str, injector: Path, tmp_path: Path) -> None:
    script, expected = STORIES[story]
    disk = tmp_path.resolve() / "disk"
    disk.mkdir()
    (disk / "old").write_bytes(b"old")
    model = DiskModel(disk)
    journal = Journal(disk)
    variables = os.environ | journal.variables | {"LD_PRELOAD": str(injector)}
    subprocess.run([sys.executable, "-S", "-c", textwrap.dedent(PRELUDE) + script], cwd=tmp_path, env=variables, check=True)
    assert model.after(journal.calls(), power_cut=False) == read_tree(disk)
    assert model.after(journal.calls(), power_cut=True) == expected

"""A kept store of `BoomJobTracker`, with a job that has succeeded, one that was killed, and one that waits.

To add a store: `python -m tests.compat.test_kept_small_jobs tests/compat/stores/COMMIT`.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from bloompy.errors import StoreError
from bloompy_mr import Client, TaskTracker
from bloompy_mr.boom import BoomJobTracker
from bloompy_mr.examples import wordcount
from bloompy_mr.node import jobtracker_node
from tests.compat.kept_places import STORES, unpacked
from tests.mr.common import SECRET, until

pytestmark = pytest.mark.slow

KIND = "small-jobs"


def node_with(store: Path):
    return jobtracker_node(BoomJobTracker(secret=SECRET), "127.0.0.1:0", secret=SECRET, store=store)


def kept_stores(kind: str, directory: Path) -> list[Path]:
    releases = [path.parent.name for path in STORES.glob(f"*/{kind}.tar.xz")]
    stores = [store for release in releases for store in unpacked(release, kind, directory / release).rglob("*.db")]
    assert stores
    return stores


def test_a_small_jobtracker_has_its_jobs(tmp_path: Path) -> None:
    for store in kept_stores(KIND, tmp_path):
        with node_with(store) as node, Client(node.address, secret=SECRET) as client:
            assert [job.status for job in client.jobs()] == ["SUCCEEDED", "KILLED", "RUNNING"]
            assert client.status(1).attempts == {"SUCCEEDED": 2}
            assert (len(node.program.submission), len(node.program.grant)) == (3, 2)
            assert set(node.program.waiting) == {(3, 0, "map")}


def test_it_refuses_the_stores_of_all_earlier_full_servers(tmp_path: Path) -> None:
    for store in kept_stores("jobtracker", tmp_path):
        with pytest.raises(StoreError, match="a store of the full server"), node_with(store):
            pass


def make(target: Path) -> None:
    with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryDirectory() as files:
        text = Path(files, "input")
        text.write_text("a line\n")
        with node_with(Path(directory, "jobs.db")) as node, Client(node.address, secret=SECRET, user="ann") as client:
            with TaskTracker(node.address, secret=SECRET):
                client.run(wordcount.make(), text, Path(files, "first"), reduces=1)
            until(lambda: not client.trackers())
            client.kill(client.submit(wordcount.make(), text, Path(files, "second")))
            client.submit(wordcount.make(), text, Path(files, "third"))
        for recording in Path(directory).glob("*recording*"):
            shutil.rmtree(recording)
        shutil.make_archive(str(target / KIND), "xztar", directory)


if __name__ == "__main__":
    make(Path(sys.argv[1]))

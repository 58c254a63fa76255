"""The sources of the previous release, with which some guards compare today's code."""

from __future__ import annotations

import io
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmarks.measure import ROOT, Unavailable
from bloompy.runtime.transports.greeting import OLDEST_PEER

PREVIOUS_COMMIT = "96984094"
"""The commit of the previous release. `tests/compat` runs its manual and its servers, too."""
PREVIOUS_VERSION = OLDEST_PEER


@contextmanager
def earlier_sources() -> Iterator[Path]:
    """Yield a directory with the packages, benchmarks and tests of the previous release, or raise Unavailable if git lacks them."""
    if shutil.which("git") is None:
        raise Unavailable(f"The source of release {PREVIOUS_VERSION} comes from git. Install git.")
    folders = ["bloompy", "bloompy_paxos", "bloompy_fs", "bloompy_mr", "benchmarks", "tests"]
    archive = subprocess.run(["git", "archive", PREVIOUS_COMMIT, *folders], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise Unavailable(f"This copy of the project does not have commit {PREVIOUS_COMMIT}. Use a clone with the whole history.")
    with tempfile.TemporaryDirectory() as directory:
        with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
            files.extractall(directory)
        yield Path(directory)

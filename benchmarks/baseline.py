"""The sources of an earlier release, with which some guards compare today's code."""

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

EARLIER_COMMIT = "91beeea6"


@contextmanager
def earlier_sources(commit: str = EARLIER_COMMIT) -> Iterator[Path]:
    """Yield a directory with the packages, benchmarks and tests of an earlier commit. Raise Unavailable if git does not have them."""
    if shutil.which("git") is None:
        raise Unavailable(f"The source of commit {commit} comes from git. Install git.")
    folders = ["bloompy", "bloompy_paxos", "bloompy_fs", "bloompy_mr", "benchmarks", "tests"]
    archive = subprocess.run(["git", "archive", commit, *folders], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode != 0:
        raise Unavailable(f"This copy of the project does not have commit {commit}. Use a clone with the whole history.")
    with tempfile.TemporaryDirectory() as directory:
        with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
            files.extractall(directory)
        yield Path(directory)

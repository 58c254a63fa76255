"""The sources of earlier releases, from git, and how to run them."""

from __future__ import annotations

import io
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def sources_of(release: str, directory: Path) -> Path:
    """Put the packages of a commit into a directory, and return it. Skips the test if git does not have the commit."""
    packages = ["bloompy", "bloompy_fs", "bloompy_paxos", "bloompy_mr"]
    archive = subprocess.run(["git", "archive", release, *packages], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this copy of the project does not have the commit {release}")
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as files:
        files.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has no filters, and later ones want one.
        files.extractall(directory)
    found = subprocess.run([sys.executable, "-c", "import bloompy; print(bloompy.__file__)"], check=True, **running(directory))
    assert Path(found.stdout.strip()).is_relative_to(directory)
    return directory


def running(sources: Path) -> dict:
    """The arguments of `subprocess` for a Python that imports bloompy from these sources."""
    return {"env": {**os.environ, "PYTHONPATH": str(sources)}, "cwd": sources, "stdout": subprocess.PIPE, "text": True}

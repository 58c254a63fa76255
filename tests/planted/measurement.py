"""What each test costs, and which lines of the source it reaches. `recorder.py` writes the records that this module reads."""

from __future__ import annotations

import marshal
import os
import shutil
import subprocess
import sys
import zlib
from functools import cached_property, reduce
from pathlib import Path
from typing import Self

import attrs
import msgspec
import numpy

from tests.planted import startup

ROOT = Path(__file__).parents[2]


class Record(msgspec.Struct):
    """The measurement of one test that has passed.

    Attributes:
        cpu_s: includes the processes that the test has started.
        seeds: how many seeds a campaign has tried, besides its `regressions`. It is 0 for other tests.
        marks: the compressed bytes of `startup.REACH`. Those of a cheap case include the marks of the cases just before it.
    """

    name: str
    cpu_s: float
    wall_s: float
    is_slow: bool
    seeds: int
    regressions: int
    marks: bytes

    def is_reached(self) -> numpy.ndarray:
        """Return for each line whether the test has reached it."""
        return numpy.frombuffer(zlib.decompress(self.marks), bool)

    def lines(self) -> numpy.ndarray:
        """Return the numbers of all lines that the test has reached."""
        return numpy.flatnonzero(self.is_reached()).astype(numpy.int32)

    def share_of(self, limit: int | None) -> float:
        """Return about how much of its cost the test has with a limit of the gate."""
        if limit is None:
            return 1
        return limit and (min(limit, self.seeds) + self.regressions) / (self.seeds + self.regressions)


@attrs.frozen
class Measurement:
    """The records of all tests of a clone. The lines of all source files are numbered consecutively, and `offsets` says where each begins."""

    clone: Path
    offsets: dict[str, int]
    tests: list[Record]

    @classmethod
    def load(cls, folder: Path) -> Self:
        decoder = msgspec.json.Decoder(Record)
        tests = [record for path in sorted(folder.glob("records-*")) for record in decoder.decode_lines(path.read_bytes())]
        return cls((folder / "clone").resolve(), marshal.loads((folder / "offsets").read_bytes()), tests)

    @cached_property
    def marks(self) -> numpy.ndarray:
        """Whether any test reaches each line."""
        return reduce(numpy.logical_or, map(Record.is_reached, self.tests))

    def number_of(self, file: str, line: int) -> int:
        return self.offsets[str(self.clone / file)] + line


def environment_for(clone: Path) -> dict[str, str]:
    """Return the variables with which Python imports the packages and `sitecustomize` from a clone, and caches what it compiles."""
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    path = os.pathsep.join([os.environ["PATH"], str(ROOT / ".ci/venv-snakebite/bin"), str(ROOT / ".ci/venv-mrjob/bin")])
    return environment | {"PYTHONPATH": str(clone), "PATH": path}


def measure(folder: Path) -> None:
    """Replace the measurement in a folder by one of the last commit."""
    shutil.rmtree(folder, ignore_errors=True)
    clone = folder / "clone"
    subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
    shutil.copy(startup.__file__, clone / "sitecustomize.py")
    offsets = {}
    line_count = 0
    for path in sorted(clone.glob("bloompy*/**/*.py")):
        offsets[str(path)] = line_count
        line_count += path.read_bytes().count(b"\n") + 2
    (folder / "offsets").write_bytes(marshal.dumps(offsets))
    command = [sys.executable, "-m", "pytest", "-p", "tests.planted.recorder", f"--lines={line_count}", "-n", "auto", "-m", "not foreign"]
    # A test that fails while it is watched has no record, and so it stays in the gate.
    subprocess.run(command, cwd=clone, env=environment_for(clone) | {startup.OFFSETS: str(folder / "offsets")}, check=False)

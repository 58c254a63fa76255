"""Lets a campaign with a time limit go on with the seeds after those of the previous campaign of the same test.

The file is a cache, with a header, a fingerprint of the test and the number of runs so far, each in a line of its own.
"""

from __future__ import annotations

import hashlib
import os
from os import PathLike
from pathlib import Path

from attrs import asdict

from bloompy.base.human_readable_text import counted
from bloompy.base.version import __version__
from bloompy.errors import UsageError
from bloompy.sim.faults import Faults
from bloompy.testing.fault_search.nemesis.campaign_statistics import CampaignStatistics

_HEADER = b"bloompy: the archive of a search\n"


class Continuation:
    """Loads and saves how many runs the campaigns of a test have made. A file that cannot be read or written never fails the test.

    Args:
        path: the file. Anything else, such as a folder, raises UsageError, before the campaign has spent its time.
        mix: the faults that the test allows.
        first_seed: the seed of the campaign's first run.

    Attributes:
        remarks: what the summary of the campaign must say about the file.
    """

    def __init__(self, path: str | PathLike[str], mix: Faults, first_seed: int) -> None:
        if not isinstance(path, str | PathLike) or Path(path).is_dir():
            hint = 'give the name of a file, such as archive_path="searches/raft"'
            raise UsageError(f"archive_path={path!r:.80} does not name a file", hint=hint)
        self._path = Path(path)
        self._mix = mix
        self._first_seed = first_seed
        self._fingerprint = b""
        self.remarks: list[str] = []

    def load(self, statistics: CampaignStatistics) -> int:
        """Return the saved number of runs if it is from the same test, which the first run identifies. Otherwise return 0."""
        faults = {
            name: sorted(value) if isinstance(value, frozenset) else value for name, value in asdict(self._mix, recurse=False).items()
        }
        first_run = list(statistics.rules()), statistics.first.ticks.total(), sorted(statistics.first.frames.items())
        self._fingerprint = hashlib.sha256(repr((__version__, self._first_seed, faults, first_run)).encode()).hexdigest().encode()
        try:
            fingerprint, _, rest = self._path.read_bytes().removeprefix(_HEADER).partition(b"\n")
            if fingerprint != self._fingerprint:
                self.remarks.append("began anew, because the test, its faults or bloompy have changed")
                return 0
            runs = int(rest)
        except FileNotFoundError:
            return 0
        except (OSError, ValueError) as error:
            self.remarks.append(f"began anew, because {self._path} cannot be read ({error})")
            return 0
        self.remarks.append(f"continued from {counted(runs, 'earlier run')}")
        return runs

    def save(self, runs: int) -> None:
        """Save the number of runs for the next campaign. Do nothing if the first run has not ended."""
        if not self._fingerprint:
            return
        try:
            _replace(self._path, b"%b%b\n%d\n" % (_HEADER, self._fingerprint, runs))
        except OSError as error:
            self.remarks.append(f"the next search cannot continue this one, because {self._path} cannot be written ({error})")


def _replace(path: Path, content: bytes) -> None:
    """Write a file atomically. Raise FileExistsError if it exists, and doesn't begin as ours do. One that was cut off counts as ours."""
    if path.exists():
        with path.open("rb") as file:
            if not _HEADER.startswith(file.read(len(_HEADER))):
                raise FileExistsError("it holds something else; delete it, or name another file")
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_name(f"{path.name}.{os.getpid()}")
    try:
        unfinished.write_bytes(content)
        unfinished.replace(path)
    finally:
        unfinished.unlink(missing_ok=True)

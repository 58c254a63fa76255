"""Plants mistakes in the real servers and clients, and shows which campaign on a simulated cluster finds each.

    python -m tests.stack.mistakes [WORD ...]     the mistakes whose name or file contains one of the words; by default all
    python -m tests.stack.mistakes --right        the same campaigns on the unedited code, where they must find nothing

The mistakes are in the files `*_mistakes.txt` of this folder:

    == tests.stack.file_workloads                 a module with a list `SEARCHES`, for the mistakes below
    # the name of the mistake; in bloompy_fs/client/reads.py; in CI by NAME_OF_A_WORKLOAD
    - a text that is in this file exactly once
    + what replaces it

The part "in CI by" is optional. A text may have several lines, and a mistake may have several edits.
Each mistake is planted in a copy of the packages, which a new process imports.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[2]
_HEADING = re.compile(r"# (?P<name>.+?); in (?P<file>\S+\.py)(?:; in CI by (?P<workload>\w+))?")
_EDIT = re.compile(r"((?:^-.*\n)+)((?:^\+.*\n)*)", re.MULTILINE)


class Mistake(NamedTuple):
    """A wrong version of one file.

    Attributes:
        name: what is wrong.
        file: the path of the file in the repository.
        edits: pairs of an old and a new text.
        module: the module whose `SEARCHES` should find the mistake.
        quick_workload: the workload with which CI finds it, or "".
    """

    name: str
    file: str
    edits: tuple[tuple[str, str], ...]
    module: str
    quick_workload: str

    def edited_source(self) -> str:
        """Return the wrong text of the file. Raise AssertionError if an edit does not apply."""
        source = (ROOT / self.file).read_text(encoding="utf-8")
        for old, new in self.edits:
            assert source.count(old) == 1, f"{self.name}: {old!r} is in {self.file} {source.count(old)} times"
            source = source.replace(old, new)
        return source

    def search(self, workload: str = "", first_seed: int = 0) -> str:
        """Return the result of `first_failure` for the wrong code."""
        with tempfile.TemporaryDirectory() as directory:
            for package in (path.parent for path in ROOT.glob("bloompy*/__init__.py")):
                shutil.copytree(package, Path(directory, package.name))
            Path(directory, self.file).write_text(self.edited_source(), encoding="utf-8")
            search = f"first_failure({self.module!r}, {workload!r}, {first_seed})"
            # Without the freeze, Python would scan all compiled programs for garbage at its exit.
            script = f"import gc; from tests.stack.mistakes import first_failure; print({search}); gc.freeze()"
            environment = os.environ | {"PYTHONPATH": os.pathsep.join([directory, str(ROOT)])}
            done = subprocess.run([sys.executable, "-c", script], cwd=directory, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()[-1]


def first_failure(module: str, workload: str, first_seed: int) -> str:
    """Run the searches of a module, or only that of one workload. Describe the first failure in a line, or return ""."""
    for search in import_module(module).SEARCHES:
        if workload in ("", search.name) and (result := search.run(first_seed)).failure is not None:
            error = result.failure.outcome.error
            return f"{search.name}, run {result.runs}: {type(error).__name__}: {' '.join(str(error).split()):.160}"
    return ""


def _read_mistakes(path: Path) -> Iterator[Mistake]:
    _, *sections = re.split(r"^== ", path.read_text(encoding="utf-8"), flags=re.MULTILINE)
    for section in sections:
        module, *entries = re.split(r"^(?=# )", section, flags=re.MULTILINE)
        for entry in entries:
            heading = _HEADING.fullmatch(entry.splitlines()[0])
            assert heading, f"{path.name}: this mistake has a wrong first line: {entry}"
            edits = tuple((_unmarked(old), _unmarked(new)) for old, new in _EDIT.findall(entry))
            yield Mistake(heading["name"], heading["file"], edits, module.strip(), heading["workload"] or "")


def _unmarked(lines: str) -> str:
    return "\n".join(line[2:] for line in lines.splitlines())


MISTAKES = [mistake for path in sorted(Path(__file__).parent.glob("*_mistakes.txt")) for mistake in _read_mistakes(path)]


def main() -> int:
    """Print a line for each chosen mistake. Return 1 if one was missed, or if the right code has failed."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("words", nargs="*", default=[""])
    parser.add_argument("--right", action="store_true", help="plant nothing")
    parser.add_argument("--first-seed", type=int, default=0)
    given = parser.parse_args()
    chosen = [mistake for mistake in MISTAKES if any(word in f"{mistake.name} {mistake.file}" for word in given.words)]
    if not chosen:
        parser.error("no mistake has one of these words in its name or file")
    if given.right:
        failures = {module: first_failure(module, "", given.first_seed) for module in sorted({mistake.module for mistake in chosen})}
        for module, failure in failures.items():
            print(f"{module}: {failure or 'nothing found'}")
        return int(any(failures.values()))
    found_count = 0
    for mistake in chosen:
        failure = mistake.search(first_seed=given.first_seed)
        found_count += bool(failure)
        print(f"{mistake.name}\n    {failure or 'MISSED'}", flush=True)
    print(f"found {found_count} of {len(chosen)}")
    return int(found_count < len(chosen))


if __name__ == "__main__":
    sys.exit(main())

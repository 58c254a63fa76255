"""After a notebook has defined an enum or a data class again, a program either derives the same rows or raises an error."""

import os
import subprocess
import sys
from itertools import product
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

TYPES = """
from dataclasses import dataclass
from enum import Enum

class Phase(Enum):
    DONE = 1

@dataclass(frozen=True)
class Put:
    key: str
"""
PROGRAM = """
from bloompy import Bloom, interface, param, rule, scratch, table

KEPT = {{{value}}}

def matches(value):
    return value == {value}

class Tasks(Bloom):
    wanted = param({value})
    look = interface.input("no")
    task = table("no -> value")
    usual = table("no -> value", default={value})
    found = scratch("no")

    @rule
    def find(self):
        self.found <= ({query})
"""
VALUES = ["Phase.DONE", "Put('x')", "(Put(Phase.DONE),)"]
QUERIES = [
    "t.no for t in self.task if t.value == {value}",
    "t.no for k in self.look for t in self.task(k.no) if t.value == {value}",
    "t.no for t in self.task if matches(t.value)",
    "t.no for t in self.task if t.value in KEPT",
    "t.no for t in self.task if t.value == self.wanted",
    "t.no for t in self.task if t.value == self.usual[t.no].value",
]
FILL = "p = Tasks(); p.task.insert((1, {value})); "
LOOK = "p.look.insert(1); p.tick(); len(p.found)"

STEPS = {
    "stored rows": ["types", "program", FILL + LOOK, "redefine"],
    "waiting rows": ["types", "program", FILL, "redefine"],
    "a new instance of the old program": ["types", "program", FILL + LOOK, "redefine", FILL],
    "a new program": ["types", "program", FILL + LOOK, "redefine", "program", FILL],
}
"""The cells before the last one, which is `LOOK`."""


def outcomes(way, directory):
    """Yield the name and the outcome of each case, which is the number of rows or the error."""
    from IPython.core.interactiveshell import InteractiveShell

    shell = InteractiveShell.instance()
    shell.showtraceback = lambda *arguments, **options: None
    shell.run_cell("%load_ext autoreload\n%autoreload 2")
    sys.path.insert(0, directory)
    sys.dont_write_bytecode = True
    for number, (steps, value, query) in enumerate(product(STEPS, VALUES, QUERIES)):
        program = PROGRAM.format(value=value, query=query.format(value=value))
        cells = {"types": TYPES, "program": program, "redefine": TYPES}
        file = Path(directory, f"tasks{number}.py")
        if way == "file":
            file.write_text(TYPES + program)
            cells = dict.fromkeys(("types", "program", "redefine"), f"from {file.stem} import *")
        for step in (*STEPS[steps], LOOK):
            if way == "file" and step == "redefine":
                file.write_text(f"# A comment moves the class.\n{TYPES}{program}")
                os.utime(file, (file.stat().st_mtime + 10,) * 2)
            result = shell.run_cell(cells.get(step) or step.format(value=value))
            if not result.success:
                break
        yield f"{steps}; {value}; {query}", str(result.error_in_exec or result.result)
        sys.modules.pop(file.stem, None)


@pytest.mark.parametrize("way", ["cell", "file"])
def test_a_view_never_loses_its_rows_in_silence(way, tmp_path):
    pytest.importorskip("IPython")
    environment = {**os.environ, "IPYTHONDIR": str(tmp_path)}
    done = subprocess.run([sys.executable, "-P", __file__, way, tmp_path], env=environment, capture_output=True, text=True, check=True)
    came = dict(line.split("\t")[1:] for line in done.stdout.splitlines() if line.startswith("case\t"))
    assert len(came) == len(STEPS) * len(VALUES) * len(QUERIES)
    assert not {case: outcome for case, outcome in came.items() if outcome != "1" and "was defined again" not in outcome}
    assert {outcome for case, outcome in came.items() if case.startswith("a new program")} == {"1"}


if __name__ == "__main__":
    for case, outcome in outcomes(*sys.argv[1:]):
        print("\ncase", case, outcome, sep="\t")

"""The README says how small the protocols are, and how large the rest is."""

import re

import pytest
from click.testing import CliRunner

from bloompy.commands.commands import main
from tests.docs.pages import ROOT

pytestmark = pytest.mark.slow

FILES_OF = {
    "the rules of the small modules": [
        "bloompy_*/rules/boom/*.py",
        *(f"bloompy_paxos/rules/{name}.py" for name in ("log", "boom")),
        *(f"bloompy_mr/rules/{name}.py" for name in ("messages", "tables", "scheduling", "late")),
    ],
    "the rules of the full servers": ["bloompy_*/rules/**/*.py"],
    "the Python around them": ["bloompy_*/**/*.py"],
    "bloompy itself": ["bloompy/**/*.py"],
}
"""The parts that the README names. A file counts for the first part that matches it."""


def test_the_readme_has_the_sizes_of_the_source():
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    counted_files = set()
    stated = {}
    actual = {}
    for part, patterns in FILES_OF.items():
        files = {file for pattern in patterns for file in ROOT.glob(pattern)} - counted_files
        counted_files |= files
        actual[part] = sum(file.read_bytes().count(b"\n") for file in files)
        stated[part] = int(re.search(rf"{part} (?:take )?([\d,]+\d)", readme)[1].replace(",", ""))
    assert stated == pytest.approx(actual, rel=0.1)


def rules_of(program):
    total = CliRunner().invoke(main, ["count", program]).stdout.splitlines()[-1]
    _, _, rules, *_ = total.split()
    return int(rules.replace(",", ""))


@pytest.mark.parametrize(
    ("system", "small", "full"),
    [
        ("NameNode", "bloompy_fs.boom:BoomNameNode", "bloompy_fs:NameNode"),
        ("MultiPaxos", "bloompy_paxos.boom:BoomPaxos", "bloompy_paxos:MultiPaxos"),
        ("JobTracker", "bloompy_mr.boom:BoomJobTracker", "bloompy_mr.jobtracker:FcfsJobTracker"),
    ],
)
def test_the_readme_has_the_rules_of_both_stacks(system, small, full):
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    stated = re.search(rf"^\| {system}.* (?P<small>\d+) \| (?P<full>[\d,]+) \|$", readme, re.MULTILINE)
    assert int(stated["small"]) == rules_of(small)
    assert int(stated["full"].replace(",", "")) == pytest.approx(rules_of(full), rel=0.05)

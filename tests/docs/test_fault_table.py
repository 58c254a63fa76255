"""The manual has one table of all random faults."""

import re
from pathlib import Path

from attrs import fields_dict

from bloompy.sim import Faults
from bloompy.sim.faults import RANGES

PAGE = Path(__file__).parents[2] / "docs" / "simulation.md"

GENERAL_OPTIONS = {"until_s", "spare", "long_tail"}
DETAILS = {*RANGES, "starvation_s", "starved_share", "stall_s", "slow_disk_s", "fsync_s"}
"""These options describe a fault of another row, and appear in its last column."""


def section() -> str:
    return PAGE.read_text(encoding="utf-8").partition("\n## Faults at random\n")[2].partition("\n#")[0]


def test_each_fault_has_a_row_with_its_usual_amount():
    rows = re.findall(r"^\|[^|]+\| `(\w+)`[^|]*\| ([\d.]*) ?\|", section(), re.MULTILINE)
    faults = fields_dict(Faults).keys() - GENERAL_OPTIONS - DETAILS
    assert {name: float(amount or 0) for name, amount in rows} == {name: getattr(Faults.mix(), name) for name in faults}


def test_the_section_names_every_argument():
    assert [name for name in fields_dict(Faults) if f"`{name}`" not in section()] == []

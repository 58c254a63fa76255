"""Each kind of service keeps working under each kind of load, and recovers. `sweep.py` prints the whole table."""

from random import Random

import pytest

from tests.overload.services import TIMEOUT_S
from tests.overload.sweep import CELLS, LOADS, run_cell

pytestmark = pytest.mark.slow

_MOST_QUEUED_BYTES = 8_000_000
"""The large requests of a cell add up to twice as much, or more."""


def check_cell(name, load, seed=0):
    cell = run_cell(name, LOADS[load], seed)
    # A deaf client wastes its own share, and a full disk costs an election.
    assert cell.goodput >= (0.8 if load in ("125%", "300%") else 0.55), (name, load, cell)
    assert cell.modest_share >= (0.7 if load == "full-disk" else 0.9), (name, load, cell)
    assert cell.recovery_s <= 2 * TIMEOUT_S, (name, load, cell)
    assert cell.queued <= _MOST_QUEUED_BYTES, (name, load, cell)
    # While a group replaces a leader whose disk is full, it really sends no heartbeats.
    assert cell.suspicions == 0 or (name.startswith("replicated") and load == "full-disk"), (name, load, cell)


@pytest.mark.parametrize(
    ("name", "load"),
    [
        *[("node", "burst"), ("node", "125%"), ("batches", "burst"), ("batches", "300%"), ("batches", "failing")],
        *[("replicated", "burst"), ("replicated", "300%"), ("partitioned", "failing"), ("store", "burst")],
        ("operations", "300%"),
    ],
)
def test_a_service_copes_with_a_load(name, load):
    check_cell(name, load)


@pytest.mark.campaign(size=1)
def test_any_service_copes_with_any_load(seeds):
    for seed in seeds:
        check_cell(*Random(seed).choice(CELLS), seed)

"""Mutants of MultiPaxos and of the state behind it: the faults of the published Overlog programs, and the mistakes that are usual.

Most rows are put to a story with chosen faults, which is named after the program: it takes a second where random faults would take
minutes. Rows of "MultiPaxos" alone are put to random faults, and so is the right version.
"""

from __future__ import annotations

from bloompy.sim import Faults
from tests.paxos.rules import scenarios

from .mutant import Subject

FUNCTIONS = "quorums common.batches common.snapshot_chunks"
WING_NAMES = (
    "slow_links", "transfer", "room", "installation", "truncation", "log_hashes", "catchup", "abstention", "membership", "reads",
    "quorum_size", "witnesses", "excuses", "stalls",
)  # fmt: skip
WINGS = " ".join(f"wings.{name}" for name in WING_NAMES)
RULES = f"messages acceptor proposer learner election {WINGS} multipaxos state"
MODULES = (*(f"bloompy_paxos.{name}" for name in FUNCTIONS.split()), *(f"bloompy_paxos.rules.{name}" for name in RULES.split()))
FAULTS = Faults(
    drop=0.1, duplicate=0.1, delay=0.2, delay_s=(0.0, 0.1), partitions=2, partition_s=(0.05, 1.0), crashes=3, down_s=(0.0, 0.3),
    power_loss=0.5, pauses=1, pause_s=(0.05, 0.5), spare={"client0", "client1"},
)

INVARIANTS = ("votes_keep_promises", "one_value_a_ballot", "agreement", "ballots_of_its_own", "one_configuration_a_slot", "applied_was_decided",
              "nothing_of_a_snapshot_is_missing")
SAFETY = (*INVARIANTS, "backed by a majority", "promises kept", "linearizable", "state identity", "in order", "KeyConflict")
PROGRESS = ("progress", "caught up")
ANY = (*SAFETY, *PROGRESS)

SUBJECTS = (
    Subject(name="MultiPaxos", modules=MODULES, test=scenarios.store(), faults=FAULTS),
    *(Subject(name=f"MultiPaxos, {name}", modules=MODULES, test=scenarios.told(name), faults=Faults(), runs=1) for name in scenarios.STORIES),
)

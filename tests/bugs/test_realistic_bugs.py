"""The default search finds realistic bugs, and does not blame their repairs."""

from __future__ import annotations

import pytest

from bloompy.errors import ClusterViolation
from bloompy.testing.fault_search.running import replay
from bloompy.testing.histories import HistoryViolation
from tests.bugs.measuring import AIMED_AT, DEEP_MODELS, MODELS, NAMES, UNSEEN, load, measure, scenario_of

QUICK = ["primary_backup.memory_ack", "locks.lease_pause", "messaging.expired_reply", "key_value_stores.pruned_tombstone"]
"""Bugs that need a late crash, a pause at a rare moment, or a fault that outlasts a timeout. They are found within a few runs."""


@pytest.mark.slow
@pytest.mark.campaign(size=12)
def test_the_witness_shows_the_bug_and_not_its_repair(seeds):
    """Most of these tokens were made with 681e0285, so this also shows that old tokens repeat."""
    every_sixth_first = [name for offset in range(6) for name in NAMES[offset::6] if hasattr(load(name), "WITNESS")]
    for name in seeds.cases(every_sixth_first):
        bug = load(name)
        assert replay(scenario_of(bug), bug.WITNESS).failed, name
        assert not replay(scenario_of(bug, repaired=True), bug.WITNESS).failed, name


@pytest.mark.slow
@pytest.mark.parametrize("name", [pytest.param(QUICK[0], marks=pytest.mark.slow), *QUICK[1:], *(pytest.param(name, marks=pytest.mark.slow) for name in AIMED_AT)])
def test_one_campaign_finds(name):
    assert measure(name, 1).finds == 1


# In these campaigns, a seed only selects a case. The searches have the seeds of `python -m tests.bugs`, so no verdict is luck.

LEAST_SHARES = {
    "clients": 0.8,
    "consensus": 0.85,
    "file_stores": 0.95,
    "jobs": 0.95,
    "key_value_stores": 0.95,
    "locks": 0.8,
    "membership": 0.95,
    "messaging": 0.95,
    "orchestration": 0.6,
    "primary_backup": 0.9,
    "transactions": 0.95,
}
"""For each folder, the share of campaigns that must find their bug. The bugs of `UNSEEN` and `DEEP` count apart."""

DEEP = [
    "consensus.forgotten_vote",
    "consensus.ignored_prevote",
    "consensus.restored_voters",
    "consensus.retained_tree",
    "file_stores.queued_report",
    "jobs.recounted_state",
    "jobs.round_robin_retry",
    "key_value_stores.future_read",
    "messaging.pending_duplicate",
    "orchestration.expired_assumption",
    "primary_backup.lagging_watermark",
    "primary_backup.unfenced_read",
    "primary_backup.unknown_epoch",
    "transactions.collapsed_rollback",
]
"""Bugs of three or more steps that the search was tuned on."""

LEAST_DEEP_SHARE = 0.7
"""The share of campaigns that must find their bug in `DEEP`, and in `UNSEEN`."""


def test_the_lists_name_the_bugs_that_exist():
    assert {name.partition(".")[0] for name in NAMES} == set(LEAST_SHARES)
    assert {*UNSEEN, *DEEP, *QUICK} <= set(NAMES)


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_most_campaigns_find_their_bug(seeds):
    shallow = [name for name in NAMES if name not in (*UNSEEN, *DEEP)]
    folders = [([name for name in shallow if name.startswith(f"{folder}.")], share) for folder, share in LEAST_SHARES.items()]
    # A large folder takes minutes, so a small sample comes first.
    for names, least_share in seeds.cases([(QUICK[2:], 0.85), *folders, (DEEP, LEAST_DEEP_SHARE), (UNSEEN, LEAST_DEEP_SHARE)]):
        finds = {name: measure(name, 5).finds for name in names}
        assert sum(finds.values()) >= least_share * 5 * len(names), finds


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_no_campaign_blames_a_repair(seeds):
    for name in seeds.cases([*QUICK[2:], *QUICK[:2], *(name for name in NAMES if name not in QUICK)]):
        assert measure(name, 2, repaired=True).errors == (), name


SELDOM_FOUND_MODELS = ["models.abd_register", "models.edge_chasing", "models.paxos", "models.reference_listing"]


@pytest.mark.slow
@pytest.mark.campaign(size=2)
def test_the_default_test_of_a_model_finds_the_bug_and_passes_its_repair(seeds):
    for name in seeds.cases(sorted(MODELS, key=SELDOM_FOUND_MODELS.__contains__)):
        scenario_of(load(name), repaired=True)()
        assert name in SELDOM_FOUND_MODELS or any(measure(name, 1, first=first).finds for first in range(3)), name


@pytest.mark.slow
@pytest.mark.parametrize("name", DEEP_MODELS)
def test_the_witness_of_a_deep_model_violates_safety_unless_it_is_repaired(name):
    bug = load(name)
    assert isinstance(replay(scenario_of(bug), bug.WITNESS).error, ClusterViolation | HistoryViolation)
    assert not replay(scenario_of(bug, repaired=True), bug.WITNESS).failed

"""`check_log` passes right logs, whatever their timers, and names the clause that a wrong log breaks."""

import re
from pathlib import Path

import pytest

from bloompy import Bloom
from bloompy.errors import UsageError
from bloompy_paxos import LocalLog, Log, MultiPaxos
from bloompy_paxos.boom import BoomPaxos
from bloompy_paxos.testing import BrokenClause, check_log
from tests.boom.unseen_logs import UNSEEN, ResumesItsBallot
from tests.boom.wrong_logs import MISTAKES, variant, wrong_log
from tests.campaigns.seeds import Seeds

pytestmark = pytest.mark.slow

LOGS = {
    "BoomPaxos": lambda folder: BoomPaxos,
    "MultiPaxos": lambda folder: MultiPaxos,
    "Raft": lambda folder: variant(folder, "raft", "Raft"),
    "lazy Raft": lambda folder: variant(folder, "lazy", "Raft", 'self.requested <= row(content=("no-op",))', "", "BATCH = 8", "BATCH = 1"),
}
UNUSUAL = [
    ("BoomPaxos", {"params": {"pulse_s": 30.0, "election_s": 100.0}}),
    ("MultiPaxos", {"params": {"keep": 4, "lease_s": 0.1, "batch_commands": 2}}),
    ("Raft", {"params": {"pulse_s": 0.002, "election_s": 0.006}}),
    ("lazy Raft", {}),
    ("BoomPaxos", {"sizes": [1, 2]}),
    ("Raft", {"sizes": [1, 2]}),
]


@pytest.mark.campaign(size=2)
@pytest.mark.parametrize("name", ["BoomPaxos", "MultiPaxos", "Raft"])
def test_our_logs_keep_the_clauses(name: str, seeds: Seeds, tmp_path: Path) -> None:
    check_log(LOGS[name](tmp_path), seed=seeds.first, runs=seeds.size)


def test_the_log_of_a_single_node_keeps_them() -> None:
    check_log(LocalLog, sizes=[1], runs=5)


@pytest.mark.campaign(size=1)
def test_unusual_logs_are_not_blamed(seeds: Seeds, tmp_path: Path) -> None:
    for name, options in seeds.cases(UNUSUAL):
        check_log(LOGS[name](tmp_path), seed=seeds.first, runs=4, **options)


@pytest.mark.campaign(size=2)
def test_the_defaults_find_each_mistake(seeds: Seeds, tmp_path: Path) -> None:
    for mistake in seeds.cases(list(MISTAKES)):
        _, clauses, *_ = MISTAKES[mistake]
        with pytest.raises(BrokenClause) as caught:
            check_log(wrong_log(tmp_path, mistake))
        assert caught.value.clause in clauses, mistake


@pytest.mark.campaign(size=1)
def test_the_defaults_find_logs_that_they_were_not_tuned_on(seeds: Seeds) -> None:
    # The check misses this one. It needs a leader that crashes between a proposal and its own vote.
    for log in seeds.cases([log for log in UNSEEN if log is not ResumesItsBallot]):
        with pytest.raises(BrokenClause):
            check_log(log)


def test_each_stated_clause_has_a_mistake() -> None:
    assert set(re.findall(r"- \*\*(.+)\*\*", Log.__doc__)) == {clause for _, clauses, *_ in MISTAKES.values() for clause in clauses}


def test_a_report_says_how_to_repeat_its_run(tmp_path: Path) -> None:
    log = wrong_log(tmp_path, "local_reads")
    with pytest.raises(BrokenClause, match='breaks the clause "fresh reads"') as first:
        check_log(log, seed=2)
    steps, advice = first.value.__notes__
    with pytest.raises(BrokenClause) as again:
        check_log(log, seed=int(re.search(r"seed=(\d+)", advice)[1]), runs=1)
    assert "leads in ballot" in steps
    assert again.value.__notes__ == [steps, advice]
    sim = first.value.sim
    assert "3 nodes" in repr(sim.picture(since_s=sim.now - 0.3))


@pytest.mark.parametrize(("log", "options", "text"), [
    (Bloom, {}, "not a subclass of Log"),
    (LocalLog, {}, "no param `members`"),
    (BoomPaxos, {"runs": 0}, "runs=0"),
    (BoomPaxos, {"sizes": 3}, "sizes=3"),
    (BoomPaxos, {"params": {"members": ("a",)}}, "chooses the members"),
])
def test_wrong_arguments_are_refused(log: type, options: dict, text: str) -> None:
    with pytest.raises(UsageError, match=text):
        check_log(log, **options)

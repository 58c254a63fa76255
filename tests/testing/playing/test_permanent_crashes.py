"""A node stays down after the faults if both `Faults.forever` and `model.crash(restart=False)` allow it, and restarts otherwise."""

import pytest

from bloompy import Bloom, channel, interface, periodic, rule, table
from bloompy.errors import CounterexampleFound, NoProgress
from bloompy.sim import Decision, Faults, Schedule
from bloompy.testing import exhaustive, random_faults, replay, run_once
from bloompy.testing.fault_search.time_travel import fork
from bloompy.testing.playing.description import PlayedModel
from bloompy.testing.playing.permanent_crashes import describe_crashes
from tests.testing.playing.programs import Adder, Client, Post, ask

FOREVER = Faults(crashes=1, forever=1.0, spare=("p",))


class Site(Bloom):
    """Two-phase commit: the prepared participant p blocks until the coordinator c answers."""

    begin = interface.input("tx")
    prepare = channel("@to, tx")
    query = channel("@to, tx")
    decide = channel("@to, tx")
    prepared = table("tx", durable=True)
    decided = table("tx", durable=True)
    retry = periodic(0.5)

    @rule
    def commit(self):
        self.prepare <~ (("p", b.tx) for b in self.begin)
        self.prepared <= (p.tx for p in self.prepare)
        self.query <~ (("c", p.tx) for _ in self.retry for p in self.prepared if p.tx not in self.decided)
        self.decide <~ (("p", q.tx) for q in self.query)
        self.decided <= (d.tx for d in self.decide)


def committing(model, restart=False):
    for name in "cp":
        model.add(Site, name)
    model.input("c", "begin", 1)
    model.crash("c", restart=restart)
    model.timeouts()
    model.leads_to("nobody blocks", lambda view: bool(view["p"].prepared), lambda view: bool(view["p"].decided))


def crashes(addresses, down_s=None, point="tick"):
    return Schedule(tuple(Decision("crash", (address, point, 1), [down_s, "crash"]) for address in addresses))


@pytest.mark.slow
def test_both_searches_find_that_two_phase_commit_blocks_and_the_run_repeats():
    with pytest.raises(CounterexampleFound, match="nobody blocks"):
        exhaustive(network="set")(committing)()
    test = random_faults(runs=20, faults=FOREVER, processes=1)(committing)
    with pytest.raises(NoProgress, match=r"c never restarted, as model\.crash\(restart=False\) allows") as caught:
        test()
    report = caught.value.bloompy_report
    assert len(report.faults) == 1
    assert "Without this fault, the run passes." in str(report)
    run = replay(test, report.word)
    assert str(run.error) == str(caught.value)
    assert fork(test, run, 1.0, keep=True).kind == run.kind
    random_faults(runs=20, faults=FOREVER, processes=1, given={"restart": True})(committing)()


@pytest.mark.slow
def test_shrinking_makes_no_crash_permanent_unless_the_faults_allow_that():
    def test(model):
        model.add(Post, "a")
        model.input("a", "say", (1,))
        model.crash("a", restart=False)
        model.eventually_always("remembers", lambda view: set(view["a"].recent) == set(view["a"].said))

    with pytest.raises(NoProgress, match="1 of 1 nodes are up"):
        random_faults(faults=Faults(crashes=1), processes=1)(test)()


@pytest.mark.slow
@pytest.mark.parametrize(("calls", "crashed", "staying_down"), [
    ([], "a", ""),
    ([("a", 1, True)], "a", ""),
    ([("a", 1, False)], "a", "a"),
    ([("a", 1, False)], "b", ""),
    ([("a", 1, False), ("a", 1, True)], "a", ""),
    ([("", 1, False)], "abc", "a"),
    ([("", 2, False)], "abc", "ab"),
    ([("ab", 1, False), ("a", 1, False)], "abc", "ab"),  # The crash of a must use the second call, so that b can use the first.
    ([("ab", 1, False), ("c", 1, False)], "abc", "ac"),
])
def test_no_more_nodes_stay_down_than_the_model_allows(calls, crashed, staying_down):
    @random_faults
    def test(model):
        for name in "abc":
            model.add(Post, name)
        for addresses, times, restart in calls:
            model.crash(*addresses, times=times, restart=restart)

    outcome = run_once(test, schedule=crashes(crashed))
    for run in (outcome, replay(test, outcome.word), replay(test, outcome.schedule.encode())):
        assert "".join(node.address for node in run.sim if not node.up) == staying_down
    assert len(run_once(test, schedule=crashes(crashed, down_s=100.0)).sim.up) == 3


@pytest.mark.slow
@pytest.mark.parametrize("point", ["tick", "before_sync", "in_sync", "after_sync"])
def test_a_run_does_not_wait_for_the_work_of_a_node_that_stays_down(point):
    async def main(node):
        await node.call("add", ("s", "ann", 99), reply="added")

    @random_faults
    def test(model):
        model.add(Adder, "s")
        model.add(Client, "ann", main=main)
        model.client("ann", [("add", None)] * 2, ask)
        model.input("s", "kept", ("bob", 0), times=2)
        model.crash(times=2, restart=False)
        model.eventually_always("all are down", lambda view: not any(node.up for node in view) and len(view["s"].kept) <= 1)

    outcome = run_once(test, schedule=Schedule((*crashes(["ann"]).decisions, *crashes("s", point=point).decisions)))
    assert not outcome.failed
    assert outcome.sim.now < 4.1


@pytest.mark.parametrize(("restart", "faults", "words"), [
    (False, None, "No node stayed down"),
    (True, FOREVER, "Every node restarted"),
    (False, FOREVER, ""),
    (True, None, ""),
])
def test_the_summary_says_if_only_the_model_or_only_the_faults_keep_a_node_down(restart, faults, words):
    model = PlayedModel(())
    model.describe_with(lambda model: committing(model, restart))
    sentence = describe_crashes(model, faults)
    assert sentence.startswith(words) if words else not sentence

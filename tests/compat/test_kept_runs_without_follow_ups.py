# ruff: noqa: B015
# fmt: off
"""In release 0.8.0, a node could handle an input in the tick of a rule without input. Its tokens still show the bugs of a program."""

import pytest

from bloompy import Bloom, interface, rule, table
from bloompy.testing.fault_search.running import replay
from bloompy.testing.model_checker import Model


class Jobs(Bloom):
    """The tokens have the names of these collections: do not change them."""

    submit = interface.input("job")
    ready = table("job")
    seen = table("job")
    serial = table("-> n", default=0)

    @rule
    def submitting(self):
        for s in self.submit:
            self.seen <= s
            self.ready <+ s
            self.serial <+- (self.serial.n + 1,)

    @rule
    def starting(self):
        for r in self.ready:
            self.serial <+- (self.serial.n + 1,)
            self.ready <- r


CHECKS = {
    "one job": lambda model: model.always("one job", lambda view: len(view["a"].seen) < 2),
    "five numbers": lambda model: model.at_end("five numbers", lambda view: (5,) in view["a"].serial.rows()),
    "five at last": lambda model: model.eventually("five at last", lambda view: (5,) in view["a"].serial.rows()),
    "four numbers": lambda model: model.at_end("four numbers", lambda view: (4,) in view["a"].serial.rows()),
}
OF_0_8_0 = {
    "one job": "bloompy1:eNp1zLEKgCAURuFXiX-x4BI2tPgq4mBlEF0zUqGI3r2amtrO8HFOcAgr1JKZCT4MjqEaQkx2S1DyLbdGKK2Rpn4GwYI0Yu78lIpS7IIqGJJ1a-iHHB8x9BDvtmc4Wo7uugHYaCaT",
    "five numbers": "bloompy1:eNp1jUEKgCAUBa8Sb1PBJ2zRxquICyuD6JuiBkV09-oA7oZhYG6w9wFyP5gJzs-WIXtCyiZmSPGTDQlSKeR12kAwIIV0jG7NVVOfNbXQJLpBUyG5SknZafqcs_EbL4aTfV56szEh",
    "five at last": "bloompy1:eNp1jUEKgCAUBa8Sb1PBJwxq41XEhZWBpChqUER3zw7gbhgG5oH1PoBPBOc3bcFHQsoqZnD2kw4JXAhksx4gKJBAOhdnctO1V0s9JLFhllRJ7lpSd5KKczqW8a5s0u8HgB0vmg",
    "four numbers": "bloompy1:eNp1jUEKgCAUBa8Sb1PBJ2zRxquICyuD6JuiBkV09-oA7oZhYG6w9wFyP5gJzs-WIXtCyiZmSPGTDQlSKeR12kAwIIV0jG7NVVOfNbXQJLpBUyG5SknZafqcs_EbL4aTfV56szEh",
}


def model_with(check):
    model = Model()
    model.add(Jobs, "a")
    for job in "xy":
        model.input("a", "submit", (job,), optional=False)
    CHECKS[check](model)
    return model


@pytest.mark.parametrize("check", ["one job", "five numbers", "five at last"])
def test_a_kept_token_of_a_wrong_program_still_fails(check):
    assert model_with(check).replay(OF_0_8_0[check]).summary == "the run still fails"


def test_a_kept_token_passes_if_only_the_shared_tick_made_it_fail():
    assert model_with("four numbers").replay(OF_0_8_0["four numbers"]).summary.startswith("the run no longer fails")


CRASH_IN_THE_THIRD_JOB = "bloompy1:eNqLNtCJjlZKLkoszlDSiVZKVNJRKslMzlbSMYvViTbQM9CBysUCAQAb4QzT"
"""Of release 0.8.0, in which that job had the 6th tick."""


def submit_two_jobs(sim, address):
    node = sim.add(Jobs, address)
    sim.run(for_s=1)
    node.submit.insert("x")
    node.submit.insert("y")
    sim.run(for_s=1)
    return node


def test_a_kept_crash_keeps_its_time_although_more_ticks_precede_it():
    def third_job_is_kept(sim):
        node = submit_two_jobs(sim, "a")
        node.submit.insert("z")
        sim.run(for_s=1)
        assert ("z",) in node.seen.rows()

    outcome = replay(third_job_is_kept, CRASH_IN_THE_THIRD_JOB)
    assert outcome.failed
    assert str(outcome.schedule) == "a crashes after its 8th tick and restarts at once"
    assert replay(third_job_is_kept, outcome.word).failed


def test_a_kept_run_passes_if_only_the_shared_tick_made_it_fail():
    def loses_no_count(sim):
        submit_two_jobs(sim, "a")
        assert submit_two_jobs(sim, "b").serial.n == 4

    assert not replay(loses_no_count, CRASH_IN_THE_THIRD_JOB).failed

"""With `row_cost_s`, a tick takes time in proportion to its rows, and runs still repeat."""

import pytest

from bloompy import Bloom, agg, channel, interface, periodic, rule, table
from bloompy.errors import UsageError
from bloompy.sim import EvaluatorPool, Faults, Simulation
from bloompy_paxos import replicated


class Search(Bloom):
    """Reads all its words for each question, and notes when its timer fires."""

    word = table("text: str", durable=True)
    question = channel("@address: str, client: str, part: str")
    answer = channel("@client: str, part: str, matches: int")
    local_question = interface.input("part: str")
    local_answer = interface.output("part: str, matches: int")

    @rule
    def search(self):
        self.answer <~ ((q.client, q.part, agg.count()) for q in self.question for w in self.word if q.part in w.text)
        self.local_answer <= ((q.part, agg.count()) for q in self.local_question for w in self.word if q.part in w.text)


class Timed(Search):
    timer = periodic(0.1)
    fired = table("time: float")

    @rule
    def note(self):
        self.fired <= ((self.now,) for _ in self.timer)


def cluster(words, program=Search, **options):
    sim = Simulation(**options)
    sim.add(program, "server").word.insert(*((f"word {number}",) for number in range(words)))
    sim.add(Search, "client")
    sim.run(for_s=5)
    return sim


def ask_by_message(sim):
    return sim["client"].call_sync("question", ("server", "client", "word"), reply="answer")


def ask_directly(sim):
    return sim["server"].call_sync("local_question", ("word",), reply="local_answer")


@pytest.mark.slow
@pytest.mark.parametrize("ask", [ask_by_message, ask_directly])
@pytest.mark.parametrize(("words", "row_cost_s"), [(100, 0.001), (1_000, 0.001), (1_000, 0.0)])
def test_an_answer_waits_for_the_rows_that_its_rule_reads(ask, words, row_cost_s):
    sim = cluster(words, row_cost_s=row_cost_s)
    assert ask(sim).matches == words
    assert sim.now - 5 == pytest.approx(words * row_cost_s, abs=0.02)


@pytest.mark.slow
def test_the_rules_of_a_replicated_program_take_time_too():
    sim = cluster(1_000, replicated(Search), row_cost_s=0.0001)
    assert ask_by_message(sim).matches == 1_000
    assert sim.now - 5 > 0.1


def test_a_busy_node_fires_no_timer():
    sim = cluster(1_000, Timed, row_cost_s=0.001)
    ask_by_message(sim)
    sim.run(for_s=1)
    assert 6 < min(row.time for row in sim["server"].fired if row.time > 5.01) < 6.1


def test_a_restart_ends_the_work():
    sim = cluster(1_000, Timed, row_cost_s=0.001)
    sim["server"].local_question.insert(("word",))
    sim.run(for_s=0.1)
    sim["server"].crash()
    sim["server"].restart()
    sim.run(for_s=0.3)
    assert sim["server"].fired


def test_a_run_repeats_with_and_without_a_pool():
    def events(**options):
        sim = cluster(300, Timed, seed=3, faults=Faults(delay=0.5, duplicate=0.5), **options)
        for _ in range(5):
            ask_by_message(sim)
        sim.close()
        return [(event.time, event.kind, event.node) for event in sim.trace]

    pool = EvaluatorPool()
    free = events(pool=pool)
    charged = events(row_cost_s=0.001)
    assert charged != free
    assert [events(row_cost_s=0.001, pool=pool) for _ in range(2)] == [charged, charged]
    assert events(pool=pool) == free


@pytest.mark.parametrize("wrong", [-1, "slow", None, float("nan")])
def test_a_wrong_cost_is_refused(wrong):
    with pytest.raises(UsageError, match="row_cost_s"):
        Simulation(row_cost_s=wrong)

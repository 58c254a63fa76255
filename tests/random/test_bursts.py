"""A burst of requests gives the result of some order of single requests, wherever a class without `__batch__` runs."""

from __future__ import annotations

import warnings
from collections import Counter
from contextlib import ExitStack
from itertools import combinations
from random import Random

import pytest

from bloompy import Bloom, Node, channel, exec_source, interface, rule
from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.stores import MemoryStore
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated
from tests.random.handlers import CHANNELS, EFFECTS, SEQUELS, Program, Request, State, random_burst, random_sequel

pytestmark = pytest.mark.slow


class Sender(Bloom):
    """Sends the requests of a model."""

    go = interface.input("channel, who, k, v")
    first = channel("@to, who, k, v")
    second = channel("@to, who, k, v")

    @rule
    def send(self):
        self.first <~ (("server", g.who, g.k, g.v) for g in self.go if g.channel == "first")  # fmt: skip
        self.second <~ (("server", g.who, g.k, g.v) for g in self.go if g.channel == "second")  # fmt: skip


def classes_of(program: Program, batch: str = ""):
    names = exec_source(program.source(batch))
    return names["Server"], names["Messages"]


def state_of(server, replies=()) -> State:
    total = server.total.n if hasattr(server, "total") else 0
    tables = (total, dict(map(tuple, server.stored)), set(map(tuple, server.member)), set(map(tuple, server.logged)))
    return State(*tables, Counter(map(tuple, replies)))


def simulated(server_class, client_class, frames, seed=0):
    """Let the clients send lists of requests at the same instant. Return the server's state, and the ticks that it has needed."""
    sim = Simulation(seed)
    server = sim.add(server_class, "server")
    replies = []
    for name in "ab":
        sim.add(client_class, name).reply.on_insert(replies.append)
    senders = [sim.add(client_class, f"sender{number}") for number in range(len(frames))]
    sim.run(for_s=2)
    ticks_before = getattr(server, "tick_count", 0)
    for sender, requests in zip(senders, frames, strict=True):
        for name, *values in requests:
            sender.send(name, ("server", *values))
    sim.run(for_s=2)
    return state_of(server, replies), getattr(server, "tick_count", 0) - ticks_before


def model_of(server_class, client_class, burst: list[Request], **options) -> Model:
    model = Model(allow="no properties", **options)
    model.add(server_class, "server")
    for name in "ab":
        model.add(client_class, name)
    model.add(Sender, "sender")
    for request in burst:
        model.input("sender", "go", tuple(request))
    return model


def is_some_order(state: State, program: Program, burst: list[Request]) -> bool:
    return state.outcome() in {possible.outcome() for possible in program.served_in_any_order(burst)}


@pytest.mark.campaign(size=40)
@pytest.mark.parametrize("shape", ["node", "replicated", "partitioned", "both"])
def test_a_simulated_burst_has_the_result_of_some_order(shape, seeds):
    for seed in seeds if shape == "node" else (seed for seed in seeds if seed % 4 == 0):
        random = Random(seed)
        by_key = shape in ("partitioned", "both")
        program = Program(random, by_key, random_sequel(random, by_key))
        server, client = classes_of(program)
        if shape in ("partitioned", "both"):
            server = partitioned(server, by=[f"{name}.k" for name in CHANNELS])
        if shape in ("replicated", "both"):
            server = replicated(server)
        for _ in range(3):
            burst = random_burst(random, 4)
            state, _ = simulated(server, client, [[request] for request in burst], seed)
            assert is_some_order(state, program, burst), (seed, burst, state, program.source())


@pytest.mark.campaign(size=150)
def test_a_node_shares_a_tick_only_where_no_rule_can_notice(seeds):
    """The rows of one channel from one sender arrive in order, so only one result is right."""
    shared = 0
    for seed in seeds:
        random = Random(seed)
        program = Program(random)
        server, client = classes_of(program)
        for name in CHANNELS:
            burst = [request._replace(channel=name) for request in random_burst(random, 6)]
            state, ticks = simulated(server, client, [burst])
            assert state == program.served_in_order(burst), (seed, burst, program.source())
            shared += ticks < len(burst)
    assert not seeds.are_fixed or shared >= 20


def test_the_programs_do_go_wrong_if_all_requests_share_a_tick():
    wrong = 0
    for seed in range(20):
        random = Random(seed)
        program = Program(random)
        with warnings.catch_warnings(action="ignore", category=SyntaxWarning):
            server, client = classes_of(program, "all")
        burst = random_burst(random, 4)
        wrong += not is_some_order(simulated(server, client, [[request] for request in burst])[0], program, burst)
    assert wrong >= 10


@pytest.mark.campaign(size=3)
def test_a_burst_at_a_real_node_has_the_result_of_some_order(seeds):
    for seed in seeds:
        random = Random(seed)
        program = Program(random, sequel=random_sequel(random))
        server_class, client_class = classes_of(program)
        burst = random_burst(random, 4)
        tables = {state.tables() for state in program.served_in_any_order(burst)}
        with ExitStack() as stack:
            server = stack.enter_context(Node(server_class(), "127.0.0.1:0", store=MemoryStore()))
            client = stack.enter_context(Node(client_class()))
            arrived = []
            for name in CHANNELS:
                getattr(server.program, name).on_insert(arrived.append)
                client.send(name, *[(server.address, *request[1:]) for request in burst if request.channel == name])
            wait_for(lambda arrived=arrived, burst=burst: len(arrived) == len(burst), "the requests")
        assert state_of(server.program).tables() in tables, (seed, burst, program.source())


@pytest.mark.campaign(size=12)
def test_a_model_has_the_results_of_all_orders_and_no_others(seeds):
    for seed in seeds:
        random = Random(seed)
        program = Program(random, sequel=random_sequel(random))
        burst = list(dict.fromkeys(random_burst(random, 3)))
        result = model_of(*classes_of(program), burst, batch=3, atomic=True).explore()
        assert result.complete, (seed, burst, program.source())
        # A model may also leave out any of its inputs.
        parts = [part for size in range(len(burst) + 1) for part in combinations(burst, size)]
        possible = {state.tables() for part in parts for state in program.served_in_any_order(part)}
        assert {state_of(view["server"]).tables() for view in result.views()} == possible, (seed, burst, program.source())


@pytest.mark.parametrize("sequel", SEQUELS)
def test_a_node_a_group_and_a_model_finish_each_request_before_the_next(sequel):
    program = Program(Random(0), by_key=sequel != "total", sequel=sequel)
    # Both handlers change what the sequel reads.
    effects = [effect for effect in EFFECTS if "+ 1" in effect.text or "logged <=" in effect.text or ("+ m.v" in effect.text and sequel == "total")]
    program.handlers = dict.fromkeys(CHANNELS, (None, effects))
    server, client = classes_of(program)
    burst = [Request("first", "a", 0, v) for v in (1, 2, 3)]
    groups = [replicated(server), *([partitioned(server, by=[f"{name}.k" for name in CHANNELS])] if program.by_key else [])]
    for deployed in (server, *groups):
        assert simulated(deployed, client, [burst])[0] == program.served_in_order(burst), deployed

    ends = set()
    model = model_of(server, client, burst)
    model.at_end("collects the ends", lambda view: ends.add(state_of(view["server"]).tables()) is None)
    assert model.explore().complete
    assert ends == {state.tables() for state in program.served_in_any_order(burst)}

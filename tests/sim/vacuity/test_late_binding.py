"""Every method that keeps a function of the test refuses one from a loop, which would see the loop's last value."""

import textwrap
from contextlib import closing

import pytest

from bloompy import Bloom, channel, interface, param, rule, table
from bloompy.errors import CounterexampleFound, DoubtfulTest
from bloompy.sim import Faults, Simulation
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.fault_search.random_clients import Ask, Clients
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated


class Relay(Bloom):
    pick = param(None)
    go = interface.input("n")
    done = interface.output("n")
    ping = channel("@to, n")
    got = table("n")

    @rule
    def relay(self):
        self.ping <~ (("b", g.n) for g in self.go)
        self.done <= self.go
        self.got <= (p.n for p in self.ping)


# In each statement, BIND is where a function can bind the loop's variable.
OF_MODELS = [
    *(f"it.{method}(name, lambda view BIND: name > '')" for method in ("always", "sometimes", "at_end", "eventually", "eventually_always", "within")),
    "it.leads_to(name, lambda view BIND: name > '', lambda view: True)",
    "it.leads_to(name, lambda view: True, lambda view BIND: name > '')",
    "it.every_step(name, lambda before, after BIND: name > '')",
    "it.client(name, [('go', 1)], lambda client, no, *_: Ask('go', (no,), 'done'))\nit.every_history(name, lambda history BIND: name > '')",
    "it.always(name, partial(lambda first, view BIND: name > first, ''))",
    "it.always(name, lambda view BIND: all(name > '' for _ in view))",
    "it.input('a', 'go', 2, when=lambda node BIND: name > '')",
    "it.add(lambda me BIND: Relay(me, pick=name), name + '2')",
    "it.add(Relay, name + '2', pick=lambda row BIND: name)",
    "it.client(name, [('go', 1)], lambda client, no, *_: Ask('go', (no,), 'done', lambda reply BIND: name))",
]
OF_SIMULATIONS = [
    "it.always(lambda _=0 BIND: name > '')",
    "it.at(0.5, lambda _=0 BIND: name)",
    "async def client(_=0 BIND): return name\nit.spawn(client)",
    "async def client(_=0 BIND): return name\nit.spawn(client())",
    "async def main(node BIND): return name\nit.add(Relay, name + '2', main=main)",
    "it.add(Relay, name + '2', setup=lambda node BIND: name)",
    "it.add(lambda _=0 BIND, **options: Relay(pick=name, **options), name + '2')",
    "it.add(Relay, name + '2', pick=lambda row BIND: name)",
    "it[name].restart(lambda _=0 BIND, **options: Relay(pick=name, **options))",
    "it[name].got.on_insert(lambda row BIND: name)",
    "it.add(replicated(Relay), name + '2').got.on_insert(lambda row BIND: name)",
    "it.link('a', name).drop = lambda number BIND: not name",
    "it.clients.work(1, lambda no BIND: (name, no), lambda client, no, *_: Ask('go', (no,), 'done'))",
]


def run_loop(statement, it, *, binds, is_global):
    """Run a statement for each node, either in a function or at the top level of a script."""
    source = "for name in 'ab':\n" + textwrap.indent(statement.replace(" BIND", ", name=name" if binds else ""), "    ")
    if not is_global:
        source = f"def test():\n{textwrap.indent(source, '    ')}\ntest()"
    exec(f"from functools import partial\n{source}", {"it": it, "Relay": Relay, "Ask": Ask, "replicated": replicated})


def relays(it):
    for name in "ab":
        it.add(Relay, name)
    return it


def explore(statement, allow=(), **how):
    model = relays(Model(allow=allow))
    run_loop(statement, model, **how)
    _ = model.explore(max_states=1, walks=0)


def simulate(statement, allow=(), **how):
    sim = relays(Simulation(allow=["unreached code", "no ticks", *allow]))
    sim.clients = Clients(sim, Relay, 1)
    with closing(sim):
        try:
            run_loop(statement, sim, **how)
        finally:
            sim.run(for_s=0.01)  # Python would warn of a client that has never begun.


@pytest.mark.slow
@pytest.mark.parametrize(("run", "statement"), [*((explore, each) for each in OF_MODELS), *((simulate, each) for each in OF_SIMULATIONS)])
def test_a_function_from_a_loop_is_refused_unless_it_binds_the_variable_or_the_test_allows_it(run, statement):
    for is_global in (False, True):
        with pytest.raises(DoubtfulTest, match="reads the variable 'name' .* was 'a' when you declared it, and is now 'b'") as raised:
            run(statement, binds=False, is_global=is_global)
        assert "`name=name`" in raised.value.hint
    run(statement, binds=True, is_global=False)
    run(statement, ["changed variables"], binds=False, is_global=False)


@pytest.mark.slow
@pytest.mark.parametrize("search", [exhaustive, random_faults(runs=2, faults=Faults(), processes=1)])
def test_a_false_property_from_a_loop_does_not_pass(search):
    @search
    def test(model):
        relays(model).input("a", "go", 1, optional=False)
        for name in "ba":
            model.always(f"{name} gets nothing", lambda view: not view[name].got)  # noqa: B023

    with pytest.raises(DoubtfulTest, match="b gets nothing"):
        test()


@pytest.mark.slow
def test_a_replay_is_refused_too_and_the_corrected_loop_finds_the_bug():
    def described(binds):
        model = relays(Model())
        model.input("a", "go", 1)
        run_loop("it.always(name, lambda view BIND: not view[name].got)", model, binds=binds, is_global=True)
        return model

    result = described(binds=True).explore()
    pytest.raises(CounterexampleFound, result.raise_if_failed)
    pytest.raises(DoubtfulTest, described(binds=False).replay, result.counterexample.token)


def test_a_check_may_not_read_a_changed_variable_through_a_helper():
    def is_empty():
        return not sim[name].got

    sim = relays(Simulation())
    name = "b"
    sim.always(lambda: is_empty())
    sim.step()
    name = "a"
    pytest.raises(DoubtfulTest, sim.step)


def test_functions_may_share_variables_on_purpose():
    sim = relays(Simulation())
    check_count = 0
    has_ended = False

    @sim.always
    def count():
        nonlocal check_count
        check_count += 1

    async def client():
        while not has_ended:
            await sim.sleep(0.1)

    def start_client_of_its_own(number):
        sim.at(2, lambda: (number, has_ended))

    sim.always(lambda: check_count >= 0)
    sim.spawn(client)
    start_client_of_its_own(1)
    for number in range(3):
        sim.at(sim.now, lambda: sim["a"].go.insert(number))  # noqa: B023  # It runs within this round.
        sim.run(for_s=0.1)
    has_ended = True
    start_client_of_its_own(2)
    sim.run(until=3)
    assert sim["b"].got == {(0,), (1,), (2,)}

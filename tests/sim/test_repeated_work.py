"""A later run compiles and analyses nothing that an earlier one has."""

import cProfile

import pytest

from benchmarks import retried_calls
from bloompy import Bloom, interface, rule, scratch, table
from bloompy.sim import EvaluatorPool, Simulation

pytestmark = pytest.mark.slow


def bank_with(prefix):
    class Bank(Bloom):
        __batch__ = "message"
        pay = interface.input("number, amount")
        balance = table("account -> cents")
        share = scratch("account -> part")

        @rule
        def paying(self):
            self.balance <+- ((prefix + p.number, self.balance[prefix + p.number].cents + p.amount) for p in self.pay)
            self.share <= ((b.account, 1 / b.cents) for b in self.balance)

    return Bank


BANK = bank_with("x")


def write_with_a_lookup_and_a_view(sim):
    node = sim.add(BANK, "a")
    node.balance.insert(("x1", 100))
    sim.run(for_s=0.1)
    node.pay.insert(("1", 5))
    sim.run(for_s=0.1)
    assert node.balance["x1"].cents == 105


def repeated_call(sim):
    sim.add(retried_calls.Bank, "bank")
    client = sim.add(retried_calls.Wire, "ann", main=retried_calls.pay)
    held = sim.hold("bank", "ann")
    sim.run(for_s=0.45)
    held.release()
    sim.run_until(client.main.done, limit_s=10)


@pytest.mark.parametrize("scenario", [write_with_a_lookup_and_a_view, repeated_call])
def test_a_later_run_compiles_and_analyses_nothing(scenario):
    pool = EvaluatorPool()

    def run():
        sim = Simulation(pool=pool)
        scenario(sim)
        sim.close()

    for _ in range(3):
        run()
    with cProfile.Profile() as profile:
        run()
    called = [entry.code for entry in profile.getstats()]
    assert "<built-in method builtins.compile>" not in called
    analyses = {code.co_name for code in called if "/bloompy/language/analysis/" in getattr(code, "co_filename", "")}
    assert analyses <= {"guarded_rules"}  # That function only looks into its cache.

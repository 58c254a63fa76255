"""Each call takes effect exactly once if it returns, and at most once otherwise: under faults, with wrong clocks, and when room is short."""

import pytest

from bloompy import Bloom, connect, operation, table
from bloompy.errors import CallTimeout, RequestFailed
from bloompy.program import machine_of
from bloompy.runtime.services.rules import call_records
from bloompy.sim import Faults
from bloompy.testing.fault_search.campaign import campaign
from bloompy_paxos import replicated
from tests.pooled_simulations import simulation
from tests.services.services import BANKS, Bank, Overdrawn, Shelf

CLIENTS = ("ann", "bob")
ACCOUNTS = ("a", "b", "c")
FAULTS = Faults(
    drop=0.15, duplicate=0.2, delay=0.2, delay_s=(0.0, 3.0), partitions=2, crashes=3, power_loss=0.5, pauses=1, skew_s=3.0, clock_jumps=1,
    until_s=15.0, spare=CLIENTS,
)


def pay_under_faults(sim, program):
    """Clients with short timeouts pay in and out. After a timeout they repeat the call or give up."""
    sim.add(program, "bank")
    outcomes = {}  # by (account, tag): the cents, and how often the payment may have run

    async def work(bank, client):
        for number in range(8):
            name, cents, tag = sim.choose(ACCOUNTS), sim.choose([3, 5, -4]), f"{client}{number}"
            attempt = bank.pay.within(sim.choose([0.3, 3])).aio(name, cents, tag)
            while True:
                try:
                    assert await attempt >= 0
                    outcomes[name, tag] = cents, {1}
                except Overdrawn:
                    outcomes[name, tag] = cents, {0}
                except CallTimeout as error:
                    assert not isinstance(error, RequestFailed)
                    if sim.chance(0.8):
                        attempt = error.retry.aio()
                        continue
                    outcomes[name, tag] = cents, {0, 1}
                break
            if outcomes[name, tag][1] == {1}:
                assert await bank.payment.aio(name=name, tag=tag) == [(name, tag, 1)]  # A read sees each call that has returned.

    banks = [connect(Bank, "bank", sim=sim, name=client, timeout_s=200).start() for client in CLIENTS]
    for bank, client in zip(banks, CLIENTS, strict=True):
        sim.spawn(work(bank, client))
    sim.join(limit_s=1000)
    sim.calm()
    sim.run(for_s=5)
    for name in ACCOUNTS:
        runs = {row.tag: row.runs for row in banks[0].payment(name=name)}
        mine = {tag: outcome for (account, tag), outcome in outcomes.items() if account == name}
        assert runs.keys() <= mine.keys()
        assert all(runs.get(tag, 0) in allowed for tag, (_, allowed) in mine.items())
        assert banks[0].balance(name) == sum(mine[tag][0] for tag in runs)


@pytest.mark.slow
@pytest.mark.campaign(size=4)
@pytest.mark.parametrize("kind", BANKS)
def test_no_call_is_lost_or_doubled(kind, seeds):
    result = campaign(lambda sim: pay_under_faults(sim, BANKS[kind]), runs=seeds.size, first_seed=seeds.first, faults=FAULTS)
    if result.failure:
        result.check()


def test_a_timeout_names_the_operation_and_can_be_repeated():
    sim = simulation()
    node = sim.add(Bank, "bank")
    with connect(Bank, "bank", sim=sim, name="ann", timeout_s=3) as bank:
        bank.pay("a", 1)
        sim.partition("bank", "ann", one_way=True)
        with pytest.raises(CallTimeout, match="pay got no answer from bank within 3 s") as caught:
            bank.pay("a", 5)
        sim.heal()
        node.restart()
        assert bank.pay("a", 10) == 16
        assert caught.value.retry() == caught.value.retry() == 6
        assert bank.balance("a") == 16


def rows_of(node, table):
    return list(machine_of(node.program).read(f"bloompy.{table}").values())


def unanswered_call(sim, call):
    """Let a call run, lose its answer, and return its error."""
    sim.partition("service", "ann", one_way=True)
    with pytest.raises(CallTimeout) as caught:
        call()
    sim.heal()
    return caught.value


@pytest.mark.slow
def test_a_call_whose_record_is_gone_fails_rather_than_running_again():
    sim = simulation()
    node = sim.add(Bank, "service")
    with connect(Bank, "service", sim=sim, name="ann", timeout_s=3) as bank:
        error = unanswered_call(sim, lambda: bank.pay("a", 5))
        sim.run(for_s=call_records.KEEP_S + 1)
        assert bank.pay("a", 1) == 6
        assert len(rows_of(node, "call_record")) == 1
        with pytest.raises(RequestFailed, match="cannot tell whether pay has taken effect"):
            error.retry()
        assert bank.pay("a", 1) == 7


@pytest.mark.slow
@pytest.mark.parametrize("offset_s", [-1e6, -5, 5, 1e6])
@pytest.mark.parametrize("wrong", ["service", "ann"])
def test_a_wrong_clock_costs_at_most_one_call_and_locks_nobody_else_out(wrong, offset_s):
    sim = simulation()
    sim.add(Bank, "service")
    early, ann, late = (connect(Bank, "service", sim=sim, name=name).start() for name in ("early", "ann", "late"))
    early.pay("a", 1)
    sim.run(for_s=2 * call_records.KEEP_S)
    early.pay("a", 1)
    sim[wrong].skew(offset_s)
    paid = 2
    for client in (ann, late):
        failures = 0
        for _ in range(3):
            try:
                assert client.pay("a", 1) == (paid := paid + 1)
            except RequestFailed:
                failures += 1
        assert failures <= (wrong == "service" or client is ann)
        sim.run(for_s=2 * call_records.KEEP_S)
        assert early.pay("a", 1) == (paid := paid + 1)


@pytest.mark.slow
def test_records_stay_within_their_limits_and_no_call_runs_twice(monkeypatch):
    for name, value in {"MAX_RECORDS": 10, "MAX_RESULT_BYTES": 20_000, "SWEEP_BYTES": 6_000}.items():
        monkeypatch.setattr(call_records, name, value)

    class SmallShelf(Shelf):
        pass

    sim = simulation()
    node = sim.add(SmallShelf, "service")
    errors = []
    with connect(Shelf, "service", sim=sim, name="ann", timeout_s=1) as shelf:
        for slot in range(40):
            shelf.put(1, slot, data=bytes([slot]) * 4_000)
            errors.append(unanswered_call(sim, lambda slot=slot: shelf.take(1, slot)))
            records = rows_of(node, "call_record")
            assert len(records) <= 10 + 12 + 2
            assert sum(len(record[-1]) for record in records) <= 20_000 + 6_000 + 2 * 4_100
        outcomes = []
        for slot, error in enumerate(errors):
            try:
                assert error.retry() == bytes([slot]) * 4_000  # A second run would return None.
                outcomes.append("kept")
            except RequestFailed as failure:
                outcomes.append("erased" if "erased" in failure.message else "forgotten")
    assert list(dict.fromkeys(outcomes)) == ["forgotten", "erased", "kept"]


class Fragile(Bloom):
    total = table("-> n: int", default=0, durable=True)

    @operation
    def add(self, n: int) -> int:
        self.total <+- (self.total.n + 6 // n,)
        return self.total.n + 6 // n

    @operation
    def failures(self) -> int:
        return len(self.dead_letter)


@pytest.mark.slow
@pytest.mark.parametrize("group", [lambda program: program, replicated], ids=["node", "replicated"])
def test_a_bug_fails_only_its_own_call_and_at_once(group):
    sim = simulation(dead_letters="allow")
    sim.add(group(Fragile), "service")
    with connect(Fragile, "service", sim=sim) as service:
        with pytest.raises(RequestFailed, match="add has failed: .*ZeroDivisionError"):
            service.add(0)
        assert (service.add(2), service.failures()) == (3, 1)
    assert sim.now < 2


class LaterBank(Bank):
    @operation
    def pay(self, name: str, cents: int, tag: str = "", fee: int = 1) -> int:
        self.account <+- (name, self.account[name].cents + cents - fee)
        return self.account[name].cents + cents - fee

    @operation
    def close(self, name: str) -> None:
        self.account <- (name,)


@pytest.mark.slow
def test_a_deploy_keeps_records_and_earlier_clients():
    sim = simulation()
    group = sim.add(replicated(Bank), "service")
    with connect(Bank, "service", sim=sim, name="ann", timeout_s=3) as bank:
        assert bank.balance("a") == 0  # The client sends no call before it has heard from the group.
        error = unanswered_call(sim, lambda: bank.pay("a", 10))
        sim.run_until(group.deploy(replicated(LaterBank)).done)
        assert (error.retry(), bank.pay("a", 10)) == (10, 19)


class Mistyped(Bloom):
    account = table("name: str -> euros: float", public=True)

    @operation
    def balance(self, name: int) -> int: ...


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["node", "replicated"])
@pytest.mark.parametrize(
    ("client_class", "use", "problem"),
    [
        (LaterBank, lambda bank: bank.close("a"), "has no close, only account, balance, pay, payment"),
        (LaterBank, lambda bank: bank.pay("a", 1), "has pay with another number of arguments"),
        (Mistyped, lambda bank: bank.balance(1), r"declares \(name: str\) where we have \(name: int\)"),
        (Mistyped, lambda bank: bank.account(name="a"), "doesn't have the columns"),
    ],
)
def test_a_client_of_another_class_soon_learns_why_it_gets_no_answer(kind, client_class, use, problem):
    sim = simulation(allow="undeliverable")
    sim.add(BANKS[kind], "service")
    with connect(client_class, "service", sim=sim) as bank, pytest.raises(RequestFailed, match=problem):
        use(bank)
    assert sim.now < 5


@pytest.mark.slow
def test_a_client_may_name_a_single_replica():
    sim = simulation()
    group = sim.add(BANKS["replicated"], "bank")
    for number, member in enumerate(group.members, 1):
        with connect(Bank, member.address, sim=sim) as bank:
            assert (bank.pay("a", 1), bank.account(name="a")) == (number, [("a", number)])

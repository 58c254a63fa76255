"""`replayed` finds the tick and the rule of every kind of change, and never passes without comparing."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from attrs import evolve

from bloompy import Bloom, channel, exec_source
from bloompy.errors import DoubtfulTest, ReplayDiffers, UsageError
from bloompy.inspection.incidents import Incident
from bloompy.sim import Simulation
from bloompy.testing import replayed
from tests.inspection.incidents.simulated import recorded

SHOP = """
from bloompy import Bloom, channel, invariant, param, periodic, rule, scratch, table

def tax(price):
    return price // 10

class Shop(Bloom):
    most = param(100)
    order = channel("@shop: str, client: str, no: int -> price: int, parts: int")
    bill = channel("@client: str, no: int -> total: int")
    sweep = periodic(1.0)
    good = scratch("no -> client, price, parts")
    sold = table("no: int -> price: int, each: int", durable=True)
    closed = table("-> since: float")

    @rule
    def accept(self):
        self.good <= ((o.no, o.client, o.price, o.parts) for o in self.order if o.price <= self.most and not len(self.closed))

    @rule
    def sell(self):
        self.sold <+ ((g.no, g.price, g.price // g.parts) for g in self.good)

    @rule
    def charge(self):
        self.bill <~ ((g.client, g.no, g.price + tax(g.price)) for g in self.good)

    @rule
    def forget(self):
        self.sold <- (s.no for _ in self.sweep for s in self.sold if s.price < 20)
"""


def shop(*edits: str) -> Any:
    source = SHOP
    for old, new in zip(edits[::2], edits[1::2], strict=True):
        assert old in source
        source = source.replace(old, new)
    return exec_source(source)["Shop"]


class Client(Bloom):
    order, bill = channel("@shop: str, client: str, no: int -> price: int, parts: int"), channel("@client: str, no: int -> total: int")


def story(sim: Simulation) -> None:
    sim.add(shop(), "shop", most=50)
    client = sim.add(Client, "client")
    for no, (price, parts) in enumerate([(10, 1), (30, 2), (70, 1), (40, 0), (45, 3)], 1):
        sim.run(for_s=0.3)
        client.call("order", ("shop", "client", no, price, parts), reply="bill")
    sim.run(for_s=0.2)
    sim["shop"].closed.insert((sim.now,))
    sim.run(for_s=1)


@pytest.fixture(scope="module")
def incident(tmp_path_factory: pytest.TempPathFactory) -> Incident:
    """It begins with the second tick, as most begin in the middle of a life."""
    (window,) = recorded(tmp_path_factory.mktemp("shop"), story, dead_letters="allow")[1].windows
    return Incident([evolve(window.part(2, 10**6), failures=window.failures)])


def test_the_same_rules_do_the_same_and_fail_where_they_failed(incident: Incident) -> None:
    found = replayed(incident, shop("    @rule\n    def sell", "    # moved\n\n    @rule\n    def sell"))
    assert found
    assert found.ticks == len(incident.windows[0].ticks) - 1 + len(incident.windows[0].failures)
    assert [one.split(": ")[:2] for one in found.still_failing] == [["shop", "ZeroDivisionError"]]


CHANGES = {
    "a view lets less through": (("o.price <= self.most", "o.price < 30"), "Shop.accept", {}, {"bill": [("client", 2, 33)]}),
    "a view lets more through": (("o.price <= self.most", "o.price <= 2 * self.most"), "Shop.accept", {"bill": [("client", 3, 77)]}, {}),
    "a stored value": (("g.price // g.parts", "-(-g.price // g.parts) + g.no // 2"), "Shop.sell", {"sold": [(2, 30, 16)]}, {"sold": [(2, 30, 15)]}),
    "a row stays": (("s.price < 20", "s.price < 5"), "Shop.forget", {"sold": [(1, 10, 10)]}, {}),
    "a row goes": (("s.price < 20", "s.price < 35"), "Shop.forget", {}, {"sold": [(2, 30, 15)]}),
    "a rule is gone": ((SHOP[SHOP.index("    @rule\n    def forget") :], ""), "Shop.forget", {"sold": [(1, 10, 10)]}, {}),
    "a function": (("price // 10", "price // 10 + price // 30"), "Shop.charge", {"bill": [("client", 2, 34)]}, {"bill": [("client", 2, 33)]}),
}


@pytest.mark.slow
@pytest.mark.parametrize("change", CHANGES)
def test_it_names_the_rows_and_the_rule(incident: Incident, change: str) -> None:
    edit, rule, more, fewer = CHANGES[change]
    found = replayed(incident, shop(*edit), check=False)
    assert not found
    assert (found.first.node, found.first.rule, found.first.more, found.first.fewer) == ("shop", rule, more, fewer)
    with pytest.raises(ReplayDiffers, match=rf"tick {found.first.step} of shop, at .* s, sends or stores(.|\n)*the rule: {rule}") as failure:
        replayed(incident, shop(*edit))
    assert failure.value.result.first == found.first


def test_ticks_that_fail_otherwise(incident: Incident) -> None:
    fixed = replayed(incident, shop("g.price // g.parts", "g.price // max(1, g.parts)"), check=False).first
    assert (fixed.error, fixed.recorded_error.partition(":")[0]) == (None, "ZeroDivisionError")
    assert "failed in the recording, but no longer does" in str(fixed)
    other = replayed(incident, shop("g.price // g.parts", "g.price // [1, 2, 3].index(g.parts) if not g.parts else g.price // g.parts"), check=False)
    assert isinstance(other.first.error, ValueError)
    watched = shop("    @rule\n    def sell", "    @invariant\n    def cheap(self):\n        (s for s in self.sold if s.price > 20)\n\n    @rule\n    def sell")
    with pytest.raises(ReplayDiffers, match=r"fails today\n  today: InvariantViolation.*Shop.cheap"):
        replayed(incident, watched)


def test_params_are_those_of_the_recording_unless_somebody_changes_them(incident: Incident) -> None:
    assert replayed(incident, shop("param(100)", "param(5)"))
    assert replayed(incident, shop(), params={"most": 70}, check=False).first.more == {"bill": [("client", 3, 77)]}
    generous = exec_source(f"{SHOP}\nclass Generous(Shop):\n    most = param(70)\n")["Generous"]
    assert replayed(incident, generous, check=False).first.more == {"bill": [("client", 3, 77)]}


SCHEMAS = [
    # the edit, what the error says, and what mends it
    (("sold", "sales"), "the table 'sold', but today's Shop has no 'sold'", {"renamed": {"sold": "sales"}}),
    (("order", "wish"), "the channel 'order', but today's Shop has no 'order'", {"renamed": {"order": "wish"}}),
    (("parts", "pieces"), "has a new column 'pieces'", {"renamed": {"order.parts": "pieces"}}),
    (("each: int", "each: int, unit: str", "g.parts) for g", "g.parts, 'EUR') for g"), "new column 'unit'", {"added": {"sold.unit": "EUR"}}),
    (('closed = table("-> since: float")', 'closed = scratch("-> since: float")'), "has a scratch of that name", {"ignore": ["closed"]}),
    (("no: int -> price: int, each", "no: int, price: int -> each", "(s.no for _", "(s for _"), r"has the key \(no, price\)", {"ignore": "sold"}),
]


@pytest.mark.slow
@pytest.mark.parametrize(("edit", "words", "remedy"), SCHEMAS)
def test_a_changed_schema_says_what_to_give(incident: Incident, edit: tuple[str, ...], words: str, remedy: dict[str, Any]) -> None:
    with pytest.raises(UsageError, match=words) as failure:
        replayed(incident, shop(*edit))
    assert f"{next(iter(remedy))}=" in failure.value.hint
    assert replayed(incident, shop(*edit), **remedy).ticks > 10
    sim = Simulation(dead_letters="allow", allow="undeliverable").resume(incident, shop(*edit), at=0.5, **remedy)
    sim.run(for_s=3)


@pytest.mark.parametrize(
    "edit",
    [
        ("sold", "sales", "durable=True", 'durable=True, was="sold"'),
        ("each: int\",", "each: int, unit: str\", added={'unit': 'EUR'},", "g.parts) for g", "g.parts, 'EUR') for g"),
        ("price: int, each: int", "each: int, price: int", "g.price, g.price // g.parts", "g.price // g.parts, g.price"),
    ],
)
def test_what_the_class_says_itself_needs_no_argument(incident: Incident, edit: tuple[str, ...]) -> None:
    assert replayed(incident, shop(*edit)).ticks > 10


def test_a_new_table_is_a_difference(incident: Incident) -> None:
    noting = shop("    closed =", '    noted = table("no")\n    closed =', "        self.sold <- ", "        self.noted <= (s.no for s in self.good)\n        self.sold <- ")
    assert replayed(incident, noting, check=False).first.more == {"noted": [(1,)]}
    assert replayed(incident, noting, ignore=["noted"])


def test_a_result_that_is_neither_checked_nor_looked_at_is_doubtful(incident: Incident) -> None:
    with pytest.raises(DoubtfulTest, match="(?s)nobody looks at the result of replayed.*leave out check=False"):
        replayed(incident, shop(), check=False)


@pytest.mark.slow
def test_it_never_passes_by_checking_nothing(incident: Incident, tmp_path: Path) -> None:
    (window,) = incident.windows
    busy = evolve(window, header=evolve(window.header, left_out="too busy"))
    for given, arguments, words in [
        (Incident([]), {}, "has no tick to compare"),
        (Incident([window.part(3, 3)]), {"programs": shop()}, "has no tick to compare"),
        (Incident([busy]), {"programs": shop()}, "has no tick to compare"),
        (incident, {}, "shop ran Shop, but"),
        (incident, {"programs": Client}, "no node ran it"),
        (incident, {"programs": [shop(), shop()]}, "already replaces Shop"),
        (incident, {"programs": {"shopp": shop()}}, "programs names 'shopp'"),
        (incident, {"programs": shop()()}, "is not a program class"),
        (incident, {"programs": "Shop"}, "is not a program class"),
        (incident, {"programs": shop(), "ignore": ["solde"]}, "ignore names 'solde'"),
        (incident, {"programs": shop(), "renamed": {"sales": "sold"}}, "renamed names 'sales'"),
        (incident, {"programs": shop(), "ignore": ["sold", "bill", "closed"]}, "leaves nothing to compare"),
        (tmp_path / "none.run", {}, "cannot read"),
        (None, {}, "is not an incident"),
    ]:
        with pytest.raises(UsageError, match=words):
            replayed(given, **arguments)
    assert replayed(incident, {"shop": shop()})


def test_gaps_are_told(incident: Incident) -> None:
    (window,) = incident.windows
    with pytest.warns(UserWarning, match="bank: it is switched off; the recording of shop lacks the ticks 5 to 6"):
        found = replayed(Incident([window.part(1, 4), window.part(7, 99)], missing={"bank": "it is switched off"}), shop())
    assert len(found.unchecked) == 2

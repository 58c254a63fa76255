"""`bloompy outline` and `Dataflow.outline` on small programs, and on users' subclasses of our servers."""

import io
import re
from contextlib import redirect_stdout
from pathlib import Path
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

from bloompy import Bloom, bootstrap, channel, expired, interface, invariant, module, param, periodic, rule, scratch, table
from bloompy.commands.commands import main
from bloompy.errors import UsageError
from bloompy.language.analysis.dataflow.graph import Dataflow


class Counter(Bloom):
    """Counts calls. It never forgets one."""

    bump = interface.input("n: int")
    seen = table("n: int")

    @rule
    def note(self):
        self.seen <= self.bump


class Stock(Bloom):
    """Keeps the items."""

    # An item that can be sold.
    item = table("name: str", durable=True)
    # The item must not be sold.
    blocked = scratch("name: str")
    sellable = scratch("name: str")

    def is_fine(self, name):
        return True

    @bootstrap
    def fill(self):
        self.item <= [("pen",)]

    @rule
    def offer(self):
        self.sellable <= (i for i in self.item if i not in self.blocked and self.is_fine(i.name))


class Sales(Stock):
    """Sells items."""

    order = channel("@shop, name: str")
    total = scratch("-> n: int")

    @rule
    def sell(self):
        sold = ((o.name,) for o in self.order if o.name in self.sellable)
        self.item <- sold
        self.total <= ((len(self.item),) for _ in self.order)

    @invariant(scope="cluster")
    def has_names(self):
        return (i for i in self.item if not i.name)


class Shop(Sales):
    """Recalls items."""

    recalled = table("name: str")
    left = module(Counter)
    right = module(Counter)

    def is_fine(self, name):
        return name not in self.recalled

    @rule
    def recall(self):
        self.blocked <= self.recalled
        self.left.bump <= self.total


class GroupedShop(Shop):
    __parts__ = {"Trade": ("Stock Sales", "Keeps and sells items.")}


def outline(program, name=None):
    """Return the text in one line, with the source line of each place in this file instead of its number."""
    lines = Path(__file__).read_text(encoding="utf-8").splitlines()
    text = re.sub(
        r"\S*test_outline\.py:(\d+)", lambda place: f"[{lines[int(place[1]) - 1].strip()[:12]}]", str(program.dataflow().outline(name))
    )
    return " ".join(text.split())


def part_names(program):
    return re.findall(r"^\d+\. (\w+) \(", program.dataflow().outline().text, re.MULTILINE)


def test_each_class_and_module_is_a_part():
    assert part_names(Shop) == ["left", "right", "Stock", "Sales", "Shop"]
    assert "1. left (1 rule, 2 collections) Counts calls. 2." in outline(Shop)
    assert "Keeps the items. Also uses recalled from the later part Shop. 4." in outline(Shop)
    assert "Recalls items. Builds on left, Stock and Sales." in outline(Shop)


def test_a_collection_has_its_comment_and_all_rules():
    assert outline(Shop, "item") == (
        "item: durable table of Stock, [item = table] An item that can be sold. Columns: name: str "
        "Written by: Stock.fill (bootstrap), [self.item <=] self.item <= ('pen',) "
        "Sales.sell, [self.item <-] sold = ((o.name,) for o in self.order if o.name in self.sellable) self.item <- sold "
        "Read by: Stock.offer, [self.sellabl] self.sellable <= (i for i in self.item if i not in self.blocked and self.is_fine(i.name)) "
        "Sales.sell, [self.total <] self.total <= ((len(self.item),) for _ in self.order) "
        "Sales.has_names (invariant), [return (i fo] return (i for i in self.item if not i.name)"
    )


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("sellable", "Read by: Sales.sell, [sold = ((o.n], on the way to item"),
        ("recalled", "No rule writes it. Read by: Stock.offer"),
        ("dead_letter", "No rule writes it. No rule reads it."),
        ("left.bump", "input of left.Counter"),
        ("left.bump", "Read by: left.Counter.note"),
        ("left", "Hooks, which others write: left.bump Written by Shop."),
        ("right.Counter", "Internal collections, which no other class's rules use: right.seen Methods: note writes right.seen"),
        ("Stock", "Offers: sellable Read by Sales. Hooks, which others write: item: An item that can be sold. Written by Sales."),
        (Stock, "is_fine (helper; overridden by Shop) fill writes item"),
        ("Shop", "Writes collections of: Stock: blocked left.Counter: left.bump Reads collections of: Sales: total"),
        ("Trade", "Classes: Stock (2 rules, 3 collections) Keeps the items. Sales (4 rules, 2 collections) Sells items."),
        ("Trade", "Hooks, which others write: blocked: The item must not be sold. Written by Shop. Reads"),
        ("is_fine", "return True Shop.is_fine (helper; overrides Stock), [def is_fine(] def is_fine(self, name):"),
        ("Stock.offer", "Stock.offer, [@rule] @rule def offer(self):"),
    ],
)
def test_what_a_name_shows(name, expected):
    assert expected in outline(GroupedShop, name)


@pytest.mark.parametrize(
    ("name", "message", "hint"),
    [
        ("seen", "'seen' is ambiguous in Shop", "write left.seen or right.seen"),
        ("note", "'note' is ambiguous", "write left.note or right.note"),
        ("itme", "Shop has no part, class, collection or method 'itme'", "did you mean item?"),
        ("SELL", "has no part", "did you mean sell or sellable?"),
        ("Shop.offer", "has no part", "did you mean offer?"),
        ("", "has no part", "leave out the name to list the parts"),
        (3, "takes the name of", "pass a string"),
    ],
)
def test_a_wrong_name(name, message, hint):
    with pytest.raises(UsageError, match=message) as caught:
        Shop.dataflow().outline(name)
    assert caught.value.hint == hint


def test_a_unique_name_needs_no_module():
    class Single(Bloom):
        inner = module(Counter)

    assert outline(Single, "seen") == outline(Single, "inner.seen")


def test_a_dataflow_without_its_class_has_no_outline():
    with pytest.raises(UsageError, match="needs the class"):
        Dataflow.of(Shop.program_ir).outline()


def test_a_subclass_inherits_parts_and_may_regroup_them():
    class Regrouped(GroupedShop):
        __parts__ = {"Front": ("Sales Shop", "Serves customers.")}

    class Partial(Shop):
        __parts__ = {"Front": ("Sales Shop", "Serves customers.")}

    assert part_names(GroupedShop) == ["left", "right", "Trade", "Shop"]
    assert part_names(Regrouped) == ["left", "right", "Trade", "Front"]
    assert "Trade (2 rules" in outline(Regrouped)
    assert part_names(Partial) == ["left", "right", "Stock", "Front"]


def test_classes_and_parts_with_one_name_stay_apart():
    class Stock(GroupedShop):
        spare = table("name: str")

        @rule
        def offer(self):
            super().offer()
            self.sellable <= self.spare

    class Trade(Stock):
        @rule
        def recall(self):
            pass

        @rule
        def restock(self):
            self.item <+ self.spare

    assert part_names(Trade) == ["left", "right", "Trade", "Shop", "Stock", "Trade"]
    assert re.findall(r"Stock: a class of ([\w ]+ \(\d+)", outline(Trade, "Stock")) == ["the part Trade (2", "Trade (1"]
    assert re.findall(r"Trade: a (\w+)", outline(Trade, "Trade")) == ["part", "class"]
    assert "recall (no rules in this program; overridden by Trade)" in outline(Trade, "Shop")
    assert "offer (overridden by Stock) writes sellable" in outline(Trade, "Stock")


@pytest.mark.parametrize(
    ("parts", "message"),
    [
        ("Stock", "is malformed"),
        ({"A": "Stock"}, "is malformed"),
        ({"A": "ab"}, "is malformed"),
        ({"A": ("Stock",)}, "is malformed"),
        ({"A": (Stock, "Text.")}, "is malformed"),
        ({"A": ("Stok", "Text.")}, "lists 'Stok', which is neither Wrong nor one of its bases"),
        ({"A": ("Stock", "Text."), "B": ("Sales Stock", "Text.")}, "lists Stock twice"),
    ],
)
def test_wrong_parts_fail_only_the_outline(parts, message):
    wrong = type("Wrong", (Sales,), {"__parts__": parts})
    with pytest.raises(UsageError, match=message):
        wrong.dataflow().outline()
    shop = wrong(provenance=True)
    shop.tick()
    assert "Stock.offer" in str(shop.why("sellable", "pen"))


class Store(Bloom):
    put = channel("@server, key, value")
    stored = table("key -> value", durable=True)

    @rule
    def keep(self):
        self.stored <+- ((p.key, p.value) for p in self.put)


@pytest.mark.slow
def test_a_group_has_the_outline_of_its_program():
    from bloompy.stages import partitioned
    from bloompy_paxos import replicated

    for group in (replicated(Store), partitioned(Store), replicated(partitioned(Store))):
        assert [outline(group, name) for name in (None, "stored", "put")] == [outline(Store, name) for name in (None, "stored", "put")]


def test_rules_over_several_nodes_appear_as_written():
    class Routes(Bloom):
        link = table("@src, dst")
        reach = scratch("@src, dst")

        @rule
        def derive(self):
            self.reach <= ((a.src, b.dst) for a in self.link for b in self.link if a.dst == b.src)

    assert part_names(Routes) == ["Routes"]
    assert outline(Routes, "reach").count("Routes.derive") == 1


def test_rows_that_come_and_go_without_a_rule():
    class Timed(Bloom):
        lease_s = param(2.0)
        lease = table("holder", ttl_s=lease_s)
        lapsed = expired(lease)
        pulse = periodic(0.5)

    assert "A row expires unless it is refreshed within lease_s." in outline(Timed, "lease")
    assert "It gets the rows that expire in lease." in outline(Timed, "lapsed")
    assert "Its period is 0.5 s." in outline(Timed, "pulse")


def test_the_text_around_a_collection_names_its_rules():
    assert str(Shop.dataflow().around("blocked")).splitlines() == [
        "dataflow of Shop (around blocked): 2 statements",
        "Stock.offer: sellable <= item, ¬blocked, ¬recalled",
        "Shop.recall: blocked <= recalled",
    ]


def test_a_notebook_shows_the_text_or_the_picture():
    assert "self.item &lt;- sold" in Shop.dataflow().outline("item")._repr_html_()
    assert "5. Shop (2 rules)" in Shop.dataflow().outline()._repr_html_()
    with redirect_stdout(io.TextIOWrapper(io.BytesIO(), "ascii")):
        print(Shop.dataflow().outline())


@pytest.mark.parametrize(
    ("arguments", "status", "expected"),
    [
        ("Shop", 0, "Shop has 10 rules in 5 parts."),
        ("Shop item", 0, "An item that can be sold."),
        ("Shop seen", 1, "hint: write left.seen or right.seen"),
        ("Shop item --svg", 2, "leave out the name"),
        ("outline", 1, "has no Bloom class 'outline'"),
    ],
)
def test_the_command(arguments, status, expected):
    result = CliRunner().invoke(main, ["outline", *f"{__name__}:{arguments}".split()])
    assert (result.exit_code, expected in result.output) == (status, True), result.output


def test_the_picture_marks_uses_of_later_parts():
    picture = ElementTree.fromstring(CliRunner().invoke(main, ["outline", f"{__name__}:Shop", "--svg"]).stdout)
    cells = [(cell[0].text, cell[1].get("class"), cell[2].text) for cell in picture.findall("{*}g")]
    assert cells[:2] == [("recalled", "box hot-box", "1"), ("item, sellable", "box outside", "2")]


def test_a_folded_why_names_parts():
    class Steps(Bloom):
        step_up = interface.input("by: int")
        total = table("-> n: int", default=0)

        @rule
        def add(self):
            self.total <+- ((self.total.n + s.by,) for s in self.step_up)

    class Grouped(Steps):
        __parts__ = {"Arithmetic": ("Steps", "Adds numbers.")}

    for program, name in ((Steps, "Steps"), (Grouped, "Arithmetic")):
        counter = program(provenance=True)
        for by in range(1, 5):
            counter.step_up.insert((by,))
            counter.tick()
        counter.tick()
        assert f"an earlier value, through {name}" in str(counter.why("total", (10,)))


def test_a_mangled_method_is_found_under_the_name_that_the_outline_prints():
    class Counting(Bloom):
        seen = table("a")
        twice = scratch("a")

        @rule
        def __doubling(self):
            self.twice <= (2 * s.a for s in self.seen)

    outline = Counting.dataflow().outline
    assert "Counting.__doubling" in str(outline("twice"))
    assert str(outline("__doubling")) == str(outline("Counting.__doubling")) == str(outline("_Counting__doubling"))

"""What a notebook shows for a value has a bounded size, however large the value is."""

import ast
from pathlib import Path

import pytest
from IPython.core.formatters import DisplayFormatter

import bloompy
from bloompy import Bloom, agg, channel, param, periodic, rule, scratch, table
from bloompy.base.markup import result_cards
from bloompy.base.notebook_cells import html_if_long, print_as_text
from bloompy.inspection.pictures import spacetime
from bloompy.inspection.pictures.derivation import DerivationPicture, WhyNotPicture
from bloompy.inspection.pictures.tables import difference
from bloompy.sim import Simulation, trace
from bloompy.testing.fault_search.time_travel import at
from bloompy.testing.histories import check_set, check_unique_ids
from tests.growth import history_workloads as workloads
from tests.growth.measuring import cost_of, excess

pytestmark = pytest.mark.slow


class Chain(Bloom):
    link = table("src, dst")
    reached = scratch("node")
    count = scratch("-> n")

    @rule
    def walk(self):
        self.reached <= (l.dst for l in self.link(src=0))
        self.reached <= (l.dst for r in self.reached for l in self.link(src=r.node))
        self.count <= (agg.count() for _ in self.link)


class Pinger(Bloom):
    peer = param("")
    beat = periodic(1.0)
    ping = channel("@to, n")
    total = table("-> n", default=0)
    log = table("n")

    @rule
    def pinging(self):
        self.total <+- (self.total.n + 1 for _ in self.beat)
        self.ping <~ ((self.peer, self.total.n) for _ in self.beat)
        self.log <= (p.n for p in self.ping)


class Text:
    """Stands for the results that display their text."""

    def __init__(self, text):
        self.text = text

    def __str__(self):
        return self.text

    _repr_pretty_ = print_as_text
    _repr_html_ = html_if_long


class Card(Text):
    """Stands for the results of searches, which build their HTML from `result_cards`."""

    def _repr_html_(self):
        lines = self.text.splitlines()
        return result_cards.card("failed", f"failed\n{self.text}", result_cards.run_sections(wrong=lines, why=lines, final_state=lines))


def chain(size):
    program = Chain(provenance=True)
    program.link.insert(*((i, i + 1) for i in range(size)))
    return program, program.tick()


def ring(nodes, seconds):
    sim = Simulation()
    for i in range(nodes):
        sim.add(Pinger, f"n{i}", peer=f"n{(i + 1) % nodes}")
    sim.run(until=seconds + 0.5)
    return sim


def loaded_node(size):
    sim = Simulation()
    node = sim.add(Pinger, "a", peer="a")
    sim.run(until=0.5)
    node.log.insert(*range(size))
    sim.run(until=1.5)
    return sim


def long_read(size):
    return workloads.in_turn([("a", "add", -1), ("a", "read", None, tuple(range(size)))])


# Each value is built at this size, which fills its display, and at three times that size.
DISPLAYS = {
    "History": (200, workloads.of_register),
    "History, a large value": (1000, long_read),
    "Timeline": (200, lambda size: workloads.of_register(size).timeline()),
    "Timeline, all marked": (200, lambda size: (history := workloads.of_register(size)).timeline(history)),
    "Result": (200, lambda size: check_set(workloads.of_forgetful_set(size))),
    "Result, one wide violation": (200, lambda size: check_unique_ids(workloads.with_results(workloads.of_ids(size), "generate", 1))),
    "Result, a large value": (5000, lambda size: check_unique_ids(workloads.in_turn([(0, "generate", None, tuple(range(size)))] * 2))),
    "Bloom": (100, lambda size: chain(size)[0]),
    "Collection": (100, lambda size: chain(size)[0].link),
    "Tick": (100, lambda size: chain(size)[1]),
    "Why": (300, lambda size: chain(size)[0].why("reached", size)),
    "Why, an aggregate": (100, lambda size: chain(size)[0].why("count", (size,))),
    "WhyNot": (100, lambda size: chain(size)[0].why_not("reached", size + 1)),
    "DerivationPicture": (200, lambda size: DerivationPicture(chain(size)[0].why("reached", size))),
    "WhyNotPicture": (100, lambda size: WhyNotPicture(chain(size)[0].why_not("reached", size + 1))),
    "SimulationCore": (60, lambda size: ring(2, size)),
    "Trace, a large tick": (200, lambda size: loaded_node(size).trace),
    "SpaceTime": (60, lambda size: ring(2, size).picture()),
    "SimNode": (100, lambda size: loaded_node(size)["a"]),
    "Tables": (100, lambda size: at(loaded_node(size), "a", time=1.2)),
    "TablesDifference": (100, lambda size: difference(at(sim := loaded_node(size), "a", time=0.2), at(sim, "a", time=1.2))),
    "text, many lines": (2000, lambda size: Text("line\n" * size)),
    "text, a long line": (30_000, lambda size: Text("x" * size)),
    "card": (2000, lambda size: Card("line\n" * size)),
}

NOT_MEASURED = {
    "they grow with the program or the options, not with the data": "Became Comparison Dataflow Explanation FlowExplanation Outline Picture",
    "they are cards, or plain text": """Campaign Confluence Counterexample Exploration LineageResult ModelReplay Outcome Replayed Report
        Shrunk""",
    "they consist of displays that are measured": "Flow ModuleHandle ShownStep ShownView _NamedWhy _NamedWhyNot",
}


def displayed(value):
    """Return everything that a notebook stores for a value."""
    for name in ("_repr_html_", "_repr_svg_"):
        getattr(value, name, str)()  # The formatter would hide an error.
    return "".join(DisplayFormatter().format(value)[0].values())


@pytest.mark.parametrize("name", DISPLAYS)
def test_a_display_stops_growing(name):
    size, make = DISPLAYS[name]
    small, large = (len(displayed(make(factor * size))) for factor in (1, 3))
    assert large < min(1.3 * small, 1_000_000)


def test_every_display_is_measured_or_has_a_reason():
    sources = (path.read_text("utf-8") for path in Path(bloompy.__file__).parent.parent.glob("bloompy*/**/*.py"))
    nodes = (node for source in sources if "def _repr_" in source for node in ast.parse(source).body if isinstance(node, ast.ClassDef))
    methods = ("_repr_html_", "_repr_svg_", "_repr_mimebundle_")
    classes = {node.name for node in nodes if any(getattr(member, "name", "") in methods for member in node.body)}
    assert classes - {name.partition(",")[0] for name in DISPLAYS} == set(" ".join(NOT_MEASURED.values()).split())


def test_a_longer_history_costs_no_more_to_draw():
    assert excess(lambda size: cost_of(workloads.of_register(size)._repr_html_), 100, 0) == {}


def test_a_longer_run_costs_no_more_to_draw_and_says_what_is_missing(monkeypatch):
    monkeypatch.setattr(trace, "_DISPLAYED_EVENTS", 100)
    assert excess(lambda seconds: cost_of(ring(2, seconds)._repr_html_), 20, 0) == {}
    assert "covers the last 100 of" in displayed(ring(2, 20).trace)


def test_a_picture_of_too_many_nodes_is_drawn_only_on_request(monkeypatch):
    monkeypatch.setattr(spacetime, "PICTURE_CHARACTERS", 20_000)
    sim = ring(20, 3)
    assert "too large for a notebook. To see it anyway: sim.picture(limit=120)" in displayed(sim)
    assert "<svg" not in displayed(sim)
    assert "<svg" in displayed(sim.picture(limit=120))

"""Counts of rules: they are right, they change nothing else, and `bloompy top` finds the rule that a client keeps busy."""
# ruff: noqa: B015, B018
# mypy: disable-error-code="operator"

from __future__ import annotations

import json
import socket
import threading
from collections import Counter
from typing import Any

import pytest
from click.testing import CliRunner, Result

from bloompy import Bloom, Node, agg, bootstrap, channel, invariant, module, rule, scratch, table
from bloompy.commands.commands import main
from bloompy.engine.incremental.evaluator import WARM
from bloompy.errors import BloomError, InvariantViolation, UsageError
from bloompy.inspection.monitoring import Monitor, counts
from bloompy.program import machine_of
from bloompy_fs.cluster import LocalCluster
from tests.campaigns.seeds import Seeds
from tests.inspection.monitoring.test_http_endpoints import asked, numbers
from tests.random.campaign import case
from tests.random.compare import Side, lowered
from tests.random.compiling import compiled

WAYS = {"reference": ("naive", ()), "general": ("codegen", ()), "whole": ("codegen", ("whole ticks",)),
        "followed": ("codegen", ("whole ticks", "changes followed"))}  # fmt: skip


class Roads(Bloom):
    """A rule for each way in which the evaluator finds rows."""

    link = table("src, dst")
    ask = channel("@to, src")
    tell = channel("@to, dst")
    path = scratch("src, dst")
    fan = scratch("src -> n")
    lonely = scratch("src")
    met = table("node")
    walk = scratch("node")
    seen = table("node", ttl_s=1e12)

    @bootstrap
    def begin(self):
        self.met <= [("home",)]

    @rule
    def base(self):
        self.path <= self.link

    @rule
    def longer(self):
        self.path <= ((i.src, p.dst) for i in self.link for p in self.path if p.src == i.dst)

    @rule
    def group(self):
        self.fan <= ((p.src, agg.count()) for p in self.path)

    @rule
    def negate(self):
        self.lonely <= ((i.dst,) for i in self.link if i.dst not in self.fan)

    @rule
    def keep(self):
        self.met <= ((i.src,) for i in self.link)

    @rule
    def start(self):
        self.walk <= ((a.src,) for a in self.ask)

    @rule
    def go(self):
        self.walk <= ((i.dst,) for w in self.walk for i in self.link if i.src == w.node)

    @rule
    def answer(self):
        self.tell <~ (("far", w.node) for w in self.walk)

    @rule
    def note(self):
        self.seen <+ ((a.src,) for a in self.ask)

    @invariant
    def no_loop(self):
        (i for i in self.link if i.src == i.dst)


def of_tick(program: Bloom) -> dict[str, int]:
    """What each rule finds in the next tick."""
    before = Counter({one.label: one.rows for one in counts(program)})
    program.tick()
    return {label.removeprefix("Roads."): rows for label, rows in (Counter({one.label: one.rows for one in counts(program)}) - before).items()}


@pytest.mark.slow
@pytest.mark.parametrize("provenance", [False, True])
@pytest.mark.parametrize("way", WAYS)
def test_each_new_row_counts_once(way: str, provenance: bool) -> None:
    evaluator, thresholds = WAYS[way]
    with lowered(*thresholds):
        roads = Roads(evaluator=evaluator, provenance=provenance)
        roads.link.insert(("a", "b"))
        for _ in range(4):
            roads.tick()
        assert counts(roads) == []
        assert of_tick(roads) == {}  # rows that stand are not new
        roads.link.insert(("b", "c"))
        assert of_tick(roads) == {"base": 1, "longer": 1, "group": 2, "negate": 1, "keep": 1}
        for _ in range(2):
            roads.ask.insert(("local", "a"))
            assert of_tick(roads) == {"start": 1, "go": 2, "answer": 3, "note": 1}
        roads.link.insert(("x", "x"))
        roads.ask.insert(("local", "a"))
        before = counts(roads)
        with pytest.raises(InvariantViolation):
            roads.tick()
        assert (of_tick(roads), counts(roads)) == ({}, before)
        roads.link.delete(("b", "c"))
        assert of_tick(roads) == {"group": 1, "negate": 1}
        roads.path.insert(("q", "r"))  # the program is lowered again, and its views are computed again
        assert of_tick(roads).keys() <= {"group", "negate"}
        roads.ask.insert(("local", "b"))
        assert of_tick(roads)["answer"] == 1
    assert counts(roads)[0][1:] == ("<~", "Roads.answer", 7)


def test_a_view_that_numpy_fills_counts_all_its_rows() -> None:
    pytest.importorskip("numpy")
    roads = Roads()
    counts(roads)
    roads.link.insert(*((i, i + 1) for i in range(900) if i % 3))
    found = of_tick(roads)
    assert "filled with numpy:" in str(roads.explain())
    assert (found.get("base", 0) + found["longer"], found["group"]) == (len(roads.path), len(roads.fan))


class Visits(Bloom):
    """Input fills a table, and a scratch that also has persistent rows. A second table reads that scratch."""

    front = scratch("name")
    back = scratch("name")
    seen = table("name")
    resident = table("name")
    present = scratch("name")
    greeted = table("name")

    @rule
    def by_front(self):
        self.seen <= self.front

    @rule
    def by_back(self):
        self.seen <= self.back

    @rule
    def live(self):
        self.present <= self.resident

    @rule
    def visit(self):
        self.present <= self.front

    @rule
    def greet(self):
        self.greeted <= self.present


def test_a_row_that_its_collection_has_already_never_counts_again() -> None:
    visits = Visits()
    counts(visits)
    visits.resident.insert("ann")
    ticks = 2 * WARM  # Half of them run as one generated function.
    for number in range(ticks):
        visits.front.insert("ann", "bob")
        visits.back.insert("ann", f"guest {number}")
        visits.tick()
    rows_by_rule = {count.label.removeprefix("Visits."): count.rows for count in counts(visits)}
    assert rows_by_rule == {"by_front": 2, "by_back": ticks, "live": 1, "visit": ticks, "greet": 2}


def test_silent_rules_and_modules_are_named() -> None:
    class Two(Bloom):
        one = module(Roads)
        other = module(Roads)

    two = Two()
    assert len(counts(two, silent=True)) == 2 * 9
    two.tick()
    assert [one.label for one in counts(two)] == ["one.Roads.begin", "other.Roads.begin"]
    with pytest.raises(UsageError, match="not an instance"):
        counts(Two)  # type: ignore[arg-type]


@pytest.mark.slow
@pytest.mark.campaign(size=5)
def test_random_programs_mean_the_same_with_counts(seeds: Seeds) -> None:
    counted = 0
    for seed in seeds:
        source, stream = case(seed, "all")
        try:
            program: type[Bloom] = compiled(source.text)
        except BloomError:
            continue
        with lowered(*(["whole ticks"] if seed % 4 else [])):
            plain, counting = Side(program, "codegen"), Side(program, "codegen")
            for number, given in enumerate(stream):
                before = list(counting.machine.tally().totals) if number >= seed % 6 else None
                seen = counting.tick(given)
                assert seen == plain.tick(given), f"seed {seed}\n{source.text}"
                if before is not None and not given.restart:
                    counted += _check_counts(counting, before, seen, f"seed {seed}, tick {number}\n{source.text}")
    if seeds.are_fixed:
        assert counted > 2 * seeds.size


def _check_counts(side: Side, before: list[int], seen: dict[str, Any], case: str) -> bool:
    """A tick that fails counts nothing, and every message is counted; returns whether the tick has counted something."""
    tally = side.machine.tally()
    found = [now - then for now, then in zip(tally.totals, before, strict=True)]
    assert min(found) >= 0, case
    if seen["raised"]:
        assert not any(found), case
    for name, rows in seen.get("sent", {}).items():
        assert sum(found[i] for i, one in enumerate(tally.program.rules) if (one.head, one.operator) == (name, "<~")) >= len(rows), case
    return any(found)


def top(*arguments: str) -> Result:
    return CliRunner().invoke(main, ["top", *arguments])


def test_top_and_metrics_tell_the_same_of_a_node() -> None:
    roads = Roads()
    counts(roads)  # before the node has its address
    roads.link.insert(("a", "b"), ("b", "c"))
    with Node(roads, listen="127.0.0.1:0", secret="a secret of the tests") as node, Monitor(node, "127.0.0.1:0") as shown:
        while not machine_of(roads).step:
            threading.Event().wait(0.005)
        given = node.address, "--for-s", "0", "--secret", "a secret of the tests"
        found = json.loads(top(*given, "--total", "--json").stdout)
        assert [tuple(one.values()) for one in found] == counts(roads) != []
        assert top(*given, "--total", "--most", "1").stdout.split() == [*map(str, counts(roads)[0])]
        assert (top(*given).stdout, top(*given).exit_code) == ("", 0)  # nothing happens while it watches
        assert [line.split()[-1] for line in top(*given, "--silent").stdout.splitlines()] == [f"Roads.{one}" for one in ("start", "go", "answer", "note")]
        served = numbers(asked(shown.url, "metrics")[1])
        assert all(served["bloompy_rule_rows_total", one.place] == one.rows for one in [*counts(roads), *counts(roads, silent=True)])


def test_top_says_what_is_wrong_with_an_address() -> None:
    assert (top("nonsense").exit_code, top("nonsense", "--for-s", "-1").exit_code) == (1, 2)


@pytest.mark.slow
def test_top_says_that_a_node_does_not_answer() -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        found = top(f"127.0.0.1:{unused.getsockname()[1]}")
    assert found.exit_code == 1
    assert "does not answer" in found.stderr


@pytest.mark.slow
def test_top_finds_the_rule_that_a_client_keeps_busy() -> None:
    with LocalCluster(datanodes=0) as cluster, cluster.client() as fs:
        for i in range(100):
            fs.mkdir(f"/large/{i}", parents=True)
        done = threading.Event()

        def list_it() -> None:
            while not done.wait(0.005):
                fs.ls("/large")

        client = threading.Thread(target=list_it)
        client.start()
        try:
            for _ in range(100):  # on a busy machine the client may get no turn while `top` watches
                lines = top(cluster.namenode, "--secret", cluster.secret, "--for-s", "0.2").stdout.splitlines()
                if any("Listings" in line for line in lines):
                    break
        finally:
            done.set()
            client.join()
    assert {line.split()[2] for line in lines[:2]} == {"Listings.tell", "Listings.look"}
    assert lines[0].split()[2] == "Listings.tell"

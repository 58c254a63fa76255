"""What a node counts, times and notes by itself. The tests set all clocks by hand."""
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, Node, channel, row, rule, table
from bloompy.errors import UsageError
from bloompy.program import machine_of
from bloompy.runtime.counters import Counters
from bloompy.runtime.observing import event_log
from bloompy.runtime.observing.self_monitor import BEAT_S, SelfMonitor
from bloompy.runtime.observing.server_info import ServerInfo
from bloompy.runtime.stores import MemoryStore
from tests.runtime.observing.test_introspection import watching
from tests.runtime.waiting import until


class Desk(Bloom):
    """Answers requests while it is open."""

    __leading__, __unsure__ = "boss", "dazed"
    __requests__ = {"ask": ("answer", "{what[0]} {what[1]}")}
    __stories__ = {"late": "orders are late"}
    __known__, __silent__ = {"Till": "till"}, {"Till": "quiet"}

    ask = channel("@desk: str, client: str, no: int -> what")
    answer = channel("@client: str, no: int")
    held = table("client: str, no: int")
    closed = table("why: str")
    boss = table("ballot: int")
    dazed = table("why: str")
    late = table("order: int", durable=True)
    till = table("node: str -> address: str")
    quiet = table("node: str -> address: str, seen: float")

    @rule
    def serve(self):
        self.answer <~ (row(a) for a in self.ask if not self.closed)
        self.held <+ (row(a) for a in self.ask if self.closed)
        self.answer <~ (row(h) for h in self.held if not self.closed)
        self.held <- (h for h in self.held if not self.closed)


class Watched:
    """A desk with a watch, driven as a node would."""

    def __init__(self) -> None:
        self.now, self.cpu_s, self.desk, self.counters = 1_000.0, 0.0, Desk(), Counters()
        self.machine = machine_of(self.desk)
        self.machine.clock = lambda: self.now
        self.watch = SelfMonitor(Desk, self.machine, self.counters, ServerInfo("desk1"), lambda: self.cpu_s, lambda: self.now)
        self.watch.beat()

    def tick(self, *asked: tuple[int, Any], takes_s: float = 0.0) -> None:
        batch = self.machine.take(self.now)
        batch.events = {"ask": tuple(("local", "c", no, what) for no, what in asked)} if asked else {}
        tick = self.machine.run(batch)
        self.counters.ticks += 1
        if batch.now >= self.watch.due:
            self.watch.ticked(batch)
        self.now += takes_s
        if "answer" in tick.sent:
            self.watch.requests.replies["answer"](tick.sent["answer"], tick.step)

    def wait(self, seconds: float) -> None:
        for _ in range(round(seconds / BEAT_S)):
            self.now += BEAT_S
            self.watch.beat()

    def figures(self) -> list[Any]:
        return list(self.watch.status_json(0)["figures"])

    def notes(self, kind: str, *keys: str) -> list[Any]:
        return [tuple(one[key] for key in keys) for one in self.watch.stories(0)["notes"] if one["kind"] == kind]


def test_a_request_lasts_from_its_first_arrival_until_the_answer_has_left() -> None:
    one = Watched()
    one.tick((1, ("put", "k1", "secret")), takes_s=0.004)
    one.cpu_s, one.counters.sync_s = 0.03, 0.003
    one.desk.closed.insert(("lunch",))
    one.tick((2, ("get", "k2")))
    one.wait(1)
    one.tick((2, ("get", "k2")))  # sent again
    one.wait(0.5)
    one.desk.closed.delete(("lunch",))
    one.tick()
    one.wait(0.5)
    first, *_, last = one.figures()
    assert (first[:3], first[4:6], first[6]["text"], first[6]["kind"]) == ((2_000, 0.03, 0.003), (1, [0.004]), "put k1", "put")
    assert first[3] > 1_000_000
    slowest = {"s": 1.5, "text": "get k2", "kind": "get", "request": "ask", "key": '["local", "c", 2]', "step": 2, "answered": 4}
    assert (last[0], last[6]) == (2_003, slowest | {"at": 1_000.004})
    assert one.notes("slow", "at", "slowest") == [(1_000.004, last[6])]
    assert one.watch.status_json(2_002)["figures"] == [last]


def test_a_request_is_counted_in_the_half_second_that_has_its_time() -> None:
    one = Watched()
    one.tick((1, ("put", "k")), takes_s=0.75)
    one.wait(0.5)
    assert [(figure[4], figure[5]) for figure in one.figures()] == [(0, []), (1, [0.75])]


def test_a_busy_node_counts_all_requests_and_times_some_from_all_of_the_half_second() -> None:
    one = Watched()
    for step in range(400):
        one.tick(*((10 * step + i, ("get", "k")) for i in range(10)), takes_s=0.001 if step < 300 else 0.0015)
    assert len(one.watch._figures.timed) < 150
    one.wait(1)
    [(*_, requests, seconds, slowest)] = one.figures()
    assert (requests, len(seconds), set(seconds), slowest["s"]) == (4_000, 12, {0.001, 0.0015}, 0.0015)
    one.now += 0.1
    for number in range(5):  # the rush is over
        one.tick((number, ("get", "k")))
    assert len(one.watch._figures.timed) == 5


def test_unanswered_requests_do_not_pile_up() -> None:
    one = Watched()
    one.desk.closed.insert(("for good",))
    for second in range(100):
        one.tick(*((100 * second + i, "") for i in range(100)))
        one.wait(0.5)
    assert 1_000 <= one.watch.requests.waiting <= 2_000
    one.wait(61)
    assert one.watch.requests.waiting == 0


@pytest.mark.parametrize("what", [None, (), 5, ("put", 10**5_000), ("put", "x" * 10_000), ("a\nb", "\udc80")], ids=lambda _: "")
def test_any_request_gets_a_short_text(what: Any) -> None:
    one = Watched()
    one.tick((10**5_000, what))
    one.wait(0.5)
    slowest = one.figures()[0][6]
    assert 0 < len(slowest["text"]) <= 80
    assert slowest["text"].isprintable()
    assert slowest["key"] is None


def test_only_a_leader_that_is_sure_tells_stories_and_it_says_whether_it_saw_their_end() -> None:
    one = Watched()
    desk = one.desk

    def then(change: Any, *rows: Any, wait_s: float = 2.0) -> None:
        change(*rows)
        one.tick()
        one.wait(wait_s)

    then(desk.late.insert, (1,))
    then(desk.dazed.insert, ("woke",))
    then(desk.boss.insert, (7,))
    assert one.notes("rows") == []
    then(desk.dazed.delete, ("woke",))
    then(desk.late.insert, (2,), (3,))
    then(desk.late.delete, (1,))
    assert one.notes("rows", "at", "until", "rows", "most") == [(1_006, None, 2, 3)]
    then(desk.late.delete, (2,), (3,))
    then(desk.late.insert, (4,), wait_s=0.5)  # too short for a story
    then(desk.late.delete, (4,), wait_s=0.5)
    then(desk.late.insert, (5,))
    then(desk.boss.delete, (7,))
    assert one.notes("rows", "at", "until", "most", "ended") == [(1_006, 1_012, 3, True), (1_015, 1_017, 1, False)]
    assert one.notes("leads", "at", "until") == [(1_004, 1_017)]


def test_a_node_notes_that_it_stood_still_and_what_it_used_meanwhile() -> None:
    one = Watched()
    one.wait(3)
    one.now += 0.75
    one.wait(1)
    assert one.notes("still") == []
    one.now, one.cpu_s = one.now + 4, 3.6
    assert one.notes("still", "at", "until", "cpu_s") == [(1_004.875, 1_008.75, 3.6)]  # a question comes before the timer
    assert [figure[1] for figure in one.figures()] == [0.45] * 8


def test_a_node_notes_which_known_nodes_hang_up_and_which_it_gives_up() -> None:
    one = Watched()
    one.desk.till.insert(("t1", "till:1"))
    one.tick()
    one.watch.hung_up("client:9")
    one.watch.hung_up("till:1")
    assert one.notes("hung up", "at", "address", "identity", "of") == [(1_000, "till:1", "t1", "Till")]
    one.wait(1)
    one.desk.quiet.insert(("t1", "till:1", 999.5))
    one.tick()
    one.wait(1)
    version = one.watch.stories(0)["version"]
    assert one.watch.stories(version)["notes"] == []
    one.desk.quiet.delete("t1")
    one.tick()
    one.wait(1)
    assert [(note["kind"], note["at"], note["until"], note["seen"]) for note in one.watch.stories(version)["notes"]] == [
        ("missed", 1_001, 1_002, 999.5)
    ]


def test_a_diary_keeps_a_day_and_what_still_lasts() -> None:
    book = event_log.EventLog()
    book.add("leads", 0, 1)
    book.add("rows", 0, None)
    for at in range(1_000):
        book.add("rows", at, at)
    notes = book.notes_since(0, 1_000)["notes"]
    assert (len(notes), notes[0]["kind"], notes[1]["until"]) == (1 + event_log.MOST, "leads", None)
    assert [one["at"] for one in book.notes_since(0, event_log.KEPT_S + 998)["notes"]] == [0, 999]


@pytest.mark.slow
@pytest.mark.parametrize(("attribute", "value", "said"), [
    ("__requests__", ["ask"], "not a dict"),
    ("__requests__", {"asks": "answer"}, "'asks' is not one of its channels"),
    ("__requests__", {"ask": "held"}, "'held' is not one of its channels"),
    ("__requests__", {"ask": ("answer",)}, "neither the name of a channel"),
    ("__requests__", {"ask": ("answer", "{path}")}, "'path', which is not a column of 'ask'"),
    ("__requests__", {"ask": ("answer", "{what")}, "is not a format"),
    ("__requests__", {"ask": "other"}, "has no key column of 'ask'"),
    ("__stories__", "late", "not a dict"),
    ("__stories__", {"lat": "orders are late"}, "'lat' is not one of its collections"),
    ("__stories__", {"late": 1}, "not a text"),
    ("__unsure__", ["dazed"], "is not one of its collections"),
    ("__silent__", {"": "till"}, "has no column 'seen'"),
])
def test_a_node_does_not_start_with_a_declaration_that_does_not_fit(attribute: str, value: Any, said: str) -> None:
    class Wrong(Desk):
        other = channel("@to: str")

    setattr(Wrong, attribute, value)
    with pytest.raises(UsageError, match=said) as caught, Node(Wrong()):
        pass
    assert f"Wrong.{attribute}" in str(caught.value)


@pytest.mark.parametrize("name", [5, None, "a\nb", " a", "a" * 65])
def test_a_name_is_a_short_printable_text(name: Any) -> None:
    with pytest.raises(UsageError, match="cannot be the name of a server"):
        Node(Desk(), name=name)


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_live_node_tells_its_name_and_requests_and_is_the_same_at_another_port(tmp_path: Path) -> None:
    said = []
    async with watching() as ask, Node(Desk(), "127.0.0.1:0", store=MemoryStore()) as client:
        for store in ("a.db", "a.db", "b.db"):
            async with Node(Desk(), "127.0.0.1:0", store=tmp_path / store, name="desk1") as node:
                said.append(await ask(node.address, "who", stories="0"))
                assert (await ask(node.address, "stories")) == said[-1]["stories"]
        async with Node(Desk(), "127.0.0.1:0", store=MemoryStore()) as node:
            await client.call("ask", (node.address, client.address, 1, ("put", "k1")), reply="answer")
            assert node._driver is not None
            watch = node._driver.runner.monitor
            assert watch is not None
            await until(lambda: any(one[6] for one in watch.status_json(0)["figures"]))
            bare = await ask(node.address, "who")
    assert said[0]["identity"] == said[1]["identity"] != said[2]["identity"]
    assert (said[0]["name"], said[0]["stories"]["notes"][0]["kind"], said[0]["data_bytes"] > 0) == ("desk1", "started", True)
    assert (bare["name"], bare["identity"], bare["data_bytes"]) == ("", "", None)
    [slowest] = [one[6] for one in bare["figures"] if one[6]]
    assert (slowest["text"], json.loads(slowest["key"])) == ("put k1", [node.address, client.address, 1])

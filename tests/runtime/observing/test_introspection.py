"""What nodes tell of themselves to whoever looks at the cluster."""
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

import json
import threading
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path
from typing import Any

import anyio
import pytest

from bloompy import Bloom, Node, channel, row, rule, table
from bloompy.engine.incremental import evaluator
from bloompy.engine.rule_codegen.tick_function import TickFunctionWriter
from bloompy.errors import UsageError
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.explainer.observer_protocol import ANSWER, ASK, MESSAGES, as_json
from bloompy.runtime.explainer.page_data import find, key_of_json
from bloompy.runtime.observing.introspection import AnswerThrottle
from bloompy.runtime.observing.tick_rates import Pace
from bloompy.runtime.transports.tcp import TcpTransport
from bloompy.schema import parse_schema
from tests.runtime.waiting import until

pytestmark = pytest.mark.anyio


class Shelf(Bloom):
    """Keeps what it is sent, and answers."""

    __leader__, __views__ = "boss", {"shelf": "tests.runtime.observing.test_introspection:shown"}

    boss = table("-> address: str")
    held = table("name: str -> count: int")
    other = table("no: int -> name: bytes")
    put = channel("@shelf: str, client: str, name: str -> count: int")
    done = channel("@client: str, name: str")

    @rule
    def keep(self):
        self.held <+- (row(p) for p in self.put)
        self.done <~ (row(p) for p in self.put)


def shown(read: Any, given: Mapping[str, str]) -> Any:
    """A view: what is there of one thing."""
    return {"count": read("held")[given["name"]][1], "given": dict(given)}


@asynccontextmanager
async def watching(secret: str | None = None, timeout_s: float = 120) -> AsyncIterator[Any]:
    """What asks a node a question."""
    numbers = count()

    async def ask(address: str, question: str, **given: str) -> Any:
        asked = (address, peer.address, next(numbers), question, tuple(given.items()))
        return json.loads((await peer.call(ASK, asked, reply=ANSWER, timeout_s=timeout_s)).answer)

    async with ProtocolPeer(MESSAGES, TcpTransport("127.0.0.1:0", secret=secret)) as peer:
        yield ask


@pytest.mark.slow
async def test_a_node_tells_what_it_does_and_holds_and_ticks_no_more_for_it() -> None:
    program = Shelf(provenance=True, profile=True)
    program.held.insert(*((f"n{i}", i) for i in range(300)))
    async with Node(program, "127.0.0.1:0", secret="a secret of the tests") as node, Node(Shelf(), "127.0.0.1:0", secret="a secret of the tests") as client, watching("a secret of the tests") as ask:
        program.boss.insert((node.address,))
        await until(lambda: len(program.boss) == 1)
        ticks = node.counters.ticks
        first = await ask(node.address, "tables", table="held")
        assert (first["table"]["total"], len(first["table"]["rows"])) == (300, 40)
        assert {"boss": 1, "held": 300, "other": 0}.items() <= {name: size for name, size, _ in first["tables"]}.items()
        assert node.counters.ticks == ticks
        await client.call("put", (node.address, client.address, "n7", 70), reply="done")
        await until(lambda: program.held["n7"].count == 70)
        then = await ask(node.address, "tables", table="held", again="1")
        assert then["table"]["rows"][0] | {"ago": 0} == {"how": "+", "ago": 0, "cells": ["n7", "70"], "key": '["n7"]'}
        assert then["tables"][0][0] == "held"
        assert {one[0] for one in then["rules"]} == {one[0] for one in then["counts"]} == {"Shelf.keep"}
        found = await ask(node.address, "find", table="held", text="70")
        assert found["total"] == 4
        assert sorted(one["cells"] for one in found["rows"][:2]) == [["n7", "70"], ["n70", "70"]]  # whole values come first
        why = await ask(node.address, "why", collection="held", key='["n7"]')
        assert why["facts"][str(why["root"])]["r"] == ["n7", "70"]
        assert why["rules"]["0"][2] == "self.held <+- (row(p) for p in self.put)"
        assert await ask(node.address, "view", view="shelf", name="n7") == {"count": 70, "given": {"name": "n7"}}
        who = await ask(node.address, "who", after="0")
        assert (who["class"], who["leader"], who["views"]) == ("Shelf", node.address, ["shelf"])
        await until(lambda: (program.held.insert(("x", 1)), node.counters.pace.after(0))[1])
        assert sum(half[1] for half in (await ask(node.address, "who", after="0"))["halves"]) > 0
        for question, given in (("nothing", {}), ("view", {"view": "no"}), ("why", {"collection": "held", "key": "n7"})):
            assert "error" in await ask(node.address, question, **given)


@pytest.mark.parametrize("key", [2**63 + 1, float("inf"), "half a \udc80", None, (1, True), b"\xff", (b"a", 1), ((1, (2,)), ()), frozenset("ab"), Path("a")])
def test_the_key_that_a_page_is_told_finds_the_row(key: Any) -> None:
    schema = parse_schema("a, b -> c" if isinstance(key, tuple) else "a -> c", {}.__getitem__)
    row = (*key, 0) if isinstance(key, tuple) else (key, 0)
    (told,) = json.loads(as_json(find(schema, [row], "0")))["rows"]
    assert key_of_json(schema, told["key"], lambda: {0: (*row[:-2], "other", 0), 1: row}) == row[:-1]


@pytest.mark.parametrize("named", [{"__leader__": "nobody"}, {"__known__": {"Till": "nobody"}}, {"__silent__": {"Till": "nobody"}}])
async def test_a_collection_that_is_named_and_not_there_is_an_error_at_once(named: dict[str, object]) -> None:
    with pytest.raises(UsageError, match="'nobody' is not one of its collections"):
        async with Node(type("Wrong", (Bloom,), named)()):
            pass


async def test_only_who_knows_the_secret_may_ask() -> None:
    async with Node(Shelf(), "127.0.0.1:0", secret="a secret of the tests") as node, watching("another secret, as long", timeout_s=0.2) as ask:
        with pytest.raises(TimeoutError):
            await ask(node.address, "who")


async def test_a_client_says_that_it_is_one() -> None:
    async with ProtocolPeer({"put": "@shelf: str, client: str, name: str -> count: int"}, TcpTransport("127.0.0.1:0")) as client, watching() as ask:
        assert (await ask(client.address, "who"))["client"]
        assert "error" in await ask(client.address, "tables")


@pytest.mark.slow
def test_a_question_that_takes_long_gets_its_last_answer_for_a_while() -> None:
    thrift, made = AnswerThrottle(), list[int]()

    def make(given: Mapping[str, str]) -> int:
        made.append(sum(range(2_000_000)) % 7 + len(made))  # a second of this may be worked out again after 50
        return len(made)

    assert [thrift.answer("view", {}, make) for _ in range(4)] == [b"1", b"2", b"2", b"2"]
    assert thrift.answer("view", {"another": "question"}, make) == b"3"  # who asks for something new waits for nobody


def test_a_cost_that_does_not_repeat_freezes_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    throttle, costs_s, clock = AnswerThrottle(), iter([0.0, 3.0, 0.0, 3.0, 3.0]), [0.0]
    monkeypatch.setattr("bloompy.runtime.observing.introspection.thread_time", lambda: sum(clock))
    monkeypatch.setattr("bloompy.runtime.observing.introspection.monotonic", lambda: 0.0)

    def compute(given: Mapping[str, str]) -> int:
        clock.append(next(costs_s))
        return len(clock) - 1

    assert [int(throttle.answer("tables", {}, compute)) for _ in range(6)] == [1, 2, 3, 4, 5, 5]


def test_a_pace_keeps_what_was_done_in_each_half_second() -> None:
    time = 100.0
    pace = Pace(lambda: time)
    pace.turn(100.1, 0)
    pace.frames["a"] = 2
    pace.turn(100.6, 3)
    pace.turn(107.0, 3)
    pace.turn(99.0, 5)  # a clock that was set back
    pace.leads = lambda: True
    pace.turn(99.6, 6)
    assert pace.after(0) == [(200, 3, {"a": 2}, 0, False), (214, 2, {}, 0, False), (198, 1, {}, 0, True)]
    assert pace.after(200) == [(214, 2, {}, 0, False)]
    assert (pace.look(6), pace.since) == (100.0, 100.0)


@pytest.mark.parametrize("question", ["tables", "counts"])
async def test_the_code_that_counts_is_compiled_beside_the_ticks(question: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """For a NameNode that takes half a second, in which a leader would be deposed."""

    class Fresh(Shelf):
        own = table(f"{question}: int")  # a program whose code nobody has compiled yet

    monkeypatch.setattr(evaluator, "WARM", 0)
    async with Node(Fresh(), "127.0.0.1:0") as node, Node(Shelf(), "127.0.0.1:0") as client, watching() as ask:
        for number in range(3):
            await client.call("put", (node.address, client.address, "n", number), reply="done")
        written, threads = TickFunctionWriter.generate, []

        def noted(self: TickFunctionWriter) -> Any:
            threads.append(threading.current_thread())
            return written(self)

        monkeypatch.setattr(TickFunctionWriter, "generate", noted)
        with anyio.fail_after(20):
            while (await ask(node.address, question))["rules" if question == "counts" else "counts"] is None:
                await anyio.sleep(0.01)
    assert threads
    assert threading.current_thread() not in threads


async def test_a_large_program_counts_only_on_demand(monkeypatch: pytest.MonkeyPatch) -> None:
    class Large(Shelf):
        large = table("n: int")

    monkeypatch.setattr(evaluator, "WARM", 0)
    monkeypatch.setattr("bloompy.runtime.observing.introspection.FEW_RULES", 0)
    async with Node(Large(), "127.0.0.1:0") as node, Node(Shelf(), "127.0.0.1:0") as client, watching() as ask:
        for number in range(3):
            await client.call("put", (node.address, client.address, "n", number), reply="done")
        assert (await ask(node.address, "tables"))["counts"] is None
        assert "bloompy counts" not in [thread.name for thread in threading.enumerate()]
        assert node.program._machine.evaluator_slot.tally_preparation() is not None
        with anyio.fail_after(20):
            while (await ask(node.address, "tables", count="1"))["counts"] is None:
                await anyio.sleep(0.01)

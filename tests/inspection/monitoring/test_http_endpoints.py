"""What a server tells those who watch it: in a form that Prometheus' own parser reads, and never by hanging itself."""

from __future__ import annotations

import asyncio
import json
import threading
import urllib.error
import urllib.request
from base64 import b64encode
from types import SimpleNamespace

import pytest
from prometheus_client.parser import text_string_to_metric_families

from bloompy import Bloom, Node, table
from bloompy.errors import UsageError
from bloompy.inspection.monitoring import Health, Monitor, counter, gauge, http_endpoints
from bloompy.inspection.monitoring.hang_responder import HangResponder
from bloompy.inspection.monitoring.metrics import exposition
from bloompy.program import machine_of
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, text
from bloompy.runtime.web.server import WebServer

ODD = 'a "b"\\n\\\n{c="d"} ,é'


class Shop(Bloom):
    order = table("no: int -> state: str", durable=True)


def asked(url: str, path: str, password: str = "") -> tuple[int, str]:
    request = urllib.request.Request(url + path)
    if password:
        request.add_header("Authorization", "Basic " + b64encode(f"me:{password}".encode()).decode())
    try:
        with urllib.request.urlopen(request, timeout=120) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def numbers(text: str) -> dict[tuple[str, str], float]:
    """Return each value by its name and its last label. For the rows of a rule, that is its place."""
    samples = [sample for one in text_string_to_metric_families(text) for sample in one.samples]
    labels = [[sample.labels["place"]] if "place" in sample.labels else list(sample.labels.values())[-1:] for sample in samples]
    found = [(sample.name, *label, sample.value) for sample, label in zip(samples, labels, strict=True)]
    assert len({one[:-1] for one in found}) == len(found)
    return {(one[0], one[1] if len(one) > 2 else ""): one[-1] for one in found}


@pytest.fixture
def node() -> Node[Shop]:
    return Node(Shop(), listen="127.0.0.1:0", store=MemoryStore())


def test_a_node_is_shown_from_before_its_start_to_its_end(node: Node[Shop]) -> None:
    orders = lambda: [gauge("shop_orders", "Orders.", {"open": len(node.program.order)}, "state")]  # noqa: E731
    with Monitor(node, "127.0.0.1:0", metrics=orders) as shown:
        assert asked(shown.url, "health") == (503, '{"healthy": false, "why": "not started"}\n')
        assert numbers(asked(shown.url, "metrics")[1])["bloompy_healthy", ""] == 0
        with node:
            node.program.order.insert((1, "new"), (2, "new"))
            node.program.order.on_insert(print)
            while len(node.program.order) < 2:
                pass
            assert asked(shown.url, "health") == (200, '{"healthy": true, "why": ""}\n')
            found = numbers(asked(shown.url, "metrics")[1])
            assert found["bloompy_healthy", ""] == 1
            assert found["bloompy_table_rows", "order"] == found["shop_orders", "open"] == 2
            assert found["bloompy_tick_seconds_count", ""] == node.counters.ticks > 0
            assert found["bloompy_tick_seconds_sum", ""] == node.counters.tick_s > 0
            assert found["bloompy_refused_total", "malformed"] == 0
            assert found["process_resident_memory_bytes", ""] > 1e6
            assert asked(shown.url, "")[1].startswith("<!doctype html>")
            assert json.loads(asked(shown.url, "api/about")[1])["title"] == node.address
            assert asked(shown.url, "nothing")[0] == 404
        assert asked(shown.url, "health") == (503, '{"healthy": false, "why": "stopped"}\n')


def test_what_a_program_says_of_its_health_counts(node: Node[Shop]) -> None:
    with node, Monitor(node, "127.0.0.1:0", health=lambda: Health(False, "nobody pays")) as shown:
        assert asked(shown.url, "health") == (503, '{"healthy": false, "why": "nobody pays"}\n')
        assert numbers(asked(shown.url, "metrics")[1])["bloompy_healthy", ""] == 0


def test_a_node_that_hangs_is_said_to_hang(node: Node[Shop], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_endpoints, "PATIENCE_S", 0.05)
    with node, Monitor(node, "127.0.0.1:0") as shown:
        with machine_of(node.program).lock:  # as in a tick that does not end
            status, said = asked(shown.url, "health")
            assert (status, json.loads(said)["healthy"]) == (503, False)
            assert asked(shown.url, "metrics")[0] == 503
        monkeypatch.setattr(http_endpoints, "PATIENCE_S", 30.0)
        assert asked(shown.url, "health")[0] == 200


@pytest.mark.parametrize("own", [True, False])
def test_a_secret_guards_all_but_health_and_on_loopback_metrics(node: Node[Shop], own: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_endpoints, "is_loopback", lambda host: own)
    with node, Monitor(node, "127.0.0.1:0", secret="a secret of the tests") as shown:
        assert asked(shown.url, "health")[0] == 200
        assert asked(shown.url, "metrics")[0] == (200 if own else 401)
        assert asked(shown.url, "metrics", "a secret of the tests")[0] == 200
        assert asked(shown.url, "")[0] == 401


def test_another_password_takes_the_place_of_the_secret(node: Node[Shop]) -> None:
    with node, Monitor(node, "127.0.0.1:0", secret="a secret of the tests", password="the password of the page") as shown:
        assert (asked(shown.url, "", "a secret of the tests")[0], asked(shown.url, "", "the password of the page")[0]) == (401, 200)


def test_every_text_arrives_as_it_was() -> None:
    told = [gauge("some", ODD, {ODD: 1.5, "": float("inf")}, "one"), counter("more_total", "More.", {("a", ODD): 2}, "one", "two")]
    some, more = text_string_to_metric_families(exposition(told))
    assert (some.documentation, some.type, more.name, more.type) == (ODD, "gauge", "more", "counter")
    assert [(sample.labels, sample.value) for sample in some.samples] == [({"one": ODD}, 1.5), ({"one": ""}, float("inf"))]
    assert [(sample.labels, sample.value) for sample in more.samples] == [({"one": "a", "two": ODD}, 2)]


def test_a_name_that_prometheus_does_not_take_is_refused() -> None:
    with pytest.raises(UsageError, match="'2nd' is not a valid name"):
        gauge("2nd", "", 1)
    with pytest.raises(UsageError, match="'a-b' is not a valid name"):
        gauge("fine", "", {"x": 1}, "a-b")
    with pytest.raises(UsageError, match="does not end with _total"):
        counter("orders", "", 1)


def test_a_server_is_stood_in_for_while_its_event_loop_hangs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_endpoints, "PATIENCE_S", 0.1)
    clock = SimpleNamespace(monotonic=lambda: 0.0)  # Time passes only in the planned hang, and not in a stall of the machine.
    monkeypatch.setattr("bloompy.inspection.monitoring.hang_responder.time", clock)
    hangs, goes_on = threading.Event(), threading.Event()

    async def answer(request: HttpRequest) -> HttpResponse:
        return text("well")

    def hang() -> None:
        clock.monotonic = lambda: 1.0
        hangs.set()
        goes_on.wait(120)

    async def serve() -> None:
        async with WebServer(answer) as server, HangResponder(server):
            url = server.url
            assert await asyncio.to_thread(asked, url, "health") == (200, "well\n")
            watching = asyncio.create_task(asyncio.to_thread(watch, url))
            await asyncio.sleep(0)
            asyncio.get_running_loop().call_soon(hang)
            await watching
            while await asyncio.to_thread(again, url) != (200, "well\n"):
                pass

    def again(url: str) -> tuple[int, str]:
        """Whoever was taken in by the stand-in when it ended has to come again."""
        try:
            return asked(url, "health")
        except ConnectionError:
            return 0, ""

    def watch(url: str) -> None:
        hangs.wait()
        try:
            assert json.loads(asked(url, "health")[1])["healthy"] is False
        finally:
            goes_on.set()

    asyncio.run(serve())

"""Calls, reads and watches over the web port, as curl, Node.js and a browser make them."""

import json
import logging
import shutil
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

import pytest
from click.testing import CliRunner

from bloompy import Bloom, Node, operation
from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import UsageError
from bloompy.inspection.monitoring import Monitor
from bloompy.runtime.gateway import web_calls
from bloompy.runtime.gateway.endpoints import JsonCall, endpoint_of
from bloompy.runtime.gateway.json_forms import JsonForms
from bloompy.runtime.gateway.problems import Problem
from bloompy.runtime.services.connection import connect
from bloompy.runtime.services.rules import call_records
from bloompy.sim import Simulation
from tests.services.web_services import Desk, Group, Notes, Partitions

pytestmark = pytest.mark.slow

SECRET = "the secret of this test"
JSON = {"Content-Type": "application/json"}


@contextmanager
def served(program, password=None, **credentials):
    """Yield a node and the address of its web port."""
    with Node(program, "127.0.0.1:0", **credentials) as node, Monitor(node, "127.0.0.1:0", password=password, **credentials) as monitor:
        yield node, monitor.url.split("/")[2]


@pytest.fixture(scope="module")
def desk():
    with served(Desk()) as (node, web):
        yield node, web


@pytest.fixture
def web(desk):
    return desk[1]


def send(web, path, body=None, headers=JSON, method="POST"):
    connection = HTTPConnection(web, timeout=60)
    connection.request(method, path, body if isinstance(body, bytes | None) else json.dumps(body), headers)
    return connection


def post(web, path, body=None, key=None):
    with closing(send(web, path, body, JSON | ({} if key is None else {"Idempotency-Key": key}))) as connection:
        response = connection.getresponse()
        return response.status, json.load(response)


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def curl(url, *options):
    if not shutil.which("curl"):
        pytest.skip("curl is not installed")
    done = subprocess.run(["curl", "-qs", "--noproxy", "*", "-w", "%{http_code}", url, *options], capture_output=True, text=True, timeout=60)
    return int(done.stdout[-3:]), done.stdout[:-3].strip()


def test_curl_calls_and_reads(web):
    assert curl(f"{web}/call/add", "--json", '{"name": "curl", "amount": 100000000000000000000}') == (200, "100000000000000000000")
    assert curl(f"{web}/call/notes.write", "--json", '{"name": "curl"}') == (200, "null")
    assert curl(f"{web}/call/notes.note", "--json", '{"name": "curl"}') == (200, '[{"name":"curl","text":"empty"}]')
    assert curl(f"{web}/call/add", "-d", '{"name": "curl"}')[0] == 415


FETCH = """
const post = (path, body, headers) => fetch(`http://${process.argv[1]}${path}`, {
  method: "POST", headers: {"Content-Type": "application/json", ...headers}, body: JSON.stringify(body),
});
const exactly = (_, value, {source}) => typeof value === "number" && !Number.isSafeInteger(value) ? BigInt(source) : value;
const watch = (await post("/watch/total", {name: "node"})).body.pipeThrough(new TextDecoderStream()).getReader();
const key = {"Idempotency-Key": crypto.randomUUID()};
for (const _ of [1, 2]) {
  const response = await post("/call/add", {name: "node", amount: JSON.rawJSON(2n ** 64n + 1n)}, key);
  console.log(String(JSON.parse(await response.text(), exactly)));
}
let lines = "";
while (lines.split("\\n").length < 3) lines += (await watch.read()).value;
await watch.cancel();
console.log(lines + (await (await post("/call/add", {name: "node", amount: 0})).json()).exception);
"""


@pytest.mark.skipif(not shutil.which("node"), reason="Node.js is not installed")
def test_fetch_calls_retries_and_watches(web):
    done = subprocess.run(["node", "--input-type=module", "-e", FETCH, web], capture_output=True, text=True, timeout=60)
    total = 2**64 + 1
    change = f'{{"inserted":[{{"name":"node","value":{total}}}],"deleted":[]}}'
    assert done.stdout.splitlines() == [str(total), str(total), '{"inserted":[],"deleted":[]}', change, "Closed"], done.stderr


@pytest.mark.parametrize(
    ("path", "body", "status", "error", "text"),
    [
        ("/call/ad", {}, 404, "unknown", "did you mean"),
        ("/call/wake", {}, 404, "unknown", "no operation or public collection 'wake'"),
        ("/watch/add", {}, 404, "unknown", "/call/add"),
        ("/call/add", {}, 400, "invalid", "add needs name"),
        ("/call/add", {"name": "a", "amount": "1"}, 400, "invalid", "add.amount must be an integer"),
        ("/call/add", {"name": "a", "amount": 2**9000}, 400, "invalid", "8,192 bits"),
        ("/call/add", ["a"], 400, "invalid", "not a JSON object"),
        ("/call/add", b'{"name": "\\ud800"}', 400, "invalid", "not a JSON object"),
        ("/call/add", b'{"name": "\xff"}', 400, "invalid", "not a JSON object"),
        ("/call/add", b'{"name": ' + b"[" * 500_000, 400, "invalid", "not a JSON object"),
        ("/call/add", b" " * 1_100_000, 413, "too_large", "1,048,576 bytes"),
        ("/call/total?name=a", {}, 400, "invalid", "in the body"),
        ("/call/count?timeout_s=nan", {}, 400, "invalid", "positive number"),
        ("/watch/total", {"nam": "a"}, 400, "invalid", "it takes name, value"),
        ("/call/add", {"name": "a", "amount": 0}, 422, "refused", "add something"),
        ("/call/wait?timeout_s=0.05", {"who": "late"}, 409, "withdrawn", "call again"),
        ("/openapi.json", {}, 405, "method", "GET"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_error_says_what_to_do(web, path, body, status, error, text):
    got, problem = post(web, path, body)
    assert (got, problem["error"]) == (status, error)
    assert text in f"{problem['message']} {problem['hint']}"


def test_a_private_argument_is_in_no_error_or_log(web, caplog):
    caplog.set_level(logging.DEBUG)
    bodies = [{"pin": "hunter2"}, {"pin": 1, "word": ["hunter2"]}, {"pin": 1, "word": "hunter2"}, {"pin": 2**9000, "word": "hunter2"}]
    answers = [post(web, "/call/unlock", body) for body in [*bodies, b'{"word": hunter2}']]
    assert [status for status, _ in answers] == [400, 400, 500, 400, 400]
    assert "hunter2" not in repr(answers) + caplog.text


@pytest.mark.parametrize(
    ("method", "headers", "status"),
    [
        ("POST", {}, 415),
        ("POST", {"Content-Type": "text/plain"}, 415),
        ("POST", {"Content-Type": "text/plain; application/json"}, 415),
        ("POST", {"Content-Type": "application/x-www-form-urlencoded"}, 415),
        ("POST", JSON | {"Origin": "http://other.example"}, 403),
        ("POST", JSON | {"Origin": "http://127.0.0.1:1"}, 403),
        ("POST", JSON | {"Origin": "null"}, 403),
        ("POST", JSON | {"Origin": "http://rebound.example", "Host": "rebound.example"}, 421),
        ("OPTIONS", {"Origin": "http://other.example", "Access-Control-Request-Method": "POST"}, 403),
        ("GET", JSON, 405),
    ],
)
def test_a_page_of_another_origin_cannot_call(web, method, headers, status):
    for path in ("/call/add", "/watch/total"):
        with closing(send(web, path, {"name": "forged"}, headers, method)) as connection:
            response = connection.getresponse()
            assert (response.status, response.getheader("Access-Control-Allow-Origin")) == (status, None)
    assert post(web, "/call/total", {"name": "forged"}) == (200, [])


def test_a_key_runs_a_call_once(web):
    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(lambda _: post(web, "/call/add", {"name": "k", "amount": 2}, "a.key"), range(8))) == [(200, 2)] * 8
    assert post(web, "/call/add", {"amount": 2, "name": "k"}, "a.key") == (200, 2)
    assert post(web, "/call/add", {"name": "k", "amount": 3}, "a.key") == (200, 5)
    assert post(web, "/call/add", {"name": "k", "amount": 2}, "another") == (200, 7)
    assert [post(web, "/call/add", {"name": "k"}, key)[0] for key in ("", "k" * 256)] == [400, 400]


def test_an_unknown_outcome_comes_with_a_key_that_repeats_the_call(desk):
    node, web = desk
    post(web, "/call/count")
    with node._machine.lock, closing(send(web, "/call/add?timeout_s=0.1", {"name": "slow"})) as connection:
        response = connection.getresponse()
        problem = json.load(response)
    assert (response.status, problem["error"]) == (504, "no_answer")
    assert response.getheader("Idempotency-Key") == problem["idempotency_key"]
    until(lambda: "slow" in node.program.total)
    assert post(web, "/call/add", {"name": "slow"}) == (200, 2)
    assert post(web, "/call/add", {"name": "slow"}, problem["idempotency_key"]) == (200, 1)


@pytest.mark.parametrize(("most_records", "second"), [(50_000, 1), (0, "forgotten")])
def test_a_retry_within_the_window_never_runs_twice(monkeypatch, most_records, second):
    monkeypatch.setattr(call_records, "MAX_RECORDS", most_records)
    sim = Simulation()
    node = sim.add(Desk, "desk")
    exchanges = connect(Desk, "desk", sim=sim).exchanges
    endpoint = endpoint_of(Desk, "add", JsonForms())

    def add(name, key):
        try:
            return exchanges.run(JsonCall(endpoint, exchanges, {"name": name}, key).exchange(5))
        except Problem as problem:
            return problem.json["error"]

    sim.run(for_s=1000)
    assert add("b", None) == 1
    sim.run(for_s=100)
    assert add("a", "first") == 1
    sim.run(for_s=595)
    assert add("b", None) == 2  # This call sweeps the records.
    assert add("a", "first") == second
    assert node.total["a"].value == 1


def test_hanging_up_withdraws_a_waiting_call(desk):
    node, web = desk
    with closing(send(web, "/call/wait", {"who": "gone"}, JSON | {"Idempotency-Key": "gone"})):
        until(lambda: post(web, "/call/waiters") == (200, 1))
    with closing(send(web, "/call/wait", {"who": "here"})) as connection:
        until(lambda: "here" in node.program.queue and post(web, "/call/waiters") == (200, 1))
        assert post(web, "/call/ring") == (200, 1)
        assert json.load(connection.getresponse()) == "here"
    assert post(web, "/call/wait", {"who": "gone"}, "gone")[1]["error"] == "withdrawn"


def test_watches_are_bounded_and_end_when_their_clients_hang_up(monkeypatch):
    monkeypatch.setitem(web_calls.MOST, "watches", 1)
    monkeypatch.setattr(web_calls, "HEARTBEAT_S", 0.05)
    with served(Desk()) as (node, web):
        watchers = lambda: node._machine.rows("bloompy.watcher")
        post(web, "/call/add", {"name": "a"})
        with closing(send(web, "/watch/total")) as connection, connection.getresponse() as response:
            changes = map(json.loads, response)
            assert next(changes) == {"inserted": [{"name": "a", "value": 1}], "deleted": []}
            assert next(changes) == {"inserted": [], "deleted": []}
            assert post(web, "/watch/total")[1]["error"] == "busy"
            assert post(web, "/call/add", {"name": "a"}) == (200, 2)
            change = next(change for change in changes if change["inserted"])
            assert change == {"inserted": [{"name": "a", "value": 2}], "deleted": [{"name": "a", "value": 1}]}
            assert watchers()
        monkeypatch.setattr(web_calls, "HEARTBEAT_S", 3600)
        until(lambda: not watchers())
        with closing(send(web, "/watch/total")) as connection, connection.getresponse() as response:
            assert response.status == 200
        until(lambda: not watchers())


def test_the_document_is_valid_and_has_the_docstrings(web):
    with closing(send(web, "/openapi.json", method="GET")) as connection:
        document = json.load(connection.getresponse())
    add = document["paths"]["/call/add"]["post"]
    assert (add["summary"], add["description"]) == ("Add to a total.", "The result is the new total.")
    assert add["requestBody"]["content"]["application/json"]["schema"]["required"] == ["name"]
    assert document["info"]["description"] == "Counts, and lets callers wait for a bell."
    assert {"/call/notes.write", "/call/notes.note", "/watch/notes.note"} < document["paths"].keys()
    pytest.importorskip("openapi_spec_validator").validate(document)


def test_a_class_must_opt_in():
    with served(Notes()) as (node, web):
        status, problem = post(web, "/call/write", {"name": "a"})
        assert (status, len(node.program.note)) == (404, 0)
        assert "__web_calls__ = True" in problem["hint"]


def test_a_type_without_a_form_is_refused_at_the_start():
    class Vague(Bloom):
        __web_calls__ = True

        @operation
        def echo(self, data: str | bytes) -> None: ...

    with pytest.raises(UsageError, match="echo.data cannot be written in JSON"):
        Monitor(Node(Vague()), "127.0.0.1:0")


def test_a_secret_is_the_password():
    with served(Desk(), secret=SECRET) as (_, web):
        assert [curl(f"{web}/call/count", "--json", "{}", "-u", f"me:{word}")[0] for word in ("wrong", SECRET)] == [401, 200]
        assert curl(f"{web}/openapi.json")[0] == 401


def test_with_tls_a_call_needs_the_password_or_a_servers_certificate(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for words in ("authority ca", "server h1 127.0.0.1 --authority ca --out h1", "user ann --authority ca --out ann"):
        assert CliRunner().invoke(main, ["cert", *words.split()]).exit_code == 0
    password = "the password of the port"
    with served(Desk(), password, secret=SECRET, tls="h1") as (node, web):
        ways = ["", f"-ume:{SECRET}", "--cert=ann/cert.pem|--key=ann/key.pem", f"-ume:{password}", "--cert=h1/cert.pem|--key=h1/key.pem"]
        options = [[word for word in way.replace("=", "|").split("|") if word] for way in ways]
        statuses = [curl(f"https://{web}/call/count", "--json", "{}", "--cacert", "h1/ca.pem", *words)[0] for words in options]
        assert statuses == [401, 401, 401, 200, 200]
        assert command(node.address, "count", "--tls", "h1", "--secret", SECRET).stdout == "0\n"


@contextmanager
def members(program, address, directory):
    """Run all members of a group, and yield the addresses of their web ports."""
    with ExitStack() as stack:
        webs = []
        for number, member in enumerate(address.replace("/", ",").split(",")):
            node = stack.enter_context(Node(program(me=address), member, store=directory / f"{number}.db", secret=SECRET))
            webs.append(stack.enter_context(Monitor(node, "127.0.0.1:0", secret=SECRET)).url)
        yield webs


@pytest.mark.parametrize(("program", "count", "separator"), [(Group, 3, ","), (Partitions, 2, "/")])
def test_each_member_of_a_group_takes_calls(program, count, separator, tmp_path):
    address = separator.join(free_addresses(count))
    with members(program, address, tmp_path) as webs:
        ask = lambda web, path, body, *options: curl(web + path, "--json", body, "-u", f"me:{SECRET}", *options)
        assert [ask(web, "call/add", '{"name": "a"}', "-H", "Idempotency-Key: 1") for web in webs] == [(200, "1")] * count
        assert [ask(web, "call/total", '{"name": "a"}') for web in webs] == [(200, '[{"name":"a","value":1}]')] * count
        assert ask(webs[0], "call/total", "{}")[0] == (400 if program is Partitions else 200)

        (tmp_path / "group.json").write_text(json.dumps({"address": address, "has_stores": True}))
        assert command(str(tmp_path), "add", "name=a", "--idempotency-key=1", "--secret", SECRET, service="Totals").stdout == "1\n"
        assert command(address, "add", "name=a", "--secret", SECRET, service="Totals").stdout == "2\n"


# -- bloompy call


def command(*words, service="Desk", input=None):
    return CliRunner().invoke(main, ["call", f"tests.services.web_services:{service}", *words], input=input)


@pytest.mark.parametrize(
    ("words", "status", "text"),
    [
        ("add name=12 amount=12", 0, "12\n"),
        ("total name=nobody", 0, "[]\n"),
        ("unlock pin=1 --arguments-file -", 0, "2\n"),
        ("add name=a amount=0", 1, "Closed: add something"),
        ("add name=a amount=x", 2, "add.amount must be an integer"),
        ("add hunter2", 2, "value 1 has no name"),
        ("add name=a name=b", 2, "name has two values"),
        ("ad", 2, "did you mean"),
        ("add --watch", 2, "needs a public collection"),
    ],
)
def test_the_command(desk, words, status, text):
    done = command(desk[0].address, *words.split(), input='{"word": "sesame"}')
    assert done.exit_code == status
    assert done.stdout == text if status == 0 else text in done.stderr


def test_the_command_takes_text_for_a_string_unless_it_is_another_allowed_value(desk):
    address = desk[0].address
    for text, value in [("null", None), ("12", "12"), ('"a"', '"a"'), ("a=b", "a=b")]:
        command(address, "notes.write", "name=cli", f"text={text}")
        assert json.loads(command(address, "notes.note", "name=cli").stdout) == [{"name": "cli", "text": value}]


def test_the_command_prints_a_key_after_a_timeout():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        done = command(f"127.0.0.1:{silent.getsockname()[1]}", "add", "name=a", "--timeout-s=0.05")
    assert done.exit_code == 1
    assert "repeat it with this idempotency key: --idempotency-key=" in done.stderr


def test_the_command_watches_until_its_reader_has_gone(desk):
    node, web = desk
    words = [sys.executable, "-m", "bloompy", "call", "tests.services.web_services:Desk", node.address, "total", "name=w", "--watch"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, cwd=Path(__file__).parents[2]) as process:
        try:
            assert json.loads(process.stdout.readline()) == {"inserted": [], "deleted": []}
            post(web, "/call/add", {"name": "w"})
            assert json.loads(process.stdout.readline()) == {"inserted": [{"name": "w", "value": 1}], "deleted": []}
            process.stdout.close()
            post(web, "/call/add", {"name": "w"})
            assert process.wait(30) == 0
        finally:
            process.kill()

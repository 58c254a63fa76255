"""No failure of a server shows a private value to its log, its pages, its metrics, its callers or `bloompy group status`.

The cases also run without `private`, to prove that their errors would quote the value.
"""

from __future__ import annotations

import logging
import traceback
from contextlib import ExitStack, contextmanager
from functools import cache
from urllib.parse import urlsplit

import pytest

from bloompy import Bloom, Node, channel, invariant, migration, param, rule, scratch, table
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import CallTimeout, InvariantViolation, ParameterError, StoreError
from bloompy.inspection.monitoring import Monitor, gauge
from bloompy.runtime import counters
from bloompy_paxos import replicated
from tests.fs.http import asked
from tests.groups.served_groups import status_of

pytestmark = pytest.mark.slow

MARK = "hunter2"
PATIENCE_S = 60
HOSTS = ["node", "replica"]


class Loud(Exception):
    def __str__(self):
        return f"{MARK} is wrong"


class Unfit:
    """A value that can be neither sent nor stored."""

    def __init__(self, text):
        self.text = text

    def __repr__(self):
        return self.text


def checked(how, password):
    if how == "own error":
        raise Loud
    return password


@cache
def accounts(is_private):
    hidden = " = private" if is_private else ""

    class Accounts(Bloom):
        pepper = param("", private=is_private)
        ask = channel(f"@server, client, how: str -> password: str{hidden}")
        done = channel(f"@client, how: str -> result{hidden}")
        account = table(f"user: str -> password{hidden}", durable=True)
        login = table(f"password: str{hidden} -> user: str")
        seen = table(f"how: str -> password: str{hidden}")

        @rule
        def serve(self):
            for a in self.ask:
                if a.how in ("sign up", "key conflict"):
                    self.account <+ ("ann", a.password + a.how)
                elif a.how == "missing row":
                    self.account <+ (self.login[a.password].user, "")
                elif a.how == "invariant":
                    self.account <+ ("root", a.password)
                elif a.how == "error in a rule":
                    self.account <+ ("bob", int(a.password))
                elif a.how == "error about a param":
                    self.account <+ ("bob", int(self.pepper))
                elif a.how == "unstorable value":
                    self.account <+ ("bob", Unfit(a.password))
                elif a.how == "callback":
                    self.seen <+ (a.how, a.password)
                self.done <~ (a.client, a.how, Unfit(a.password) if a.how == "unsendable value" else checked(a.how, a.password))

        @invariant
        def has_no_root(self):
            (a for a in self.account if a.user == "root")

    return Accounts


@cache
def messages(is_private):
    class Messages(Bloom):
        ask = channel(f"@server, client, how: str -> password{' = private' if is_private else ''}")
        done = channel("@client, how: str -> result")

    return Messages


@cache
def hosted(host, program):
    return program if host == "node" else replicated(program)


def node_of(host, program, address, directory, group=None, **options):
    return Node(hosted(host, program)(me=group or address, pepper=MARK), address, store=directory / "db", **options)


def printed(error):
    return "".join(traceback.format_exception(error))


def fail_with(text):
    return float(text)


@contextmanager
def watched(node):
    """Yield a function that returns all that the node's port shows. The user's metrics and health check fail, too."""
    options = {"metrics": lambda: [gauge("level", "A level.", fail_with(MARK))], "health": lambda: fail_with(MARK)}
    with Monitor(node, "127.0.0.1:0", **options) as monitor:
        yield lambda *paths: [asked(urlsplit(monitor.url).netloc, "GET", path) for path in paths]


REQUESTS = {
    # what the client asks, and the type of the error that the log names
    "key conflict": "KeyConflict",
    "missing row": "MissingRow",
    "invariant": "InvariantViolation",
    "error in a rule": "ValueError",
    "error about a param": "ValueError",
    "own error": "Loud",
    "unstorable value": "WireError",
    "unsendable value": "WireError",
    "callback": "ValueError",
    "unfit message": "unfit",
}


@pytest.mark.parametrize("is_private", [True, False])
@pytest.mark.parametrize("host", HOSTS)
def test_a_failed_request_shows_no_private_value(host, is_private, tmp_path, caplog, monkeypatch):
    monkeypatch.setattr(counters, "_LOG_EVERY_S", 0.0)
    caplog.set_level(logging.DEBUG, "bloompy")
    members = free_addresses(1 if host == "node" else 2)
    address = ",".join(members)
    shown = {}
    with ExitStack() as stack:
        for member in members:
            (tmp_path / member).mkdir()
            node = node_of(host, accounts(is_private), member, tmp_path / member, address)
            node.program.seen.on_insert(lambda row: fail_with(row.password))
            stack.enter_context(node)
        client = stack.enter_context(Node(messages(is_private)()))
        client.call_sync("ask", (address, client.address, "sign up", MARK), reply="done", timeout_s=PATIENCE_S)
        for how, kind in REQUESTS.items():
            start = len(caplog.text)
            row = (address, client.address, how, (MARK,) if how == "unfit message" else MARK)
            gets_no_answer = host == "node" and how in ("unfit message", "unsendable value")
            try:
                client.call_sync("ask", row, reply="done", timeout_s=0.01 if gets_no_answer else PATIENCE_S)
                error = ""
            except CallTimeout as failure:
                error = "" if gets_no_answer else printed(failure)  # A timeout quotes the client's own request.
            wait_for(lambda kind=kind, start=start: kind in caplog.text[start:], f"the error of {how}", PATIENCE_S)
            shown[how] = caplog.text[start:] + error

        start = len(caplog.text)
        get = stack.enter_context(watched(node))
        shown["health check"] = get("/health")[0].body.decode()
        shown["metrics"] = get("/metrics")[0].body.decode() + caplog.text[start:]
        tables = [f"node?node={members[-1]}&moment=0&table={name}" for name in ("account", "dead_letter")]
        pages = get(*(f"/api/nodes/{question}" for question in ("all?after=0", "stories", *tables)))
        assert {page.status for page in pages} == {200}, [page.body[:200] for page in pages]
        shown["pages"] = "".join(page.body.decode() for page in pages)
        assert "ann" in shown["pages"]
        if host == "replica" and is_private:
            shown["status"] = str(status_of(address))
    if is_private:
        assert [outlet for outlet, text in {**shown, "log": caplog.text}.items() if MARK in text] == []
    else:  # The decoder names only the type of an unfit value.
        assert [outlet for outlet, text in shown.items() if MARK not in text] == ["unfit message"]


@cache
def earlier_version():
    class Earlier(Bloom):
        pepper = param("", private=True)
        account = table("user: str -> password = private", durable=True)

    return Earlier


def later_versions(is_private):
    """Return the classes that can't start with the store of `earlier_version`, and the errors that they raise."""
    hidden = " = private" if is_private else ""

    class Later(Bloom):
        pepper = param("", private=is_private)
        account = table(f"user: str -> password{hidden}", durable=True)

    class FailingMigration(Later):
        pin = table("value", durable=True)

        @migration
        def convert(self):
            self.pin <= (int(a.password) for a in self.account)

    class FailingView(Later):
        pin = scratch("value")

        @rule
        def convert(self):
            self.pin <= (int(a.password) for a in self.account)

        @invariant
        def is_positive(self):
            (p for p in self.pin if p.value < 0)

    class FailingInvariant(Later):
        @invariant
        def is_long(self):
            (a for a in self.account if len(a.password) < 20)

    return {FailingMigration: ValueError, FailingView: ValueError, FailingInvariant: InvariantViolation}


@pytest.mark.parametrize(("host", "is_private"), [("node", True), ("node", False), ("replica", True)])
def test_a_failed_start_shows_no_private_value(host, is_private, tmp_path, caplog):
    [address] = free_addresses(1)
    with node_of(host, earlier_version(), address, tmp_path) as node:
        node.program.account.insert(("ann", MARK))
        wait_for(lambda: node.program.account, "the row", PATIENCE_S)
    for program, kind in later_versions(is_private).items():
        caplog.clear()
        with pytest.raises(kind) as failure, node_of(host, program, address, tmp_path) as node:
            wait_for(lambda: node.error, "the end of the node", PATIENCE_S)
        shown = printed(failure.value) + caplog.text
        assert program.__name__ in shown
        assert (MARK in shown) != is_private, shown


def test_a_logged_violation_shows_no_private_value(tmp_path, caplog):
    with node_of("node", accounts(True), free_addresses(1)[0], tmp_path, on_invariant="log") as node:
        node.program.account.insert(("root", MARK))
    assert "has_no_root" in caplog.text
    assert MARK not in caplog.text


def test_a_param_of_the_wrong_type_is_not_quoted():
    with pytest.raises(ParameterError, match="private param pepper") as failure:
        earlier_version()(pepper=(MARK,))
    assert MARK not in printed(failure.value)


def test_an_error_about_the_server_keeps_its_text(tmp_path):
    first, second = free_addresses(2)
    with node_of("node", earlier_version(), first, tmp_path), pytest.raises(StoreError, match="in use"):
        node_of("node", earlier_version(), second, tmp_path).start()

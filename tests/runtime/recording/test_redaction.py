"""No file of a recording has a private value, wherever rules take it; and what only copies and joins such values can be replayed."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, Node, Row, agg, channel, exec_source, expired, interface, key, module, param, private, rule, scratch, table
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import SchemaError
from bloompy.language.analysis.checking import check
from bloompy.lattices import Bag, Map, lmax
from bloompy.program import machine_of
from bloompy.runtime.counters import Counters
from bloompy.runtime.observing.introspection import Introspection
from bloompy.runtime.recording.event_tuple_format import ENDED
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.recording.redaction import Redactor, redactor_for
from bloompy.runtime.recording.replay import instance_of
from bloompy.runtime.stores import MemoryStore
from tests.random.user_classes import VALUE_TYPES, ValueType
from tests.runtime.recording.recorded import Stepped, check_replays, first_difference

SECRET = "hunter2-s3cr3t"


def bytes_in(directory: Path) -> bytes:
    found = b"".join(file.read_bytes() for file in directory.iterdir())
    assert found
    return found


class Account(Row):
    user: str = key()
    password: str = private


class Log(Bloom):
    add = interface.input("command")
    entry = table("command")
    added = interface.output("command")

    @rule
    def rules(self):
        self.entry <= self.add
        self.added <= self.add


class Login(Bloom):
    __requests__ = {"attempt": ("verdict", "{user} {typed}")}

    master = param("", private=True)
    log = module(Log)
    go = interface.input("server: str, user: str, typed: str")
    attempt = channel("@server: str, client: str, user: str, typed: str = private")
    verdict = channel("@client: str, user: str -> ok: bool")
    heard = table("user: str, ok: bool")
    account = table(Account, durable=True)
    tried = table("typed: str, user: str", ttl_s=0.01)
    forgotten = expired(tried)
    old = table("typed: str")
    recent = scratch("typed")
    unpacked = table("user: str, typed: str")

    @rule
    def rules(self):
        self.attempt <~ ((g.server, self.me, g.user, g.typed) for g in self.go)
        self.verdict <~ ((a.client, a.user, a.typed == self.master or a.typed == self.account[a.user].password) for a in self.attempt)
        self.heard <= ((v.user, v.ok) for v in self.verdict)
        self.tried <= ((a.typed, a.user) for a in self.attempt)
        self.old <= ((f.typed,) for f in self.forgotten)
        self.recent <+ ((a.typed,) for a in self.attempt)
        self.log.add <= ((("login", a.user, a.typed),) for a in self.attempt)
        self.unpacked <= ((user, typed) for e in self.log.added for _, user, typed in [e.command])


@pytest.mark.slow
def test_real_nodes_hide_values_alike_and_replay_their_joins(tmp_path: Path) -> None:
    def node(name: str) -> Node[Login]:
        return Node(Login(master=f"{SECRET} master"), "127.0.0.1:0", store=tmp_path / f"{name}.db", secret="the secret of the cluster")

    with node("server") as server:
        server.program.account.insert(("ann", f"{SECRET} ann"), ("bob", f"{SECRET} bob"))
        wait_for(lambda: len(server.program.account) == 2, "the accounts")
    with node("server") as server, node("client") as client:  # now the checkpoint has the accounts
        typed = {"ann": f"{SECRET} ann", "bob": f"{SECRET} wrong"}
        client.program.go.insert(*((server.address, *pair) for pair in typed.items()))
        wait_for(lambda: len(client.program.heard) == len(server.program.old) == 2, "the verdicts, and the end of the soft rows")
        server.program.account.upsert(("ann", f"{SECRET} new"))
        server.program.unpacked.delete(("ann", typed["ann"]))
        server.program.old.delete(typed["bob"])
        wait_for(lambda: len(server.program.old) == 1, "the changes")
        assert set(client.program.heard) == {("ann", True), ("bob", False)}
    assert SECRET.encode() in b"".join(file.read_bytes() for file in tmp_path.glob("server.db*") if file.is_file())
    for name in ("server", "client"):
        found = bytes_in(tmp_path / f"{name}-db.recording")
        assert SECRET.encode() not in found
        assert b"of the cluster" not in found
        assert b"ann" in found
    theirs, mine = (RecordingReader(tmp_path / f"{name}-db.recording").windows()[-1] for name in ("server", "client"))
    assert [one.rows for one in mine.sent] == [one.rows for one in theirs.received] != []
    assert {row[0][:2] for row in theirs.tables_after(10**9)["log.entry"].values()} == {("login", "ann"), ("login", "bob")}
    assert {"master", "account.password", "log.entry.command"} <= set(theirs.header.private)
    for window in (theirs, mine):
        check_replays(window, instance_of(Login, window.header), 3)
    assert not [one for one in check(Login).findings if one.kind in ("not-replayed", "private-sent")]


class Fragile(Bloom):
    given = interface.input("n: int, pin: str = private")
    parsed = table("n: int, pin: int")

    @rule
    def rules(self):
        self.parsed <= ((g.n, int(g.pin)) for g in self.given)


def test_errors_and_dead_letters_do_not_quote_private_values(tmp_path: Path) -> None:
    with Node(Fragile(), recording=tmp_path) as node:
        node.program.given.insert((1, SECRET))
        wait_for(lambda: len(node.program.dead_letter), "the dead letter")
        assert all(SECRET in one.error for one in node.program.dead_letter)
        node.recorder._notes.append((ENDED, 0.0, f"ValueError: {SECRET}"))  # as the end of a node notes its error
    assert SECRET.encode() not in bytes_in(tmp_path)
    assert {one.error.partition(":")[0] for one in RecordingReader(tmp_path).windows()[0].failures} == {"ValueError"}


def test_the_page_of_a_live_node_shows_hashes() -> None:
    with Node(Login(), "127.0.0.1:0", store=MemoryStore()) as node:
        node.program.account.insert(("ann", SECRET))
        wait_for(lambda: len(node.program.account), "the account")
        for _ in range(5):
            node.program.go.insert((node.address, "ann", SECRET))
            wait_for(lambda: len(node.program.heard), "the verdict")
    looking = Introspection(node.program, Counters(), node._driver.runner.monitor)
    shown = looking.answer("tables", {"table": "account"}) + looking.answer("find", {"table": "account", "text": "ann"})()
    assert shown.count(b"private:") >= 2
    assert SECRET.encode() not in shown
    assert json.loads(looking.answer("find", {"table": "account", "text": SECRET[:4]})())["total"] == 0


WAYS = {
    # the query that fills `out`, and whether it can be replayed
    "((s.pw,) for s in self.s)": True,
    "((s,) for s in self.s)": True,
    "(((s.n, (s.pw, 1)),) for s in self.s)": True,
    "((x,) for s in self.s for x in (s.pw, s.pw))": True,
    "((x[1],) for s in self.s for x in [(s.n, s.pw)])": True,
    "((frozenset({s.pw}),) for s in self.s)": False,
    "((s.pw if s.n else None,) for s in self.s)": True,
    "((self.s[o.n].pw,) for o in self.other)": True,
    "((self.s.get(o.n, (0, '')).pw,) for o in self.other)": True,
    "((o.text,) for o in self.other for s in self.s if s.pw == o.text)": True,
    "((o.text,) for o in self.other if any(s.pw == o.text for s in self.s))": True,
    "((o.text,) for o in self.other if self.s(pw=o.text))": True,
    "((agg.collect_set(s.pw),) for s in self.s)": True,
    "((self.word,) for s in self.s)": True,
    "((self.spoken(),) for s in self.s)": False,
    "((agg.max(s.pw),) for s in self.s)": False,
    "((agg.collect(s.pw),) for s in self.s)": False,
    "((agg.argmin(s.pw, s.n),) for s in self.s)": False,
    "((f'<{s.pw}>',) for s in self.s)": False,
    "((s.pw.lower(),) for s in self.s)": False,
    "((s.pw or 'none',) for s in self.s)": False,
    "((tuple(x + '!' for x in (s.pw,)),) for s in self.s)": False,
    "((part,) for s in self.s for part in s.pw.split(' '))": False,
    "((s.pw,) for s in self.s if s.pw != 'admin')": False,
    "((s.pw,) for s in self.s if s.pw > self.word)": False,
}
SOURCE = """
from bloompy import Bloom, agg, param, rule, table

class Way(Bloom):
    word = param("", private=True)
    s = table("n: int -> pw: str = private")
    other = table("n: int -> text: str")
    out = table("value")

    def spoken(self):
        return self.said()

    def said(self):
        return self.word + "!"

    @rule
    def way(self):
        self.out <= QUERY
"""


@pytest.mark.slow
@pytest.mark.parametrize("query", WAYS)
def test_no_rule_takes_a_value_out_and_check_knows_which_replay(query: str, tmp_path: Path) -> None:
    cls = exec_source(SOURCE.replace("QUERY", query))["Way"]
    node = Stepped(cls(word=f"{SECRET} 0"), tmp_path)
    node.program.s.insert((1, f"{SECRET} 1"), (2, f"{SECRET} 2"))
    node.program.other.insert((1, f"{SECRET} 1" if "o.text" in query else "open"))
    node.program.tick()
    node.recorder.close()
    assert SECRET in repr(list(node.program.out))
    assert SECRET.encode() not in bytes_in(tmp_path)
    assert [one.rule for one in check(cls).findings if one.kind == "not-replayed"] == ([] if WAYS[query] else ["Way.way"])
    (window,) = node.tape.windows()
    assert not WAYS[query] or first_difference(window, instance_of(cls, window.header)) is None
    assert set(window.tables_after(1)["s"]) == {1, 2}


def test_what_a_private_value_is_made_of_is_hidden_too(tmp_path: Path) -> None:
    class Signup(Bloom):
        line = interface.input("text: str")
        account = table(Account)

        @rule
        def rules(self):
            self.account <= ((user, password) for one in self.line for user, password in [one.text.split(":")])

    node = Stepped(Signup(), tmp_path)
    node.program.line.insert(f"ann:{SECRET}")
    node.program.tick()
    node.recorder.close()
    assert SECRET.encode() not in bytes_in(tmp_path)


def test_check_warns_of_a_channel_that_is_not_marked() -> None:
    class Teller(Bloom):
        account = table(Account)
        tell = channel("@to: str, word")
        n = scratch("-> n")

        @rule
        def rules(self):
            self.tell <~ (("other", a.password) for a in self.account)
            self.n <= (agg.count() for a in self.account)

    (found,) = check(Teller).warnings
    assert found.kind == "private-sent"
    assert "word carries private values from account.password," in found.message


class Any1(Bloom):
    held = table("value = private")


VALUES = ["a", "b", b"a", 0, 2, 2**80, -1.5, float("inf"), ("a", 2), frozenset("ab"), Map({"a": 2}, lmax), Bag("aab"), 1j, "\ud800"]


def test_equal_values_get_equal_hashes_only_with_the_same_secret() -> None:
    def hidden(secret: bytes | None) -> list[Any]:
        return [Redactor(Any1, secret).row("held", (value,))[0] for value in VALUES]

    assert hidden(b"one") == hidden(b"one")
    assert hidden(None) == hidden(None)
    assert len({*VALUES, *hidden(b"one"), *hidden(b"two"), *hidden(None)}) == 4 * len(VALUES)
    assert [type(one) for one in hidden(None)[:-2]] == [type(one) for one in VALUES[:-2]]
    assert Redactor(Any1, None).row("held", (2,)) == Redactor(Any1, None).row("held", (2.0,))
    assert redactor_for(Log, None) is None


def test_marks_are_no_part_of_the_schema_that_a_store_knows(tmp_path: Path) -> None:
    class Token(Row):
        text: str = key(private=True)
        more: str = private()
        user: str

    class Open(Bloom):
        account = table("user: str -> password: str", durable=True)

    assert [(one.key, one.private) for one in Token.schema.columns] == [(True, True), (False, True), (False, False)]
    with Node(Open(), store=tmp_path / "a.db") as node:
        node.program.account.insert(("ann", SECRET))
    with Node(Login(), store=tmp_path / "a.db") as node:
        wait_for(lambda: list(node.program.account) == [("ann", SECRET)], "the stored row")
    with pytest.raises(SchemaError, match="address column 'to' cannot be private"):
        channel("@to = private, text")


@pytest.mark.slow
def test_a_jobtracker_records_neither_the_secret_nor_the_code_of_jobs(tmp_path: Path) -> None:
    """The code has what the job's functions refer to, and the variables of `--cmdenv`."""
    from bloompy_mr.jobs.job_signing import sign
    from bloompy_mr.rules.jobtracker import JobTracker

    secret, code, settings = SECRET.encode(), f"PASSWORD={SECRET}".encode(), b'{"splits": [0], "output": "", "reduces": 0}'
    node = Stepped(JobTracker(secret=secret), tmp_path)
    job = ("local", "client", 1, "count", "ann", 0, 1, 0, ((),), code, settings, sign(secret, code, settings))
    machine_of(node.program).deliver("submit", job)
    for _ in range(2):
        node.program.tick()
    node.recorder.close()
    assert len(node.program.job_code) == 1
    assert secret not in bytes_in(tmp_path)
    (window,) = node.tape.windows()
    check_replays(window, instance_of(JobTracker, window.header), 0)


VAULT = """
from bloompy import *

class Vault(Bloom):
    given = interface.input("n: int, value: Value = private")
    kept = table("value: Value -> n: int", durable=True)
    match = channel("@to: str, n: int, value: Value = private")

    @rule
    def keeping(self):
        self.kept <+- ((g.value, g.n) for g in self.given)
        self.match <~ (("b", k.n, k.value) for g in self.given for k in self.kept if k.value == g.value)
"""


@pytest.mark.slow
@pytest.mark.parametrize("value_type", VALUE_TYPES, ids=lambda value_type: value_type.annotation)
def test_private_instances_of_classes_are_hidden_and_replayed(value_type: ValueType, tmp_path: Path) -> None:
    vault = exec_source(value_type.header + VAULT)["Vault"]
    node = Stepped(vault("a"), tmp_path)
    for row in enumerate([*value_type.values_for(SECRET), *value_type.values_for(SECRET)]):
        node.program.given.insert(row)
        node.program.tick()
    node.recorder.close()
    assert SECRET.encode() not in bytes_in(tmp_path)
    [window] = node.tape.windows()
    assert sum(bool(tick.sent) for tick in window.ticks) == 5
    assert first_difference(window, instance_of(vault, window.header)) is None
    check_replays(window, instance_of(vault, window.header), 3)

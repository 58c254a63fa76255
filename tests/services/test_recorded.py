"""The recording and the pages of a service: they have no private value, they replay, and they count calls."""

import asyncio
import json
import logging

import pytest

from bloompy import Bloom, Node, connect, operation, private, rule, scratch, table
from bloompy.errors import RequestFailed
from bloompy.inspection.ui.cluster.poller import ClusterPoller
from bloompy.runtime.counters import Counters
from bloompy.runtime.observing.introspection import Introspection
from bloompy.runtime.observing.request_timing import request_channels_of
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.recording.replay import instance_of
from bloompy.runtime.services.connection import client_class
from tests.runtime.recording.recorded import check_replays
from tests.services.observed import OURS, SECRET, Locks, NotHeld, Office, PickyLocks, checked

pytestmark = pytest.mark.slow


class Vault(Bloom):
    kept = table("user: str -> password: str = private", durable=True)
    copied = scratch("user: str, password: str", public=True)
    opened = table("user: str", durable=True)

    @operation
    def keep(self, user: str, password: str) -> str:
        self.kept <+- (checked(user), password)
        return user

    @operation
    def take(self, user: str) -> str:
        self.opened <+ (user,)
        return self.kept[user].password

    @operation
    def change(self, user: str, old: str = private()) -> None:
        if not self.kept(user=user, password=old):
            raise PermissionError(old)
        self.opened <+ (user,)

    @operation(waits=True)
    def enter(self, user: str, word: str) -> str:
        """Wait until the user has this password."""

    @operation
    def crash(self, word: str = private()) -> int:
        return int(word)

    @rule
    def let_in(self):
        self.copied <= ((k.user, k.password) for k in self.kept)
        for w in self.enter.waiting:
            if self.kept(user=w.user, password=w.word):
                self.opened <+ (w.user,)
                self.enter.reply <~ (w.call, w.user)


async def use_vault(address, **options):
    async with connect(Vault, address, **options) as vault:
        watch = vault.copied.watch(password=SECRET)
        await anext(watch)
        entering = asyncio.ensure_future(vault.enter.aio("ann", SECRET))
        await vault.keep.aio("bob", "open")
        await vault.keep.aio("ann", SECRET)
        assert await entering == "ann"
        assert (await anext(watch)).inserted == {("ann", SECRET)}
        assert await vault.take.aio("ann") == SECRET
        assert await vault.copied.aio(password=SECRET) == {("ann", SECRET)}
        with pytest.raises(PermissionError, match=SECRET):
            await vault.change.aio("bob", SECRET)
        with pytest.raises(ValueError, match=SECRET):
            await vault.keep.aio("", "x")
        with pytest.raises(RequestFailed):
            await vault.crash.aio(SECRET)


def test_private_values_stay_out_of_recordings_pages_and_logs(tmp_path, caplog):
    caplog.set_level(logging.DEBUG, "bloompy")
    with Node(Vault(), "127.0.0.1:0", store=tmp_path / "a.db", recording=tmp_path / "server") as node:
        asyncio.run(use_vault(node.address, recording=tmp_path / "client"))
    for name in ("server", "client"):
        recorded = b"".join(file.read_bytes() for file in (tmp_path / name).iterdir())
        assert b"ann" in recorded
        assert SECRET.encode() not in recorded
    assert "dead_letter" in caplog.text
    assert SECRET not in caplog.text
    pages = Introspection(node.program, Counters(), node._driver.runner.monitor)
    for collection in Vault.program_ir.collections:
        shown = pages.answer("find", {"table": collection.name, "text": ""})()
        assert SECRET.encode() not in shown + pages.answer("tables", {"table": collection.name})
    assert not OURS.search(pages.answer("tables", {}).decode())

    [window] = RecordingReader(tmp_path / "server").windows()
    responses = [row for tick in window.ticks for row in tick.sent.get("bloompy.response", ())]
    texts = set(map(Vault.program_ir.by_name["bloompy.response"].wording, responses))
    assert {"keep returns 'ann'", "take returns ‹hidden›", "change raises PermissionError", "keep raises ValueError"} <= texts
    assert check_replays(window, instance_of(Vault, window.header), 12)


def test_a_recording_replays_and_explains(tmp_path):
    async def ask(address, collection, row):
        async with ClusterPoller([address], None) as nodes:
            return await nodes.ask(address, "why", {"collection": collection, "row": row, "at": "", "form": "text"}, 60)

    with Node(PickyLocks(), "127.0.0.1:0", store=tmp_path / "a.db", recording=tmp_path / "server") as node:
        with connect(PickyLocks, node.address) as locks:
            changes = locks.held.watch()
            next(changes)
            locks.acquire("p", "ann")
            with pytest.raises(NotHeld):
                locks.release("p", "bob")
            with pytest.raises(ValueError, match="nobody"):
                locks.label("")
            locks.label("eve")
        answer = json.dumps(asyncio.run(ask(node.address, "held", "'p'")))
    assert "acquire.waiting(lock='p', owner='ann'): received from" in answer
    assert not OURS.search(answer)
    [window] = RecordingReader(tmp_path / "server").windows()
    assert any("label.caught" in tick.batch.events for tick in window.ticks)
    assert check_replays(window, instance_of(PickyLocks, window.header), 12)


def test_calls_and_reads_are_counted_without_a_declaration(tmp_path):
    with Node(Office(), "127.0.0.1:0", store=tmp_path / "a.db") as node, connect(Office, node.address) as office:
        office.book("Hamlet", 7, "ann")
        office.sold(seat=7)
    assert node._driver.runner.monitor.requests.count == 2
    kinds = {kind.text: kind for kind in request_channels_of(Office, Office.program_ir)}
    assert kinds["book"].describe(("a", "b", "b/1", 1, 0.0, "Hamlet", 7, "ann")) == "book('Hamlet', 7, 'ann')"
    assert {kind.text for kind in request_channels_of(Locks, Locks.program_ir)} == {"release", "held", "describe"}
    assert not request_channels_of(client_class(Office), client_class(Office).program_ir)

"""The stores of a service keep their records, waiting calls and watches, even if the types of its operations have changed.

`python -m tests.compat.test_kept_services` adds the stores of this version to `services/`. Each has a row in every generated table.
"""

import shutil
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from bloompy import Bloom, Node, __version__, operation, rule, table
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import RequestFailed
from bloompy.program import machine_of
from bloompy.runtime.services.connection import client_class
from bloompy.runtime.services.merged_records import SERVING_TABLES
from bloompy.runtime.services.news import news_in
from bloompy.runtime.services.protocol import protocol_of
from bloompy.runtime.services.remote_operations import result_of
from bloompy.runtime.services.rules.call_records import KEEP_S
from bloompy.runtime.transports.memory import MemoryNetwork
from bloompy_paxos import replicated
from tests.groups.served_groups import UNRECORDED

pytestmark = pytest.mark.slow

SAMPLES = Path(__file__).with_name("services")
ADDRESS = "127.0.0.1:17951"
NOW = 1_800_000_000.0


class Gate(Bloom):
    item = table("name: str -> count: int", durable=True, public=True, default=0)
    opened = table("name: str", durable=True)

    @operation
    def add(self, name: str) -> int:
        if not name:
            raise ValueError("no name")
        self.item <+- (name, self.item[name].count + 1)
        return self.item[name].count + 1

    @operation(waits=True)
    def enter(self, name: str) -> str: ...

    @operation
    def open(self, name: str) -> None:
        self.opened <= (name,)

    @rule
    def let_in(self):
        self.enter.reply <~ ((w.call, w.name.upper()) for w in self.enter.waiting if w.name in self.opened)


class LaterGate(Gate):
    @operation
    def add(self, name: str) -> str:
        self.item <+- (name, self.item[name].count + 1)
        return f"{self.item[name].count + 1} of {name}"


GROUPS = {"node": lambda program: program, "replica": lambda program: replicated(program, 1)}


@contextmanager
def served(program, store, clock):
    """Yield a node with this store, and a function that sends it a request with a fixed id and returns the response."""
    network = MemoryNetwork()
    with (
        Node(program(me=ADDRESS, clock=clock), transport=network.join(ADDRESS), store=store, limits=UNRECORDED) as node,
        Node(client_class(program)(), transport=network.join("client:1"), limits=UNRECORDED) as client,
    ):

        def ask(channel, *values, is_answered=True):
            request = (ADDRESS, client.address, *values)
            if not is_answered:
                return client.send(channel, request)
            response = client.call_sync(channel, request, reply="bloompy.response", timeout_s=60)
            return response.status, response.data

        yield node, ask


def poll(no, after=-1, stamp=0.0, position=None):
    """Return a poll of the watch of the item "a"."""
    return "item.poll", "watch", no, after, stamp, position, False, 0, 1, "a", None


def make(kind):
    now = NOW - 2 * KEEP_S
    started = time.monotonic()
    with tempfile.TemporaryDirectory() as folder:
        store = Path(folder, "store.db")
        with served(GROUPS[kind](Gate), store, lambda: now + time.monotonic() - started) as (node, ask):
            ask("add.call1", "forgotten", 1, now, "a")
            now = NOW
            ask("add.call1", "answered", 7, now, "a")
            ask("add.call1", "refused", 1, now, "")
            [page] = news_in(ask(*poll(1, position=b""))[1])
            ask("add.call1", "answered", 8, now, "a")
            ask("enter.call1", "waiting", 1, now, False, "door", is_answered=False)
            machine = machine_of(node.program)
            wait_for(lambda: all(map(machine.count, SERVING_TABLES)), "a row in each table")
        shutil.copy(store, SAMPLES / f"{kind}-{__version__}.db")
    (SAMPLES / f"{kind}-{__version__}.stamp").write_text(repr(page.stamp))


@pytest.mark.parametrize("program", [Gate, LaterGate])
@pytest.mark.parametrize("sample", sorted(SAMPLES.glob("*.db")), ids=lambda path: path.stem)
def test_a_service_goes_on_where_it_has_stopped(sample, program, tmp_path):
    group = GROUPS[sample.name.partition("-")[0]](program)
    protocol = protocol_of(program)
    started = time.monotonic()
    with served(group, shutil.copy(sample, tmp_path), lambda: NOW + 10 + time.monotonic() - started) as (_, ask):

        def call(channel, *values):
            return result_of(program, protocol.subjects[channel], *ask(channel, *values))

        if program is Gate:
            assert call("add.call1", "answered", 8, NOW, "a") == 3
        else:
            with pytest.raises(RequestFailed, match="has taken effect, but its result is not of the type str"):
                call("add.call1", "answered", 8, NOW, "a")
        with pytest.raises(ValueError, match="no name"):
            call("add.call1", "refused", 1, NOW, "")
        with pytest.raises(RequestFailed, match="cannot tell"):
            call("add.call1", "forgotten", 1, NOW - 2 * KEEP_S, "a")
        call("open.call1", "new", 1, NOW, "door")
        assert call("enter.call1", "waiting", 1, NOW, False, "door") == "DOOR"
        [change] = news_in(ask(*poll(2, 0, float(sample.with_suffix(".stamp").read_text())))[1])
        rows = protocol.collections["item"].rows
        assert [*map(rows.unpack, change.deleted + change.inserted)] == [[("a", 2)], [("a", 3)]]
        assert call("add.call1", "answered", 9, NOW, "a") == (4 if program is Gate else "4 of a")


if __name__ == "__main__":
    for kind in GROUPS:
        make(kind)

"""Runs the members of a group in threads, with real sockets and stores, and talks to them as a client and as an operator."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import Any

from bloompy import Bloom, Node
from bloompy.base.limits import Limits
from bloompy.commands.serving.group_directory import GroupDirectory
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import CallTimeout
from bloompy.runtime.groups.addresses import group_address
from bloompy.runtime.stores.backup import check
from bloompy.runtime.stores.durable_table_schemas import tables_of
from tests.groups.served_programs import Messages
from tests.paxos.backups.disasters import run

PROGRAMS = "tests.groups.served_programs"
ITEMS = {f"key{number}": number for number in range(12)}
UNRECORDED = Limits(recorded_bytes=0)
_NUMBERS = count(1)


class Client:
    """Sends each request again until it has an answer."""

    def __init__(self, node: Node[Any], address: str) -> None:
        self.node = node
        self.address = address

    def put(self, key: str, value: int) -> None:
        self._call("put", key, value)

    def get(self, key: str) -> Any:
        return self._call("get", key)

    def fill(self, items: dict[str, int] = ITEMS) -> None:
        for key, value in items.items():
            self.put(key, value)

    def items(self, keys: Iterable[str] = ITEMS) -> dict[str, Any]:
        return {key: self.get(key) for key in keys}

    def _call(self, channel: str, *values: Any) -> Any:
        request = (self.address, self.node.address, next(_NUMBERS), *values)
        deadline = time.monotonic() + 60
        while time.monotonic() < deadline:
            with suppress(CallTimeout):
                return self.node.call_sync(channel, request, reply="answer", timeout_s=0.3).result
        raise TimeoutError(f"{self.address} does not answer {request}")


@contextmanager
def client_of(address: str, **options: Any) -> Iterator[Client]:
    with Node(Messages(), "127.0.0.1:0", limits=UNRECORDED, **options) as node:
        yield Client(node, address)


class Group:
    """The members of the group in a directory. `options` are further arguments of each `Node`."""

    def __init__(self, path: Path, **options: Any) -> None:
        directory = GroupDirectory.read(path)
        assert directory is not None
        self.directory = directory
        self.address = directory.address
        self.members = list(directory.names())
        self.nodes: dict[str, Node[Any]] = {}
        self._options = options

    @classmethod
    def new(cls, path: Path, partitions: int = 1, replicas: int = 1, **options: Any) -> Group:
        members = iter(free_addresses(partitions * replicas))
        GroupDirectory(path, group_address([next(members) for _ in range(replicas)] for _ in range(partitions))).save()
        return cls(path, **options)

    def __enter__(self) -> Group:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def store_of(self, member: str) -> Path:
        return self.directory.store_of(member) if member in self.members else self.directory.path / f"added-{member.rpartition(':')[2]}"

    def start(self, program: type[Bloom], *members: str, params: dict[str, Any] | None = None, **options: Any) -> None:
        """Start some members, or all."""
        for member in members or self.members:
            arguments = {"store": self.store_of(member) if tables_of(program) else None, "limits": UNRECORDED, **self._options, **options}
            self.nodes[member] = Node(program(me=self.address, **params or {}), member, **arguments).__enter__()

    def stop(self, *members: str) -> None:
        """Stop some members, or all. Raise the error that has ended one."""
        errors = []
        for member in members or list(self.nodes):
            try:
                self.nodes.pop(member).__exit__(None, None, None)
            except Exception as error:
                errors.append(error)
        if errors:
            raise errors[0]

    def fill(self, items: dict[str, int] = ITEMS) -> None:
        with client_of(self.address, **self._options) as client:
            client.fill(items)

    def items(self, keys: Iterable[str] = ITEMS) -> dict[str, Any]:
        with client_of(self.address, **self._options) as client:
            return client.items(keys)

    def wait_until_copied(self, items: dict[str, int] = ITEMS) -> None:
        """Wait until each running replica of a group with one partition has these items."""
        wait_for(lambda: all(dict(map(tuple, node.program.item)) == items for node in self.nodes.values()), "all replicas")


def status_of(address: object, *options: object) -> dict[str, dict[str, Any]]:
    """Return the output of `bloompy group status`, by member."""
    return {member["member"]: member for member in json.loads(run("group", "status", "--group", address, "--json", *options).stdout)["members"]}


def refused(*words: object) -> str:
    """Run a command that must fail, and return its output."""
    result = run(*words)
    assert result.exit_code in (1, 2), result.output
    return result.output


def fingerprint(store: Path) -> tuple[Any, ...]:
    """Return what a refused start must not change in a store that was closed: its bytes, and with them its tables and notes."""
    return store.read_bytes(), check(store).rows

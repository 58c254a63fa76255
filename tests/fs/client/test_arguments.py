"""Arguments that cannot be meant: each is an error that says what to give, and nothing is sent."""

from __future__ import annotations

import io
import re
import sys
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from bloompy.errors import BloomError
from bloompy.runtime.transports.connections.authentication_handshake import secret_bytes
from bloompy_fs.client import AsyncClient
from bloompy_fs.common.argument_checks import WrongArgument
from bloompy_fs.errors import FsError
from tests.fs.fakes import SECRET, FakeNameNode

pytestmark = pytest.mark.anyio

ANSWERS = {"stat": ("ENOENT", ()), "begin": ("", (2,)), "rm": ("", ())}
"""Of a NameNode without files, where somebody puts one."""


@pytest.fixture
async def namenode() -> AsyncIterator[FakeNameNode]:
    async with FakeNameNode(lambda row: ANSWERS[row.op]) as namenode:
        yield namenode


@pytest.fixture
async def fs(namenode: FakeNameNode) -> AsyncIterator[AsyncClient]:
    async with AsyncClient(namenode.address, SECRET) as fs:
        yield fs


async def all_of(blocks: Any) -> bytes:
    return b"".join([block async for block in blocks])


NONSENSE: list[tuple[str, Callable[[AsyncClient], Any]]] = [
    ("offset=-1", lambda fs: fs.read("/a", -1, 5)),
    ("length=-5", lambda fs: fs.read("/a", 0, -5)),
    ("offset=1.5", lambda fs: fs.read("/a", 1.5)),
    ("offset=True", lambda fs: fs.read("/a", True)),
    ("offset=-1", lambda fs: all_of(fs.blocks("/a", -1))),
    ("path=b'/a' is not a path", lambda fs: fs.ls(b"/a")),
    ("path=None is not a path", lambda fs: fs.stat(None)),
    ("replication=0", lambda fs: fs.put(b"x", "/a", replication=0)),
    ("replication=1000", lambda fs: fs.create("/a", 1000)),
    ("chunk_size=0", lambda fs: fs.put(b"x", "/a", chunk_size=0)),
    ("replication=0", lambda fs: fs.put_tree(".", "/a", replication=0)),
    ("chunk_size='64M'", lambda fs: fs.put(b"x", "/a", chunk_size="64M")),
    ("returns text", lambda fs: fs.put(io.StringIO("x"), "/a")),
    ("returns text", lambda fs: fs.append(io.StringIO("x"), "/a")),
    ("5 cannot be copied", lambda fs: fs.put(5, "/a")),
    ("the local path is empty", lambda fs: fs.put("", "/a")),
    ("expects text", lambda fs: fs.get("/a", io.StringIO())),
    ("the local path is empty", lambda fs: fs.get("/a", "")),
    ("None cannot be written to", lambda fs: fs.get("/a", None)),
    ("modified=1.7e+18", lambda fs: fs.utime("/a", 1.7e18)),  # in nanoseconds
    ("accessed=nan", lambda fs: fs.utime("/a", None, float("nan"))),
    ("threshold=10", lambda fs: fs.balance(10)),  # disks a thousand times as full
    ("limit=-1", lambda fs: fs.short_files(-1)),
]


async def test_what_cannot_be_meant_is_refused_before_anything_is_sent(namenode: FakeNameNode, fs: AsyncClient) -> None:
    for said, call in NONSENSE:
        with pytest.raises(WrongArgument, match=re.escape(said)) as caught:
            await call(fs)
        assert caught.value.hint, said
    assert namenode.asked == []


async def test_what_is_no_path_is_refused_by_every_operation(namenode: FakeNameNode, fs: AsyncClient) -> None:
    calls: list[Callable[[str], Any]] = [
        fs.mkdir, fs.create, fs.rm, fs.ls, fs.stat, fs.exists, fs.chunks, fs.read,
        lambda path: fs.mkdir(path, parents=True), lambda path: fs.mv(path, "/b"), lambda path: fs.mv("/b", path),
        lambda path: fs.put(b"x", path), lambda path: fs.append(b"x", path), lambda path: fs.get(path, io.BytesIO()),
    ]  # fmt: skip
    for path in ("", "a", "a/b", "/a/../b", "/a\0", "/\ud800"):
        for call in calls:
            with pytest.raises(FsError, match="not a valid path" if path.startswith("/") else "must begin with") as caught:
                await call(path)
            assert caught.value.filename == path
    assert namenode.asked == []


async def test_a_source_that_turns_out_to_be_text_leaves_nothing(namenode: FakeNameNode, fs: AsyncClient) -> None:
    class Text:
        def read(self, size: int) -> str:
            return "text"

    name = "\u4e16" * 85  # as many bytes as a name may have
    with pytest.raises(WrongArgument, match="the source returned str instead of bytes"):
        await fs.put(Text(), f"/{name}")  # type: ignore[arg-type]
    begun, removed = (next(row.path for row in namenode.asked if row.op == op) for op in ("begin", "rm"))
    assert (removed, len(begun[1:].encode()) <= 255) == (begun, True)


OPTIONS: list[tuple[str, str, tuple[Any, ...]]] = [
    ("replication=", "replication", (0, 513)),
    ("chunk_size=-1", "chunk_size", (-1,)),
    ("timeout_s=", "timeout_s", (0, float("nan"))),
    ("a secret must be a str or bytes, and not empty", "secret", ("", 5)),
    ("address of NameNodes", "namenode", ("", None, ["a:1", "b:1"], "a:1,,b:1", "a:1;", "a:1;a:1")),
    ("is an HTTP address", "namenode", ("http://a:1",)),
    ("is not an address", "namenode", ("a", "a:port")),
]


async def test_a_client_that_cannot_be_meant_is_refused() -> None:
    for said, name, values in OPTIONS:
        for value in values:
            with pytest.raises(BloomError, match=said) as caught:
                AsyncClient(**{"namenode": "a:1", name: value})
            assert caught.value.hint, (name, value)


async def test_a_secret_with_any_characters_is_the_same_at_all() -> None:
    assert secret_bytes("g\u00fcltig in der ganzen \u4e16\n") == "g\u00fcltig in der ganzen \u4e16\n".encode()
    given = b"\xff\xfe is not valid UTF-8"  # as an environment variable
    assert secret_bytes(given.decode(sys.getfilesystemencoding(), "surrogateescape")) == given

"""A secret that a command is given is the one that it uses: typed, from a variable, or from a file of configuration."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import pytest
from click.testing import CliRunner

from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import ProcessServer
from bloompy.errors import BloomError
from bloompy.runtime.transports.credentials import Secret, credentials_of
from bloompy.runtime.transports.tcp import TcpTransport

SECRET = "the secret of this test"
AT = "127.0.0.1:9"


def commands(group: click.Group, *path: str) -> Iterator[tuple[str, ...]]:
    """The names that lead to each command that takes a secret."""
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        if isinstance(command, click.Group):
            yield from commands(command, *path, name)
        elif any(one.name == "secret" for one in command.params):
            yield (*path, name)


TAKING = list(commands(main))


class Stop(BloomError):
    """A command has come to what it does with its secret."""


SERVING = {"paxos serve": ["store", "--listen", AT, "--members", AT], "fs namenode": ["--store", "names.db"], "fs datanode": ["--data-dir", "chunks"]}
ARGUMENTS = {
    **SERVING,
    "call": ["tests.services.web_services:Desk", AT, "count"],
    "explain": ["--connect", AT, "--table", "x"],
    "fs backup": ["copy"],
    "fs chmod": ["644", "/x"],
    "fs put": ["source", "/x"],
    "fs get": ["/x", "copy"],
    "fs quota set": ["--names", "1", "/x"],
    "fs serve": ["files"],
    "fs test": ["-e", "/x"],
    "group add": ["--group", AT, "127.0.0.1:10"],
    "group backup": ["--group", AT, "tests.groups.served_programs:Replicated", "copy"],
    "group remove": ["--group", AT, AT],
    "group seal": ["--group", AT],
    "group status": ["--group", AT],
    "incident save": ["--connect", AT, "lost.run"],
    "mr columns": [f"fs://{AT}/x.csv"],
    "mr flow": ["tests.flows.tasks:WordCount", "books=source"],
    "mr run": ["wordcount", "--input", "source", "--output", "out"],
    "mr streaming": ["-input", "source", "-output", "out", "-mapper", "cat"],
    "paxos backup": ["copy"],
    "paxos import": ["keys.jsonl"],
    "run": ["tests.groups.served_programs:Store"],
    "top": [AT],
    "ui": ["--connect", AT, "--no-browser"],
}
"""Of commands that need more than a word for each argument."""
PLACES = {"namenode": AT, "at": AT, "jobtracker": AT}


def words_of(path: tuple[str, ...]) -> list[str]:
    """Arguments with which a command gets as far as to need a cluster."""
    command: click.Command = main
    for name in path:
        assert isinstance(command, click.Group)
        command = command.get_command(click.Context(command), name) or command
    where = [text for one in command.params if one.name in PLACES for text in (one.opts[0], PLACES[one.name])]
    needed = [one for one in command.params if isinstance(one, click.Argument) and one.required]
    rest = ["1" if isinstance(one.type, type(click.INT) | click.IntRange) else "/x" for one in needed]
    return [*path, *where, *ARGUMENTS.get(" ".join(path), rest)]


@pytest.fixture
def used(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[str | bytes | None]:
    """With which secrets somebody was to be called or started."""
    found: list[str | bytes | None] = []

    def connect(self: TcpTransport, listen: Any = None, *, secret: Secret = None, **others: Any) -> None:
        found.append(credentials_of(secret).secret)
        raise Stop("it was to connect")

    def start(self: ProcessServer, module: str, arguments: list[str], secret: Secret, *others: Any, **more: Any) -> None:
        found.append(credentials_of(secret or None).secret)
        raise Stop("it was to start a process")

    monkeypatch.setattr(TcpTransport, "__init__", connect)
    monkeypatch.setattr(ProcessServer, "__init__", start)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "source").write_text("some words\n")
    (tmp_path / "keys.jsonl").write_text('{"key": "x", "value": 1}\n')
    return found


@pytest.mark.slow
@pytest.mark.parametrize("words", [*map(words_of, TAKING), ["paxos", "serve", "store", "--local", "3"]], ids=" ".join)
def test_it_is_used(words: list[str], used: list[str | bytes | None], tmp_path: Path) -> None:
    (tmp_path / "secret").write_text(f"{SECRET}\n")
    (tmp_path / "secret").chmod(0o600)
    (tmp_path / "other.toml").write_text('secret_file = "secret"\n')
    given: list[tuple[list[str], dict[str, str]]] = [
        (["--secret-file", "secret"], {}),
        ([], {"BLOOMPY_SECRET": SECRET}),
        ([], {"BLOOMPY_CONFIG": str(tmp_path / "other.toml")}),
    ]
    for options, environment in given:
        said = CliRunner().invoke(main, [*words, *options], env={"BLOOMPY_CONFIG": "/dev/null", **environment})
        assert used, f"{said.output}\n{said.exception!r}"
        assert {one.decode() if isinstance(one, bytes) else one for one in used} == {SECRET}, (options, environment)
        used.clear()


@pytest.mark.parametrize("name", [*SERVING, "mr jobtracker"])
def test_a_password_without_a_port_that_asks_for_it_is_refused(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "secret").write_text(SECRET)
    said = CliRunner().invoke(main, [*words_of(tuple(name.split())), "--secret", SECRET, "--web-secret-file", "secret"])
    assert (said.exit_code, "--web-secret-file needs --web" in said.stderr) == (2, True), said.output

"""Stories of commands as text, line by line: COMMANDS with ";" between | WHAT THEY PRINT.

Blanks and line ends count as one blank, "…" stands for what is another one each time, (1) is an exit status. "<<<" gives input.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable
from pathlib import Path

from click.testing import Result


def stories(path: Path) -> dict[str, list[str]]:
    """The lines of each story of a file, by its title."""
    found = re.split(r"^# (.*)\n", path.read_text(), flags=re.MULTILINE)
    return {title: text.split("\n") for title, text in zip(found[1::2], found[2::2], strict=True)}


def printed(run: Callable[..., Result], command: str) -> str:
    """What a command prints, and its exit status if that is not 0."""
    words, _, given = command.partition(" <<< ")
    done = run(*shlex.split(words.replace("\\x1b", "\x1b")), input=f"{given}\n")
    lines = done.output[done.output.find("Error:") if done.exit_code == 2 else 0 :].splitlines()
    told = [line for line in lines if "no answer yet" not in line]  # how long it waits depends on what else this machine does
    return " ".join(" ".join([*told, f"({done.exit_code})" if done.exit_code else ""]).split())


def differing(run: Callable[..., Result], story: list[str]) -> list[str]:
    """The lines of a story whose commands print something else, with that."""
    wrong = []
    for line in filter(None, story):
        commands, _, expected = (part.strip() for part in f"{line} ".partition(" | "))
        told = " ".join(filter(None, [printed(run, command) for command in commands.split("; ")]))
        if not re.fullmatch(re.escape(expected).replace("…", ".*"), told):
            wrong.append(f"{commands} | {told}")
    return wrong

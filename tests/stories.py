"""Tests as text, for rules that are stepped by hand. Each line is something that happens; after "->" stands what comes of it.

    # what the story shows
    with window=2
    b p1b 1.a 0 -> p2a 1.a 1 x

`with` gives options; `*` in what comes of something stands for anything. "## " begins a comment. What a line means is up to whoever lives
through the story.
"""

from __future__ import annotations

from ast import literal_eval
from collections.abc import Callable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from bloompy import Bloom
from bloompy.program import machine_of


def with_stalls[P: Bloom](server: P) -> P:
    """Let a server take a jump of the clock for a stall, as it does on a node, although a story ticks it by hand. Return the server."""
    machine_of(server).by_hand.marker_tables.clear()
    return server


def stories(path: Path) -> dict[str, list[str]]:
    """Those in a file, by their headings."""
    parts = (part.strip().splitlines() for part in f"\n{path.read_text()}".split("\n# ")[1:])
    return {heading: [line for line in lines if line.strip() and not line.startswith("##")] for heading, *lines in parts}


def live(lines: list[str], begin: Callable[..., Callable[[str], str]]) -> None:
    """Live through a story.

    Args:
        lines: of it.
        begin: given the options, returns what does a line and tells what comes of it.
    """
    options = dict(word.split("=") for word in lines[0].split()[1:]) if lines[0].startswith("with ") else {}
    do = begin(**{name: _value(text) for name, text in options.items()})
    for line in lines[bool(options) :]:
        said, _, expected = line.partition(" -> ")
        found = do(said.strip())
        assert not expected or fnmatchcase(found, expected.strip()), f"{line}\nbut it was: {found}"


def _value(text: str) -> Any:
    return literal_eval(text) if text[:1].isdigit() or text[:1] == "{" else text

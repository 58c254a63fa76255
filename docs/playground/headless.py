"""Runs files in a built playground without a browser: the same Pyodide, libraries and runner, but under Node.js."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from docs.playground.build import build
from docs.playground.runner.messages import Request, Result
from docs.playground.toolchain import run_pyodide_script


class HeadlessRun(msgspec.Struct):
    """One run of a file.

    Attributes:
        result: what the page would show.
        story: the answer to the first question of the frame, with which it draws the run. None if there is no run to draw.
        printed: what the file printed.
    """

    result: Result
    story: dict[str, Any] | None
    printed: str


def run_headless(requests: Sequence[Request]) -> list[HeadlessRun]:
    """Build the playground if necessary, and run these files one after another in one new Python."""
    output = run_pyodide_script("headless.js", build(), stdin=msgspec.json.encode(requests).decode())
    return msgspec.json.decode(output, type=list[HeadlessRun])

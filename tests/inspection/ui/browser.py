"""A real browser, for tests of the page."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest

try:
    from playwright.sync_api import Browser, Page, expect, sync_playwright
except ModuleNotFoundError:  # a client: see tests/completeness.py
    Browser = Page = expect = sync_playwright = None

_PROGRAMS = ("chromium-headless-shell", "chromium", "google-chrome")
"""The first is Chromium without its toolbar and its menus, which take more CPU time than most of our pages."""
CHROMIUM = os.environ.get("BLOOMPY_CHROMIUM") or next(filter(None, map(shutil.which, _PROGRAMS)), None)
_PATIENCE_MS = 60_000
"""How long a test waits for the page. The limit only ends a test that would fail anyhow."""
_QUIET = ["--no-first-run", *(f"--disable-{part}" for part in ("gpu", "quic", "background-networking", "component-update", "sync"))]
_LATE_OPTIMISATION = "--js-flags=--wasm-tiering-budget=200000000"
"""The playground's Python lives for a few seconds in a test, so optimising pays only for its hottest functions."""


@contextmanager
def chromium() -> Iterator[Browser]:
    """Start the browser. Only the tests of one file can share it, because no other event loop can run in this thread meanwhile."""
    if sync_playwright is None:
        pytest.skip("playwright is not installed: pip install -e '.[clients]'")
    if CHROMIUM is None:
        pytest.skip("there is no chromium: install it, or name it by BLOOMPY_CHROMIUM")
    expect.set_options(timeout=_PATIENCE_MS)
    options = [*_QUIET, _LATE_OPTIMISATION]
    with sync_playwright() as playwright, closing(playwright.chromium.launch(executable_path=CHROMIUM, args=options)) as started:
        yield started


@contextmanager
def new_page(started: Browser, expected_error: str | None = None, **options: Any) -> Iterator[Page]:
    """A page with its own cache and storage. An error in its scripts fails the test, unless its text contains `expected_error`.

    `options` are those of Playwright's `new_context`.
    """
    with closing(started.new_context(viewport={"width": 1440, "height": 900}, **options)) as context:
        page = context.new_page()
        page.set_default_timeout(_PATIENCE_MS)
        wrong: list[str] = []
        page.on("pageerror", lambda error: wrong.append(str(error)))
        page.on("console", lambda said: wrong.append(said.text) if said.type == "error" and "Failed to load" not in said.text else None)
        yield page
        assert [text for text in wrong if expected_error is None or expected_error not in text] == []


@contextmanager
def browser() -> Iterator[Page]:
    """A page in a browser of its own."""
    with chromium() as started, new_page(started) as page:
        yield page

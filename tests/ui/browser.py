"""A real browser, for tests of the page."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

try:
    from playwright.sync_api import Page, expect, sync_playwright
except ModuleNotFoundError:  # a client: see tests/conftest.py
    Page = expect = sync_playwright = None

CHROMIUM = os.environ.get("BLOOMPY_CHROMIUM") or shutil.which("chromium") or shutil.which("google-chrome")
_PATIENCE_MS = 60_000
"""How long a test waits for the page. The limit only ends a test that would fail anyhow."""
_QUIET = ["--no-first-run", *(f"--disable-{part}" for part in ("gpu", "quic", "background-networking", "component-update", "sync"))]


@contextmanager
def browser(expected_error: str | None = None) -> Iterator[Page]:
    """A page of a browser; what goes wrong in its scripts fails the test, unless its text contains `expected_error`."""
    if sync_playwright is None:
        pytest.skip("playwright is not installed: pip install -e '.[clients]'")
    if CHROMIUM is None:
        pytest.skip("there is no chromium: install it, or name it by BLOOMPY_CHROMIUM")
    with sync_playwright() as playwright:
        started = playwright.chromium.launch(executable_path=CHROMIUM, args=_QUIET)
        try:
            page = started.new_page(viewport={"width": 1440, "height": 900})
            page.set_default_timeout(_PATIENCE_MS)
            expect.set_options(timeout=_PATIENCE_MS)
            wrong: list[str] = []
            page.on("pageerror", lambda error: wrong.append(str(error)))
            page.on("console", lambda said: wrong.append(said.text) if said.type == "error" and "Failed to load" not in said.text else None)
            yield page
            assert [text for text in wrong if expected_error is None or expected_error not in text] == []
        finally:
            started.close()

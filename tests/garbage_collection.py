"""A plugin of pytest that lets the garbage collector scan most objects only once. At Python's own pace, it takes a sixth of the time.

The collector runs between tests, when the objects of a test have become garbage. Most survivors are compiled programs, which stay until
the end. So they are frozen, and later collections skip them.
"""

from __future__ import annotations

import gc
from collections.abc import Generator

import pytest

USUAL_THRESHOLD = gc.get_threshold()[0]
THRESHOLD_BETWEEN_TESTS = 20_000
"""The collector runs after a test if there are this many new objects."""
THRESHOLD_IN_A_TEST = 500_000
"""The collector interrupts a test only for this many new objects, to bound the memory of long tests."""
INDIFFERENT_FOLDERS = ("tests/fs/", "tests/stack/")
"""These tests import `gc` only to run or to stop the collector. Its pace does not matter to them."""


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    """Slow the collector down for a test, and run it afterwards. A fixture would end while pytest still holds the test's arguments."""
    # A file that imports `gc` may test what happens during a collection, so it keeps Python's own pace.
    imports_gc = hasattr(getattr(item, "module", None), "gc")
    needs_usual_pace = imports_gc and not item.nodeid.startswith(INDIFFERENT_FOLDERS)
    gc.set_threshold(USUAL_THRESHOLD if needs_usual_pace else THRESHOLD_IN_A_TEST)
    result = yield
    is_last_of_file = nextitem is None or nextitem.path != item.path
    if is_last_of_file or gc.get_count()[0] > THRESHOLD_BETWEEN_TESTS:
        gc.collect()
        gc.freeze()
    return result

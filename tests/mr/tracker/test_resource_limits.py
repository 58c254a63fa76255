"""A TaskTracker that runs out of descriptors or memory fails the one attempt, keeps nothing open for it, and goes on."""

from __future__ import annotations

import errno
import os
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from bloompy_mr.examples import wordcount
from bloompy_mr.tracker.worker_pool import WorkerPool
from bloompy_mr.worker import tracker_protocol
from tests.mr.tracker.test_worker_pool import Bench

pytestmark = pytest.mark.slow


@pytest.fixture
def bench(tmp_path: Path) -> Iterator[Bench]:
    made = Bench(tmp_path)
    yield made
    made.pool.close()


@pytest.mark.parametrize("pipes", [0, 1])
def test_an_attempt_without_descriptors_fails_alone(bench: Bench, monkeypatch: pytest.MonkeyPatch, pipes: int) -> None:
    pipe, opened = os.pipe, list[int]()

    def short() -> tuple[int, int]:
        if len(opened) == 2 * pipes:
            raise OSError(errno.EMFILE, "Too many open files")
        opened.extend(pipe())
        return opened[-2], opened[-1]

    bench.pool.forget(0)  # returns when the pool has started the process that makes workers
    with monkeypatch.context() as patch:
        patch.setattr(os, "pipe", short)
        assert "Too many open files" in bench.wait(bench.start(wordcount.make()), tracker_protocol.Failed).error
    for descriptor in opened:
        with pytest.raises(OSError, match="Bad file descriptor"):
            os.fstat(descriptor)
    bench.wait(bench.start(wordcount.make()), tracker_protocol.Done)


def test_an_order_that_fails_holds_up_no_other(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    def short(*arguments: Any) -> None:
        raise MemoryError

    monkeypatch.setattr(WorkerPool, "_forget", short)
    go_on, done = threading.Event(), threading.Event()
    for order in (go_on.wait, bench.pool._forget, done.set):  # all three are in the queue before the second one fails
        bench.pool._thread.call_soon(order)
    go_on.set()
    assert done.wait(60)
    bench.wait(bench.start(wordcount.make()), tracker_protocol.Done)

"""Runs the real, unmodified mrjob, with which the tests compare `bloompy_mr.mrjob`.

mrjob imports `pipes` and `distutils`, which the standard library doesn't have. The packages that supply them would hide such an import in
our own code, so mrjob gets an environment of its own, and the tests use the Python beside the command `mrjob` on PATH:

    python3 -m venv .ci/venv-mrjob
    .ci/venv-mrjob/bin/pip install mrjob standard-pipes setuptools warcio
    PATH=$PATH:$PWD/.ci/venv-mrjob/bin python -m pytest -m '' tests/mr/mrjob tests/mr/streaming
"""

from __future__ import annotations

import pickle
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol

import pytest

_COMMAND = shutil.which("mrjob")
_EVALUATOR = """
import pickle, sys, mrjob.job, mrjob.protocol
while sys.stdin.buffer.peek():
    expression, variables = pickle.load(sys.stdin.buffer)
    pickle.dump(eval(expression, {"mrjob": mrjob, **variables}), sys.stdout.buffer)
    sys.stdout.buffer.flush()
"""

needs_mrjob = pytest.mark.skipif(_COMMAND is None, reason="needs the command mrjob: see tests/mr/mrjob/real_mrjob.py")


class Evaluate(Protocol):
    """Evaluates an expression in mrjob's environment. The expression can use the package `mrjob` and the variables that you pass."""

    def __call__(self, expression: str, /, **variables: Any) -> Any: ...


def python() -> Path:
    """Return the Python of mrjob's environment."""
    assert _COMMAND is not None, "mark the test with needs_mrjob"
    return Path(_COMMAND).resolve().with_name("python")


@pytest.fixture(scope="module")
def in_mrjob() -> Iterator[Evaluate]:
    """One process evaluates the expressions of all tests in a file, since importing mrjob takes the most time."""
    with subprocess.Popen([python(), "-I", "-c", _EVALUATOR], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        requests, replies = process.stdin, process.stdout
        assert requests is not None
        assert replies is not None

        def evaluate(expression: str, /, **variables: Any) -> Any:
            pickle.dump((expression, variables), requests)
            requests.flush()
            try:
                return pickle.load(replies)
            except EOFError:
                pytest.fail(f"mrjob failed to evaluate {expression}, and its traceback is in the captured standard error")

        try:
            yield evaluate
        finally:
            process.kill()  # Closing the pipe isn't enough, because a process that a test has forked may still hold it open.

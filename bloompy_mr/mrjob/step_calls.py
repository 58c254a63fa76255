"""Calls the user's mapper, combiner and reducer functions, and converts between lines and (key, value) pairs.

A task chains three generators: `decoded`, `called` and `encoded`. If one of them fails, it adds the offending record to the exception.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Generator, Iterable, Iterator
from itertools import groupby
from operator import itemgetter
from typing import Any

from bloompy_mr.jobs import task_context
from bloompy_mr.jobs.job import Pair
from bloompy_mr.mrjob.compat import jobconf_from_env
from bloompy_mr.mrjob.step import MRStep
from bloompy_mr.streaming.hadoop_properties import INPUT_FILE
from bloompy_mr.worker.output_pairs import no_pair

type Read = Callable[[bytes], Pair]
type Write = Callable[[Any, Any], bytes]

# Unpacking bytes gives integers, so these are the byte values of CR and LF.
_CR, _LF = b"\r\n"


def called(step: MRStep, role: str, pairs: Iterable[Pair]) -> Iterator[Pair]:
    """Run the mapper, combiner or reducer of a step on `pairs`, and yield its output. `role` says which of the three.

    The role's `_init` function runs first and its `_final` function last, and both may yield pairs too. If the step has no main function
    for the role, the pairs pass through unchanged. For a combiner or reducer, pairs with equal keys must be adjacent.
    """
    if init := step[f"{role}_init"]:
        yield from _call_each(init, [()], "")
    if role == "mapper" and (raw_mapper := step["mapper_raw"]):
        # As in mrjob's local runners, the URI of a local file is its plain path.
        yield from _call_each(raw_mapper, ((path, jobconf_from_env(INPUT_FILE, path).removeprefix("file://")) for _, path in pairs), "")
    elif not (function := step[role]):
        yield from pairs
    elif role == "mapper":
        yield from _call_each(function, pairs, "record: {0!r:.300}, {1!r:.300}")
    else:
        groups = ((key, (value for _, value in group)) for key, group in groupby(pairs, itemgetter(0)))
        yield from _call_each(function, groups, "key: {0!r:.300}")
    if final := step[f"{role}_final"]:
        yield from _call_each(final, [()], "")


def _call_each(function: Callable[..., Any], calls: Iterable[tuple[Any, ...]], note: str) -> Iterator[Pair]:
    """Call `function` with each tuple of arguments in `calls`, and yield all pairs that it produces. Each call counts as progress.

    If a call raises, `note` is formatted with the call's arguments and added to the exception. An empty `note` adds nothing.
    """
    for arguments in calls:
        task_context.alive()
        try:
            # A function without a `yield` returns None.
            for pair in function(*arguments) or ():
                if type(pair) is not tuple or len(pair) != 2:
                    pair = _to_pair(function, pair)
                yield pair
        except Exception as error:
            if note:
                error.add_note(note.format(*arguments))
            raise


def _to_pair(function: Callable[..., Any], yielded: Any) -> Pair:
    """Convert a value that `function` has yielded to a tuple. Raise an error unless the value is an iterable of two items."""
    # A string of two characters would unpack too, but yielding one is a mistake.
    if isinstance(yielded, str | bytes) or not isinstance(yielded, Iterable) or len(pair := tuple(yielded)) != 2:
        raise no_pair(function, yielded)
    return pair


def path_in(line: bytes) -> Pair:
    """Decode an input line of `mapper_raw`, which holds the path of a file, to the pair (None, path)."""
    return None, os.fsdecode(line)


def decoded(read: Read, lines: Iterable[bytes]) -> Iterator[Pair]:
    """Decode each line with a protocol's `read` method, and yield the pairs. Trailing carriage returns are stripped first."""
    for line in lines:
        try:
            pair = read(line.rstrip(b"\r") if _CR in line else line)
        except Exception as error:
            error.add_note(f"{_protocol_name(read)} cannot read the line {line!r:.300}")
            raise
        yield pair


def encoded(write: Write, pairs: Iterable[Pair]) -> Generator[bytes]:
    """Encode each pair with a protocol's `write` method, and yield the lines. A result with newlines becomes several lines."""
    for key, value in pairs:
        try:
            line = write(key, value)
            # This test is inside the `try`, because it raises TypeError if the protocol has returned a str instead of bytes.
            has_newline = _LF in line
        except Exception as error:
            error.add_note(f"{_protocol_name(write)} cannot write the key {key!r:.300} with the value {value!r:.300} as bytes")
            raise
        if has_newline:
            yield from line.split(b"\n")
        else:
            yield line


def _protocol_name(method: Callable[..., Any]) -> str:
    """Return the class name of the protocol that a `read` or `write` method belongs to, for error messages."""
    return type(method.__self__).__name__ if hasattr(method, "__self__") else "the protocol"

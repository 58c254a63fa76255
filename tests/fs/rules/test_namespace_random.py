"""Random requests, in batches, from several clients, with retries: the same as one by one in a plain Python file system."""

from __future__ import annotations

from itertools import product
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from hypothesis.strategies import SearchStrategy, integers, sampled_from

from tests.fs.rules.model import SUPERUSER, Model, shown
from tests.fs.rules.story_runner import parse
from tests.fs.rules.ticks import Stepped

pytestmark = pytest.mark.slow


def requests(*those: tuple[Any, ...]) -> SearchStrategy[Any]:
    """One of these, whose words are drawn, or stand as they are."""
    return st.one_of(st.tuples(*(word if isinstance(word, SearchStrategy) else st.just(word) for word in one)) for one in those)


PATHS = st.lists(sampled_from("ab"), max_size=3).map(lambda names: "/" + "/".join(names))
PERMISSIONS = sampled_from([0o777, 0o1777, 0o755, 0o750, 0o711, 0o644, 0o600])
FILES = sampled_from(["/a/b", "/a/b", "/b", "/b/a"])
LEASES = sampled_from([0, 7, 7, 8, 9])
STORED = "d0",
REQUESTS = requests(
    ("mkdir", PATHS), ("mkdir", PATHS, PERMISSIONS), ("create", PATHS, integers(1, 3)), ("create", FILES, 1, -1, 0, True),
    ("create", FILES, 1, -1, 0, st.booleans(), 0, True), ("rm", PATHS, st.booleans()), ("rename", PATHS, PATHS, st.booleans(), st.booleans()),
    ("addchunk", FILES, "h", ()), ("commit", FILES, integers(5, 7), integers(1, 2), STORED), ("abandon", FILES, integers(5, 7)),
    ("append", FILES, "h", (), LEASES), ("append", FILES, "h", (), LEASES), ("addchunk", FILES, "h", (), LEASES),
    ("commit", FILES, integers(5, 12), integers(1, 3), STORED, LEASES, st.booleans()),
    ("commit", FILES, integers(5, 12), integers(1, 3), STORED, LEASES, st.booleans()),
    (sampled_from(["close", "tend"]), FILES, LEASES), ("recover", FILES), ("truncate", FILES, integers(0, 3)),
    ("concat", FILES, st.lists(FILES, min_size=1, max_size=2, unique=True).map(tuple)),
    (sampled_from(["stat", "exists", "summary"]), PATHS), ("access", PATHS, sampled_from(["", "r", "w", "x", "rx", "rw", "wx", "rwx"])),
    ("ls", PATHS, sampled_from(["", "a"]), integers(1, 3)), ("chunks", PATHS, integers(0, 1), integers(1, 3)),
    ("setrep", PATHS, integers(1, 3)), ("chmod", PATHS, PERMISSIONS), ("utime", PATHS, sampled_from([-1.0, 5.0]), -1.0),
    ("chown", PATHS, sampled_from(["", "ann", "ben"]), sampled_from(["", "staff", "lab"])),
)  # fmt: skip
USERS: dict[str, tuple[str, tuple[str, ...]]] = {
    "s": (SUPERUSER, ()), "t:ann:staff,lab": ("ann", ("staff", "lab")), "u:ben:lab": ("ben", ("lab",)),
}  # fmt: skip
"""Who asks, by session."""
BATCHES = st.lists(st.lists(st.tuples(sampled_from(sorted(USERS)), REQUESTS), max_size=8), max_size=3)
READS = ("ls", "stat", "exists", "access", "chunks", "tend", "summary")
LITTLE_S = 2.0**-10
"""Between batches: too little for a timer."""


def by_superuser(text: str) -> list[tuple[str, tuple[Any, ...]]]:
    """A batch of requests, written as in stories."""
    return [("s", tuple(words)) for words in parse(text)]


BEGINNING = by_superuser("mkdir /a; mkdir /a/a; create /a/b 1; mkdir /b; addchunk /a/b h (); create /f 1")
OPEN = by_superuser("chmod / 0o777; chmod /a 0o1777; chown /b ann lab")
"""What lets others than the superuser do something."""


def check(batches: list[list[tuple[str, tuple[Any, ...]]]], repeat: bool, evaluator: str = "codegen") -> None:
    """Have them applied, each batch in one tick; `repeat`: each write is sent twice."""
    stepped, model, index = Stepped(datanodes=2, evaluator=evaluator), Model(), 0
    for batch in batches:
        stepped.now = model.now = stepped.now + LITTLE_S
        sent = [(session, stepped.send(session, op, path, *args), op, path, args) for session, (op, path, *args) in batch]
        done = 0
        for i in range(40):
            if repeat and i == 1:
                for session, reqid, op, path, args in sent:
                    if op not in READS:
                        stepped.send(session, op, path, *args, reqid=reqid)
            stepped.tick()
            done = done + 1 if not len(stepped.namenode.waiting) else 0
            if done > 2:
                break
        answers = stepped.answers()
        # Reads are answered in the tick they come in, before its writes; writes apply in the order of the log.
        for session, reqid, op, path, args in sorted(sent, key=lambda one: (one[2] not in READS, one[0], one[1])):
            index += op not in READS
            code, result = answers[session, reqid]
            expected = model.outcome(op, path, tuple(args), index, result, USERS[session])
            assert (code, shown(op, result) if not code else None) == expected, (op, path, args)
        assert stepped.tree() == model.tree()
        assert stepped.times() == model.times()
    if not repeat:
        assert len(stepped.responses) == sum(map(len, batches))
    assert not len(stepped.namenode.held)
    assert not len(stepped.namenode.dead_letter)


PAIRED = parse("""
    mkdir /a; mkdir /c; mkdir /a/c; create /a/a/a 1; create /a/c 2; create /c/a 2; rm /a True; rm /a/a False; rm /a/b False; rm /b False;
    rename /a /c False False; rename /a /b True False; rename /b /a/a/b False False; rename /a/a /b/a False False;
    rename /a/b /f False True; rename /b /a/a False True; rename /b /a False True; rename /a /a/a/a False False; rename /a/b /c True False;
    addchunk /a/b h (); addchunk /f h (); commit /a/b 5 7 (d0); commit /a/b 5 8 (d1); abandon /a/b 5; append /a/b h (); truncate /a/b 0;
    concat /f (/a/b); chown /a ann lab; utime /a 5.0 6.0; ls /a "" 10; chunks /a/b 0 10; create /a/b 2 -1 0 False 0 True
""")


def moved(request: list[Any], directory: str, chunk: int) -> tuple[str, tuple[Any, ...]]:
    """A request as it is below a directory, where the chunk is another."""
    op, path, *args = request
    if op == "rename":
        args[0] = directory + args[0]
    if op == "concat":
        args[0] = tuple(directory + source for source in args[0])
    if op in ("commit", "abandon"):
        args[0] = chunk
    return "s", (op, directory + path, *args)


def test_every_two_requests_in_one_tick_are_applied_in_order() -> None:
    """Each pair in a directory of its own."""
    beginning, pairs = list[Any](), list[Any]()
    for i, (first, second) in enumerate(product(PAIRED, PAIRED)):
        chunk = len(beginning) + 6  # the sixth request adds it
        beginning += [("s", ("mkdir", f"/{i}")), *(moved(list(request), f"/{i}", chunk) for _, request in BEGINNING)]
        pairs += [moved(first, f"/{i}", chunk), moved(second, f"/{i}", chunk)]
    check([beginning, pairs], repeat=False)


@settings(max_examples=15)
@given(BATCHES, st.booleans())
@example([[("t:ann:staff,lab", ("rm", "/a", True))]], False)  # Others own the entries of this sticky directory.
def test_batches_of_requests_are_applied_as_one_by_one_in_order(batches: Any, repeat: bool) -> None:
    check([BEGINNING, OPEN, *batches], repeat)


@settings(max_examples=8)
@given(BATCHES, st.booleans())
def test_the_reference_evaluator_applies_batches_alike(batches: Any, repeat: bool) -> None:
    check([BEGINNING, OPEN, *batches], repeat, "naive")


PLACES = sampled_from(["/a", "/b", "/a/a"])
FRESH = st.tuples(PLACES, sampled_from("cde")).map("/".join)
THERE = sampled_from(["/a/b", "/a/b", "/f", "/b/c", "/a/c", "/a/a/c", "/a/d"])
WITH_QUOTAS = requests(
    ("mkdir", FRESH), ("create", FRESH, integers(1, 2)), ("create", FRESH, integers(1, 2)), ("rm", THERE, True),
    ("rename", THERE, PLACES, True, st.booleans()), ("rename", THERE, FRESH, False, True),
    ("rename", "/a/a", sampled_from(["/b", "/c"]), True, False), ("addchunk", THERE, "h", ()), ("commit", "/a/b", 5, integers(1, 4), STORED),
    ("commit", THERE, integers(12, 16), integers(1, 4), STORED), ("setrep", THERE, integers(1, 3)), ("concat", THERE, st.tuples(THERE)),
    ("quota", PLACES, sampled_from([-2, -1, 4, 6]), sampled_from([-2, -1, 3, 6])), ("summary", PLACES),
    ("create", THERE, 1, -1, 0, False, 0, True),
)  # fmt: skip
LIMITED = by_superuser("quota /a 5 4; quota /b 2 2; addchunk /f h (); create /b/c 1")


@settings(max_examples=12)
@given(st.lists(st.lists(st.tuples(st.just("s"), WITH_QUOTAS), min_size=2, max_size=6), min_size=2, max_size=4), st.booleans())
def test_quotas_are_exact_whatever_comes_together(batches: Any, repeat: bool) -> None:
    check([BEGINNING, LIMITED, *batches], repeat)


@pytest.mark.parametrize("session", sorted(USERS))
def test_a_file_that_replaces_another_needs_no_more_names_but_the_right_to_write(session: str) -> None:
    """Clients of HDFS overwrite files so."""
    full = by_superuser("chown /a/b ann lab; quota /a 3 -1")
    check([BEGINNING, OPEN, full, [(session, ("create", path, 1, -1, 0, False, 0, True)) for path in ("/a/b", "/a/c", "/a/a", "/f")]], False)

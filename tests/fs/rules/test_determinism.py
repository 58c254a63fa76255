"""What is applied depends on decrees alone: not on how they come together in ticks, on the clock, or on what a NameNode has heard."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy_fs.namenode import NameNode
from bloompy_fs.replicated import ReplicatedNameNode
from tests.fs.rules.story_runner import parse
from tests.fs.rules.test_namespace_random import FILES, PATHS, REQUESTS, requests
from tests.fs.rules.ticks import Stepped

pytestmark = pytest.mark.slow

STATE = [name for name in ReplicatedNameNode._state_names if hasattr(NameNode, name)]

SESSIONS = st.sampled_from(["s", "t:ann:lab"])
OF_OPERATORS = requests(
    ("quota", PATHS, st.sampled_from([-1, 3]), st.sampled_from([-1, 3])), ("safemode", PATHS, st.sampled_from(["enter", "leave", "leave"])),
    ("decommission", PATHS, st.sampled_from(["d0", "d1"]), st.booleans()), ("balance", PATHS, st.sampled_from([0.1, 0.2, -1.0])),
)  # fmt: skip
ALL_REQUESTS = st.one_of(REQUESTS, REQUESTS, requests(("begin", FILES, 1)), OF_OPERATORS)
STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("ask"), SESSIONS, ALL_REQUESTS, st.integers(0, 2)),
        st.tuples(st.just("repeat"), st.integers(0, 5)),
        st.tuples(st.just("tick"), st.sampled_from([0.0, 0.0, 30.0])),
    ),
    max_size=25,
)
BATCHES = st.lists(st.tuples(st.integers(1, 4), st.integers(0, 2)), min_size=1, max_size=6)
OFTEN = {"session_retention_s": 50.0, "session_sweep_s": 10.0, "hard_limit_s": 20.0, "unfinished_s": 20.0, "access_s": 1.0}
"""What a NameNode proposes by itself comes soon."""


def decrees_of(steps: list[tuple[Any, ...]]) -> tuple[list[Any], Stepped]:
    """What a NameNode that knows DataNodes decides when it is asked for these; some clients give up earlier requests."""
    first = Stepped(datanodes=3, **OFTEN)
    decided: list[Any] = []
    sent: list[tuple[Any, ...]] = []
    numbers = {"s": 0, "t:ann:lab": 0}
    for kind, *rest in [*steps, ("tick", 0.0), ("tick", 0.0)]:
        if kind == "ask":
            session, (op, path, *args), back = rest
            numbers[session] += 1
            sent.append((session, op, path, args, numbers[session], max(1, numbers[session] - back)))
        if kind == "repeat" and sent:
            sent.append(sent[-1 - rest[0] % len(sent)])
        if kind != "tick" and sent:
            session, op, path, args, reqid, acked = sent[-1]
            first.send(session, op, path, *args, reqid=reqid, acked=acked)
        if kind == "tick":
            decided += sorted(first.tick(rest[0]).inserted.get("decided", ()))
    first.settle()
    return decided, first


def check(steps: list[tuple[Any, ...]], batches: list[tuple[int, int]]) -> None:
    decided, first = decrees_of(steps)
    second = Stepped(session_retention_s=1.0, session_sweep_s=1e9)
    second.now = 5.0
    turn = 0
    while decided:
        count, pause = batches[turn % len(batches)]
        second.namenode.decided.insert(*decided[:count])
        del decided[:count]
        for _ in range(1 + pause):
            second.tick(1.0)
        turn += 1
    second.settle()
    for name in STATE:
        assert getattr(second.namenode, name).rows() == getattr(first.namenode, name).rows(), name


LATER = ("tick", 30.0)


def asked(*ticks: str) -> list[tuple[Any, ...]]:
    """Steps that ask for some requests in each tick; none of them is given up. "later": half a minute passes."""
    return [step for tick in ticks for step in
            ([LATER] if tick == "later" else [*(("ask", "s", tuple(one), 99) for one in parse(tick)), ("tick", 0.0), ("tick", 0.0)])]  # fmt: skip


# A client gives up a request that waits behind another one, and acknowledges it before it is applied.
GIVEN_UP = [("ask", "s", tuple(request), 0) for request in parse("mkdir /a; create /a/b 1; create /b 1")]
SILENT = [("ask", "s", ("mkdir", "/a"), 0), ("tick", 0.0), LATER, ("ask", "t:ann:lab", ("mkdir", "/b"), 0), LATER, ("tick", 0.0)]
# What is cleared away belongs to a removal, which waits for a file to be brought out.
BROUGHT_OUT = asked("mkdir /a", "mkdir /a/a", "create /a/a/b 1", "mkdir /b", "rename /a/a/b /b True False", "rm /a True", "later")
# Files are removed in the second in which it is noted that they were read, or given up.
READ_LAST = asked("mkdir /a", "create /a/b 1", "later", "chunks /a/b 0 1", "rm /a True", "later")
FORSAKEN = asked("mkdir /a", "begin /a/b 1", "later", "later", "rm /a True", "later", "later")
# A chunk that is not there yet needs room, too.
LITTLE_ROOM = asked("mkdir /a", "create /a/a 1; create /a/b 1", "addchunk /a/b h ()", "quota /a -1 3",
                    "addchunk /a/a h (); commit /a/a 6 2 (d0); commit /a/b 4 2 (d0)")  # fmt: skip
# What concerns all has no place, whatever path it names.
EVERYWHERE = asked("balance /a 0.1; balance /b 0.2", "decommission /a d0 True; decommission /b d0 True", "safemode /a enter; mkdir /b")
ONE_BY_ONE, THE_LAST = [(1, 2)], [(1, 2)] * 4 + [(9, 0)]


@pytest.mark.parametrize(
    ("steps", "batches"),
    [
        (GIVEN_UP, [(1, 0), (2, 1)]),
        (GIVEN_UP, [(3, 0)]),
        (SILENT, [(9, 0)]),
        (BROUGHT_OUT, THE_LAST),
        (READ_LAST, [(9, 0)]),
        (FORSAKEN, [(9, 0)]),
        (LITTLE_ROOM, ONE_BY_ONE),
        (EVERYWHERE, ONE_BY_ONE),
    ],
)
def test_the_same_decrees_make_the_same_state(steps: list[tuple[Any, ...]], batches: list[tuple[int, int]]) -> None:
    check(steps, batches)


@given(STEPS, BATCHES)
def test_the_same_random_decrees_make_the_same_state(steps: list[tuple[Any, ...]], batches: list[tuple[int, int]]) -> None:
    check(steps, batches)

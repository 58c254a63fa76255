"""The limits that protect a receiver from hostile frames never make it drop what an ordinary program sends."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from itertools import product
from random import Random
from typing import Any

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.lattices import Bag
from bloompy.runtime.transports import frame_codec
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.runtime.transports.value_codec import NESTING_LIMIT
from bloompy.sim import Simulation
from tests.runtime.transports.test_frames import Letters, never, sent


class Color(Enum):
    RED = 1


class Traffic(Bloom):
    keyed = channel("@to, value")
    unkeyed = channel("@to -> value")
    with_classes = channel("@to: str, place: int -> value: Color | int")
    名前がとても長いチャンネルの例 = channel("@to, value")


def nested(value: Any, depth: int) -> Any:
    return nested((value,), depth - 1) if depth else value


def steps(random: Random, length: int) -> tuple[int, ...]:
    """All these tuples have the same hash, because -1 and -2 have."""
    return tuple(random.choices((-1, -2), k=length))


ORDINARY_VALUES: dict[str, Callable[[Random], Any]] = {
    "one value": lambda random: "ping",
    "names": lambda random: f"member{random.randrange(40)}",
    "equal numbers": lambda random: random.choice([1, 1.0, True, 0, 0.0, -0.0, False, -1, -2]),
    "steps": lambda random: steps(random, 10),
    "sets of steps": lambda random: frozenset(enumerate(steps(random, 10))),
    "halvings": lambda random: 2.0 ** random.randrange(-1_074, 1_024),
    "bit masks": lambda random: 1 << random.randrange(8_000),
    "IPv6 addresses": lambda random: random.randrange(256) << 64 | random.randrange(256),
    "long strings": lambda random: ("x" * 40,) * random.randrange(30),
    "deep tuples": lambda random: nested(random.randrange(-2, 3), NESTING_LIMIT),
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("kind", ORDINARY_VALUES)
def test_a_receiver_accepts_whatever_a_sender_encodes(kind: str, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    random = Random(f"{kind} {seed}")
    monkeypatch.setattr(frame_codec, "MAX_PARTS", random.choice([5_000, 500_000]))
    codec = FrameCodec(Traffic.program_ir, random.choice([700, 100_000, 100_000]))
    letters: Letters = {}
    for name in ("keyed", "unkeyed"):
        rows = [("b", ORDINARY_VALUES[kind](random)) for _ in range(random.choice([30, 600]))]
        ticks = random.randint(1, 3) * 600 // len(rows)
        # Each tick sends most of the rows again, and all ticks share the frames.
        letters[name] = [row for _ in range(ticks) for row in rows if random.random() < 0.95]
    assert sent(letters, random.choice([60_000, 2**24, 2**24]), codec) == letters


@pytest.mark.slow
@pytest.mark.parametrize(
    "members",
    [
        [*product((-1, -2), repeat=6)],
        [1 << bit for bit in range(3_000)],
        [2.0**exponent for exponent in range(-1_074, 1_024)],
        [network << 64 | host for network in range(40) for host in range(300)],
    ],
    ids=["steps", "bit masks", "halvings", "IPv6 addresses"],
)
def test_a_set_of_ordinary_values_that_collide_arrives(members: list[Any]) -> None:
    letters: Letters = {"keyed": [("b", frozenset(members)), ("b", Bag(dict.fromkeys(members, 1)))]}
    assert sent(letters, codec=FrameCodec(Traffic.program_ir, 100)) == letters


def test_large_integers_that_collide_arrive_in_a_class_column() -> None:
    letters: Letters = {"with_classes": [("b", place, 1 << 61 * (place % 100)) for place in range(600)]}
    assert sent(letters, codec=FrameCodec(Traffic.program_ir, 100_000)) == letters


def test_copies_stay_in_one_frame() -> None:
    """A group's replies must share a frame with their receipt, even if they are all equal."""
    codec = FrameCodec(Traffic.program_ir, 100_000)
    assert len(list(codec.encode({"keyed": [("b", "ok")] * 5_000}, 2**24, never))) == 1


def test_frames_fit_if_a_channel_has_a_name_that_is_not_ascii() -> None:
    codec = FrameCodec(Traffic.program_ir, 100)
    for length in range(300, 400):
        letters: Letters = {"keyed": [("b", "x" * length)], "名前がとても長いチャンネルの例": [("b", 1)]}
        assert sent(letters, 450, codec) == letters


class Members(Bloom):
    __batch__ = "message"
    join = interface.input("name")
    member = table("name", durable=True)
    roster = channel("@peer, name")

    @rule
    def spread(self):
        self.member <= self.join
        self.roster < ~(("b", m.name) for _ in self.join for m in self.member)
        self.member <= (r.name for r in self.roster)


@pytest.mark.slow
def test_a_roster_that_is_sent_after_each_join_arrives() -> None:
    sim = Simulation()
    sender = sim.add(Members, "a")
    receiver = sim.add(Members, "b")
    for number in range(40):
        sender.join.insert(f"member{number}")
    sim.settle()
    assert len(receiver.member) == 40

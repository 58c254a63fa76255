"""A batch frame, even a malformed one, has the same effect as an ordinary frame with the same rows."""

from __future__ import annotations

import math
from enum import StrEnum

import pytest
from msgspec.msgpack import Ext, encode

from bloompy import Bloom, Node, channel
from bloompy.base.limits import Limits
from bloompy.base.row_batches import RowBatch
from bloompy.runtime.transports import TcpTransport
from bloompy.runtime.transports.batching_codec import BatchingCodec
from bloompy.runtime.transports.frame_codec import FrameCodec
from tests.runtime.rig import Rig

COUNT = 600
"""More than the 500 rows at which the codec begins to look for hash floods."""
MAX_ROWS = 1_000
FRAME_BYTES = 100_000


class Wire(Bloom):
    typed = channel("@to: str, no: int -> text: str")
    untyped = channel("@to, no -> text")
    floats = channel("@to: str, no: float -> text: float")
    nested = channel("@to: str, no: int -> text: tuple")


NAMES = "@to no text"
NUMBERS = [*range(COUNT)]
TEXTS = [f"text {number}" for number in NUMBERS]
HUGE = [Ext(2, (number * (2**61 - 1) + 2**70).to_bytes(10, "big")) for number in NUMBERS]


def but(values, value):
    return [*values[:7], value, *values[8:]]


def batch_frame(columns, count=COUNT, name="typed", names=NAMES):
    return encode({"channel": name, "names": names, "count": count, "columns": columns})


def ordinary_frame(columns, name, names):
    rows = [[column if type(column) is str else column[index] for column in columns] for index in range(COUNT)]
    return encode([(name, rows), ("@", names)])


def decoded(codec, frame):
    errors = []
    return codec.decode(frame, lambda reason, error: errors.append((reason, str(error)))), errors


def batching_codec():
    return BatchingCodec(Wire.program_ir, MAX_ROWS, FRAME_BYTES)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["typed", "untyped", "floats", "nested", "undeclared"])
@pytest.mark.parametrize(
    ("columns", "names"),
    [
        pytest.param(["me", NUMBERS, TEXTS], NAMES, id="valid"),
        pytest.param(["me", NUMBERS, NUMBERS], NAMES, id="numbers"),
        pytest.param(["me", NUMBERS, "same"], NAMES, id="one text"),
        pytest.param(["me", NUMBERS, [text.encode() for text in TEXTS]], NAMES, id="bytes"),
        pytest.param(["me", "7", TEXTS], NAMES, id="one text for the numbers"),
        *(
            pytest.param(columns, NAMES, id=f"{encode(value).hex()} in {place}")
            for value in ("7", None, True, 1.5, math.nan, b"7", [1, [2]], {"a": 1}, HUGE[0], Ext(99, b""))
            for place, columns in (("key", ["me", but(NUMBERS, value), NUMBERS]), ("value", ["me", NUMBERS, but(TEXTS, value)]))
        ),
        pytest.param(["me", but(NUMBERS, 8), TEXTS], NAMES, id="duplicate key"),
        pytest.param(["me", [1] * COUNT, "same"], NAMES, id="duplicate rows"),
        pytest.param(["another", NUMBERS, TEXTS], NAMES, id="another node's address"),
        pytest.param([but(["me"] * COUNT, 5), NUMBERS, TEXTS], NAMES, id="no address"),
        pytest.param(["me", HUGE, TEXTS], NAMES, id="hash flood"),
        pytest.param(["me", NUMBERS], NAMES, id="too few columns"),
        pytest.param(["me", NUMBERS, TEXTS, TEXTS], NAMES, id="too many columns"),
        pytest.param([TEXTS, "me", NUMBERS], "text @to no", id="another order"),
        pytest.param(["me", NUMBERS, TEXTS], "@to no other", id="another name"),
        pytest.param(["me", NUMBERS, TEXTS], "", id="no names"),
    ],
)
def test_a_batch_yields_the_rows_and_errors_of_an_ordinary_frame(name, columns, names):
    expected = decoded(FrameCodec(Wire.program_ir, MAX_ROWS), ordinary_frame(columns, name, names))
    assert any(expected)
    # Texts also tell 1 from 1.0 and True, and make NaN equal itself.
    assert repr(decoded(batching_codec(), batch_frame(columns, name=name, names=names))) == repr(expected)


@pytest.mark.parametrize(
    ("frame", "reason"),
    [
        pytest.param(batch_frame(["me", NUMBERS, TEXTS[1:]]), "malformed", id="a short column"),
        pytest.param(batch_frame(["me", [*NUMBERS, 0], TEXTS]), "malformed", id="a long column"),
        pytest.param(batch_frame(["me", 7, TEXTS]), "malformed", id="a number for a column"),
        pytest.param(batch_frame(["me", NUMBERS, {}]), "malformed", id="a map for a column"),
        pytest.param(batch_frame([]), "malformed", id="no columns"),
        pytest.param(batch_frame(["me", "a", "b"]), "malformed", id="only texts"),
        pytest.param(batch_frame([[1]] * 1_001, 1), "malformed", id="a huge width"),
        pytest.param(batch_frame(["me", [], []], 0), "malformed", id="no rows"),
        *(
            pytest.param(batch_frame(["me", NUMBERS, TEXTS], count), "malformed", id=f"the count {count!r}")
            for count in (-1, 2**63, "600", None)
        ),
        pytest.param(batch_frame(["me", NUMBERS, TEXTS])[:-1], "malformed", id="truncated"),
        pytest.param(batch_frame(["me", NUMBERS, TEXTS]) + b"\0", "malformed", id="trailing bytes"),
        pytest.param(encode(dict.fromkeys("abcd")), "malformed", id="other fields"),
        pytest.param(batch_frame(["me", [0] * 1_001, "a"], 1_001), "oversized", id="too many rows"),
        pytest.param(batch_frame([NUMBERS, *[""] * 300]), "oversized", id="too many values"),
        pytest.param(batch_frame(["me", NUMBERS, "x" * 200]), "oversized", id="a text that is too large for all rows"),
    ],
)
def test_a_batch_that_stands_for_no_acceptable_frame_is_refused(frame, reason):
    letters, [(actual_reason, _)] = decoded(batching_codec(), frame)
    assert (letters, actual_reason) == ([], reason)


@pytest.mark.parametrize("has_checks", [False, True])
def test_a_node_whose_transport_checks_raw_frames_refuses_batches(has_checks):
    transport = TcpTransport("127.0.0.1:0")
    if has_checks:
        transport.on_start.append(lambda: transport.frame_checks.append(lambda address, greeting, frame: None))
    with Node(Wire(), transport=transport) as node:
        letters, _ = decoded(node._codec, batch_frame(["me", NUMBERS, TEXTS]))
        assert bool(letters) == transport.greeting.takes_batches == (not has_checks)


def test_the_mailbox_counts_a_batch_with_the_size_of_its_rows():
    columns = ["me", NUMBERS, "x" * 100]
    rig = Rig(Wire(), Limits(mailbox_bytes=50_000))
    frame = batch_frame(columns)
    rig.driver.take_in(batching_codec().decode(frame, pytest.fail), "peer", frame)
    assert rig.driver.mailbox.size_bytes == pytest.approx(len(ordinary_frame(columns, "typed", NAMES)), abs=20)
    assert rig.wires.pauses == ["pause"]


class Name(StrEnum):
    YOU = "you"


ROWS = [("you", number, text) for number, text in zip(NUMBERS, TEXTS, strict=True)]


@pytest.mark.parametrize(
    ("rows", "is_batch"),
    [
        pytest.param(ROWS, True, id="plain"),
        pytest.param(ROWS[:3], False, id="few rows"),
        pytest.param([("you", number, "") for number in range(MAX_ROWS + 1)], False, id="too many rows"),
        pytest.param([("you", number, "x" * 200) for number in NUMBERS], False, id="too large"),
        pytest.param(but(ROWS, ("you", 7, "x" * FRAME_BYTES)), False, id="one row too large"),
        pytest.param(but(ROWS, ("other", 7, "")), False, id="two addresses"),
        pytest.param(but(ROWS, (Name.YOU, 7, "")), False, id="an enum that equals the address"),
        pytest.param(but(ROWS, ("you", 2**70, "")), False, id="a large integer"),
        pytest.param(but(ROWS, ("you", 7, "\udc80")), False, id="a lone surrogate"),
        pytest.param(but(ROWS, ("you", 7, (1, 2))), False, id="a tuple"),
    ],
)
def test_a_sender_makes_a_batch_only_of_what_a_receiver_gets_back_exactly(rows, is_batch):
    sent = {"untyped": rows}
    batching_codec().make_batches(sent)
    assert sent == {"untyped": rows}
    assert (type(sent["untyped"]) is RowBatch) == is_batch
    if is_batch:
        [frame] = sent["untyped"].frames
        assert decoded(batching_codec(), frame) == ([("untyped", rows)], [])

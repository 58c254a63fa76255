"""Frames: everything arrives, in frames that are not too large; nothing that a peer can send raises, or takes long to decode."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable, Iterator
from typing import Any

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from msgspec.msgpack import Ext

from bloompy import Bloom, channel, table
from bloompy.errors import WireError
from bloompy.runtime.transports import frame_codec
from bloompy.runtime.transports.connections.stream_framing import FrameReader, with_length_prefix
from bloompy.runtime.transports.decode_limits import has_too_many_parts
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.runtime.transports.value_codec import encoded
from tests.texts import any_text


class Mail(Bloom):
    note = channel("@to: str, number: int -> text: str")
    loose = channel("@to, what")
    value = channel("@to: str, number: int -> value")
    private = table("a")


PARTS = 20_000
"""In place of 500,000, which take a second to make."""
CODEC, LARGE = FrameCodec(Mail.program_ir, 100), FrameCodec(Mail.program_ir, 100_000)
Letters = dict[str, list[tuple[Any, ...]]]


@pytest.fixture(autouse=True, scope="module")
def fewer_parts() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(frame_codec, "MAX_PARTS", PARTS)
        yield


def never(channel: str, row: Any, error: Exception) -> None:
    raise AssertionError((channel, row, error))


def decode(frame: bytes, codec: FrameCodec = CODEC) -> tuple[Letters, list[str]]:
    """The rows of a frame by channel, and the reasons for which others were refused."""
    refused, found = list[str](), Letters()
    for name, rows in codec.decode(frame, lambda reason, error: refused.append(f"{reason}: {error}")):
        found.setdefault(name, []).extend(rows)
    return found, refused


def sent(letters: Letters, frame_bytes: int = 16 * 2**20, codec: FrameCodec = LARGE, unsendable: Callable[..., object] = never) -> Letters:
    """What arrives of some rows."""
    arrived: Letters = {name: [] for name in letters}
    for frame in codec.encode(letters, frame_bytes, unsendable):
        assert len(frame) <= frame_bytes
        found, refused = decode(frame, codec)
        assert not refused
        for name, rows in found.items():
            arrived[name] += rows
    return arrived


@pytest.mark.slow
@given(st.lists(any_text(max_size=10), max_size=120), st.lists(st.integers(), max_size=20), st.sampled_from([120, 400, 10_000]))
def test_all_rows_arrive_in_frames_that_fit(texts: list[str], numbers: list[int], frame_bytes: int) -> None:
    letters: Letters = {"note": [("b", i, text) for i, text in enumerate(texts)], "loose": [("b", number) for number in numbers]}
    assert sent(letters, frame_bytes, CODEC) == letters


@pytest.mark.parametrize(
    ("name", "bad", "error"),
    [
        ("note", "y" * 5000, "(?s)a row of 'note' takes 5,0.*TCP instead of UDP"),
        ("value", object(), "cannot be sent"),
        ("value", ((),) * (PARTS + 1), "has more than 20,000"),
    ],
    ids=["large", "unknown", "many parts"],
)
def test_a_row_that_fits_no_frame_is_given_back_and_the_others_are_sent(name: str, bad: Any, error: str) -> None:
    failed, rows = list[Any](), [("b", 1, "x"), ("b", 2, bad), ("b", 3, "z")]
    frame_bytes = 1000 if name == "note" else 16 * 2**20
    assert sent({name: rows}, frame_bytes, unsendable=lambda *given: failed.append(given)) == {name: [rows[0], rows[2]]}
    ((channel_, row, found),) = failed
    assert (channel_, row[1]) == (name, 2)
    with pytest.raises(WireError, match=error):
        raise found


def test_undeclared_channels_are_refused_and_declared_ones_taken() -> None:
    frame = msgspec.msgpack.encode([("nothing", [("b", 1)]), ("private", [(1,)]), ("note", [("b", 1, "x")]), ("dead_letter", [])])
    found, refused = decode(frame)
    assert (found, [one.partition(":")[0] for one in refused]) == ({"note": [("b", 1, "x")]}, ["undeclared"] * 3)


def test_a_frame_of_too_many_rows_is_refused_before_it_is_decoded() -> None:
    for pairs in ([("loose", [("b", i) for i in range(101)])], [("loose", [("b", i) for i in range(60)])] * 2):
        found, (refused,) = decode(msgspec.msgpack.encode(pairs))
        assert (found, refused.partition(":")[0]) == ({}, "oversized")
    assert decode(b"\x91\x92" + msgspec.msgpack.encode("loose") + b"\xdd\xff\xff\xff\xff")[0] == {}
    letters: Letters = {name: [("a", number, 0) for number in range(75)] for name in ("value", "note")}
    assert sent({"value": letters["value"] * 2}, codec=CODEC) == {"value": letters["value"] * 2}


@given(st.binary(max_size=200), st.data())
def test_no_bytes_make_the_decoder_raise(data: bytes, changes: st.DataObject) -> None:
    found, refused = decode(data)
    assert not found or not refused
    (frame,) = CODEC.encode({"note": [("b", 1, "text")], "loose": [("b", (1, frozenset({2})))]}, 1000, never)
    at = changes.draw(st.integers(0, len(frame) - 1))
    for rows in decode(frame[:at] + bytes([changes.draw(st.integers(0, 255))]) + frame[at + 1 :])[0].values():
        assert all(isinstance(row, tuple) for row in rows)


@pytest.mark.slow
@given(st.lists(st.binary(max_size=50)), st.data())
def test_frames_are_found_however_the_stream_is_cut(frames: list[bytes], data: st.DataObject) -> None:
    stream, reader, found = b"".join(map(with_length_prefix, frames)), FrameReader(50), list[bytes]()
    while stream:
        cut = data.draw(st.integers(1, len(stream)))
        found += reader.feed(stream[:cut])
        stream = stream[cut:]
    assert found == frames
    with pytest.raises(WireError, match="a frame of 51 bytes, at most 50"):  # by its length alone
        list(FrameReader(50).feed((51).to_bytes(4, "big")))


# --- what it costs to decode one --------------------------------------------------------------------------------

PRIME = 2**61 - 1
"""Integers have their remainder by it as their hash."""
SAME = [number * PRIME + 7 for number in range(1, 3_000)]
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**80), 2**80) | st.floats(allow_nan=False) | any_text(max_size=40) | st.binary(max_size=300),
    lambda inner: st.lists(inner, max_size=20).map(tuple) | st.frozensets(inner, max_size=5),
    max_leaves=50,
)


def parts_of(value: Any) -> int:
    """The objects of a value, by decoding it."""
    if isinstance(value, Ext):
        return 1 + (0 if value.code == 2 else parts_of(msgspec.msgpack.decode(value.data)))
    if isinstance(value, list):
        return 1 + sum(map(parts_of, value))
    return int(isinstance(value, bytes) or (isinstance(value, str) and len(value.encode()) > 31))


@pytest.mark.slow
@given(VALUES, st.binary(max_size=200), st.integers(0, 50))
@example(None, b"\xa2\x80", 0)
def test_parts_are_counted_without_decoding(value: Any, garbage: bytes, most: int) -> None:
    data = encoded((value,))
    parts = parts_of(msgspec.msgpack.decode(data))
    assert (has_too_many_parts(data, parts), has_too_many_parts(data, parts - 1)) == (False, True)
    has_too_many_parts(garbage, most)  # comes to its end


def body_of(rows: list[tuple[Any, ...]]) -> msgspec.Raw:
    """Rows as a peer without our limits sends them."""
    return msgspec.Raw(b"\xdd" + len(rows).to_bytes(4, "big") + b"".join(encoded(row) for row in rows))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bodies", "refusal"),
    [
        *[([[("a", 1, value)]], "20,000") for value in (((),) * (PARTS + 1), ((1, 2),) * (PARTS + 1), (b"",) * (PARTS + 1))],
        ([[("a", 1, frozenset(SAME[:1_000]))]], "different hashes"),
        ([[("a", 1, (frozenset(SAME[:1_000]),))]], "different hashes"),
        ([[("a", number, value) for number, value in enumerate(SAME)]], "different hashes"),
        ([[("a", value, "") for value in SAME]], "different hashes"),
        ([[("a", value, "") for value in SAME[start : start + 400]] for start in range(0, 2_000, 400)], "different hashes"),
        ([[("a", 1, "")] * 15_000 + [("a", value, "") for value in SAME[:600]]], "different hashes"),
        ([[("a", value, "") for value in SAME[:100]] * 100], "different hashes"),
        ([[("a", 1, (value,)) for value in SAME]], "different hashes"),
    ],
    ids=["empty tuples", "pairs", "bytes", "set", "inner set", "column", "key", "several parts", "among copies", "repeated", "one key"],
)
def test_what_would_hold_up_the_node_is_refused(bodies: list[list[tuple[Any, ...]]], refusal: str) -> None:
    found, refused = decode(msgspec.msgpack.encode([("value", body_of(rows)) for rows in bodies]), LARGE)
    assert (found, refusal in refused[0]) == ({}, True)


@pytest.mark.parametrize("header", [b"\xc7\x10", b"\xc8\0\x10", b"\xc9\0\0\0\x10", b"\xd8"])
def test_a_flood_in_a_column_is_refused_however_its_integers_are_written(header: bytes) -> None:
    rows = [("a", number, msgspec.Raw(header + b"\2" + value.to_bytes(16))) for number, value in enumerate(SAME[:600])]
    found, (refused,) = decode(msgspec.msgpack.encode([("value", rows)]), LARGE)
    assert (found, "numbers in a column" in refused) == ({}, True)


@pytest.mark.slow
def test_what_programs_send_passes() -> None:
    powers = frozenset(2**exponent for exponent in range(500))
    for rows in (
        [("a", -number, (number % 3, 2.0**-number, 2**64 * number, powers if number == 9 else ())) for number in range(1_000)],
        [("a", network << 64 | host, host) for network in range(30) for host in range(400)],  # as IPv6 addresses, many of one hash
        [("a", number, ((),) * (PARTS // 2)) for number in range(3)],  # in several frames
    ):
        assert sent({"value": rows}) == {"value": rows}


@pytest.mark.parametrize("shape", [lambda text: text, str.encode, lambda text: ("boxed", text)])
@pytest.mark.parametrize("count", [100, 600])
def test_many_rows_that_share_a_large_value_are_encoded_a_frame_at_a_time(shape, count) -> None:
    value = shape("x" * 10_000)
    letters = {"note": [("a", 0, "small")], "value": [("a", number, value) for number in range(count)]}
    tracemalloc.start()
    try:
        sizes = [len(frame) for frame in LARGE.encode(letters, 50_000, never)]
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert sum(sizes) > 1_000_000
    assert peak_bytes < 500_000
    assert sent(letters, 50_000) == letters

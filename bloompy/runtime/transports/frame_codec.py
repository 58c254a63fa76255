"""`FrameCodec`, which turns the rows for one receiver into frames, and back.

A frame is a MessagePack list of (channel, rows) pairs, followed by the names of their columns (`column_names.py`).
The encoded rows of one pair are called its *body*. A *part* is a value that is slow to decode, such as a tuple, a set or a long string.

Normally all rows fit into one frame. Otherwise the encoder splits them, so that each frame stays within the limits that a receiver
enforces: the numbers of bytes, rows, parts and hash collisions (`decode_limits.py`). The decoder trusts nothing in a frame, and never
raises.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, islice
from typing import Any

import msgspec
from msgspec.msgpack import Decoder

from bloompy.base.row_sizes import text_bytes
from bloompy.errors import BloomError, WireError
from bloompy.errors.private_values import summarized
from bloompy.language.ir.program import Program
from bloompy.runtime.groups.routing_channels import ROUTING_CHANNELS
from bloompy.runtime.interfaces import Letters, Refuse, Unsendable
from bloompy.runtime.interfaces.msgpack_headers import array_length
from bloompy.runtime.transports import column_names
from bloompy.runtime.transports.column_names import BETWEEN_CHANNELS, CHECKSUM, MALFORMED, NAMES, PAIRS
from bloompy.runtime.transports.decode_limits import (
    MAX_PARTS,
    check_hashes,
    has_repeated_hashes,
    has_too_many_parts,
    may_have_large_integers,
)
from bloompy.runtime.transports.row_codec import UNSENDABLE, RowCodec
from bloompy.runtime.transports.value_codec import ENCODER
from bloompy.schema import PlainRow, Schema
from bloompy.schema.annotations import members
from bloompy.schema.column_matching import SHOWN_CHARACTERS, both_declarations, column_order, keeps_positions, marked_names, shown_names

_FRAME_OVERHEAD_PARTS = 8
"""An upper bound on the number of parts outside the body, in a frame with one channel."""
_MANY_ROWS = 500
"""Keys are checked for hash collisions only if there are more rows than this. With fewer rows, collisions do not matter."""
_FEW_ROWS = 8
"""This many rows are encoded without a look at their size."""
_PAIR_BYTES = 16
"""The number of bytes that are reserved in a frame for the MessagePack headers around each channel."""
_ITEMS: Decoder[list[msgspec.Raw]] = Decoder(list[msgspec.Raw])
_ROUTING_CODECS = {name: RowCodec(name, schema, guarded=True) for name, schema in ROUTING_CHANNELS.items()}
"""Any node or client may send to a group, so every codec has these channels."""


class FrameCodec:
    """Encodes and decodes the frames of a program's channels.

    A frame names the columns of its rows. The receiver puts the values into its own column order, or rejects the rows if the columns
    do not match (`bloompy.schema.column_matching`).

    Args:
        program: the program that declares the channels. Rows of other channels cannot be sent or received.
        rows: the maximum number of rows in one frame.
        count_names: whether the names of the columns count towards the size of a frame. The simulator does not count them.
            Replay tokens refer to frames by number, so the simulator must split rows into frames exactly as earlier releases did.

    Raises:
        UsageError: if a channel has a column whose type cannot be sent.
    """

    def __init__(self, program: Program, rows: int, *, count_names: bool = True) -> None:
        channels = [collection for collection in program.collections if collection.kind == "channel"]
        self._codecs = {channel.name: RowCodec(channel.name, channel.schema, guarded=True) for channel in channels}
        self._codecs |= _ROUTING_CODECS
        self._max_rows = rows
        self._few_rows = min(rows, _FEW_ROWS)
        self._count_names = count_names
        # Maps each channel to the line that names its columns in a frame.
        self._names = {name: column_names.text_of(name, codec.schema) for name, codec in self._codecs.items()}
        # Most frames have one channel, with our own names. This has the last pair of such a frame, by channel. Peers cannot add to it.
        self._own_names = {name: (NAMES, msgspec.Raw(ENCODER.encode(text))) for name, text in self._names.items() if text}

    def row_codec(self, channel: str, schema: Schema) -> RowCodec:
        """Return the codec that encodes the rows of a channel in frames, or a new one unless the channel has this very schema here."""
        codec = self._codecs.get(channel)
        return codec if codec is not None and codec.schema is schema else RowCodec(channel, schema)

    def encode(self, letters: Letters, frame_bytes: int, unsendable: Unsendable) -> Iterator[bytes]:
        """Encode the rows, in order, into frames of at most `frame_bytes` each.

        `letters` maps each channel to its rows. A row that does not fit into any frame is passed to `unsendable`.
        """
        if (small_frame := self._small_frame(letters, frame_bytes)) is not None:
            return iter((small_frame,))
        return self._split_frames(letters, frame_bytes, unsendable)

    def _split_frames(self, letters: Letters, frame_bytes: int, unsendable: Unsendable) -> Iterator[bytes]:
        """Do the work of `encode` for rows that may need several frames, or the slow encoding."""
        later = ((channel, body) for channel, rows in letters.items() for body in self._bodies(channel, rows, frame_bytes, unsendable))
        # These show whether one frame is enough. We encode the others one at a time, so that those which get dropped never pile up.
        bodies = list(islice(later, len(letters) + 1))
        size = sum(len(body) + len(channel) + _PAIR_BYTES + self._names_bytes(channel) for channel, body in bodies)
        is_split = len(dict(bodies)) < len(bodies)  # some channel needed more than one body
        # If all bodies fit into one frame together, they share it. Otherwise each gets its own.
        if len(bodies) > 1 and not is_split and size <= frame_bytes and sum(map(len, letters.values())) <= self._max_rows:
            frame = self._frame([(channel, msgspec.Raw(body)) for channel, body in bodies])
            # `size` is too low if the names of the channels are not ASCII.
            if (len(frame) <= frame_bytes or not self._count_names) and not has_too_many_parts(frame, MAX_PARTS):
                yield frame
                return
        yield from (self._frame_of_one(channel, body, frame_bytes) for channel, body in chain(bodies, later))

    def _frame(self, pairs: list[tuple[str, Any]]) -> bytes:
        """Return a frame with these (channel, rows) pairs and the names of their columns."""
        if len(pairs) == 1 and (own_names := self._own_names.get(pairs[0][0])):
            return ENCODER.encode((pairs[0], own_names))
        names = BETWEEN_CHANNELS.join([self._names[channel] for channel, _ in pairs])
        return ENCODER.encode([*pairs, (NAMES, names)] if names else pairs)

    def _frame_of_one(self, channel: str, body: bytes, frame_bytes: int) -> bytes:
        """Return a frame with a single body. If the body leaves no room for the column names, the frame has their checksum instead."""
        pair = (channel, msgspec.Raw(body))
        frame = self._frame([pair])
        if self._count_names and len(frame) > frame_bytes:
            return ENCODER.encode([pair, (NAMES, column_names.checksum_of(self._names[channel]))])
        return frame

    def _names_bytes(self, channel: str) -> int:
        """Return how many bytes a channel's column names take in a frame.

        The headers around the names are not included, because `_PAIR_BYTES` covers them.
        """
        return len(self._names[channel].encode()) if self._count_names else 0

    def _small_frame(self, letters: Letters, frame_bytes: int) -> bytes | None:
        """Try the fast path: return one frame with all rows.

        Return None if the rows are too many, too large, or have values that need the slow encoding.
        """
        pairs: list[tuple[str, Any]] = []
        row_count = 0
        try:
            for channel, rows in letters.items():
                row_count += len(rows)
                if row_count > self._few_rows and (row_count > min(_MANY_ROWS, self._max_rows) or clearly_exceed(rows, frame_bytes)):
                    return None
                pairs.append((channel, self._codecs[channel].packed(rows)))
            frame = self._frame(pairs)
        except (WireError, *UNSENDABLE):
            return None
        # Each part takes at least a byte, so a frame this short cannot have too many parts.
        size = len(frame) + _PAIR_BYTES * len(letters)
        return frame if size <= frame_bytes and size <= MAX_PARTS else None

    def _bodies(self, channel: str, rows: list[PlainRow], frame_bytes: int, unsendable: Unsendable) -> Iterator[bytes]:
        """Yield the rows of a channel as bodies that each fit into a frame.

        Rows that do not fit, or cannot be encoded, are split into halves recursively. A single row that still fails goes to `unsendable`.
        """
        room = frame_bytes - len(channel.encode()) - _PAIR_BYTES
        if len(rows) > 1:  # a single row may also use the space for the names; `_frame_of_one` then sends a checksum instead
            room -= self._names_bytes(channel)
        error: WireError | None = None
        if len(rows) <= self._max_rows and not clearly_exceed(rows, room):
            codec = self._codecs[channel]
            try:
                fast_body = codec.encode_fast(rows)
                body = codec.encode(rows) if fast_body is None else fast_body
            except WireError as caught:
                error = caught
            else:
                too_many_parts = has_too_many_parts(body, MAX_PARTS - _FRAME_OVERHEAD_PARTS)
                if len(body) <= room and not too_many_parts and not would_be_refused(codec.schema, rows, is_fast=fast_body is not None):
                    yield body
                    return
        if len(rows) == 1:
            is_too_large = error is None
            if error is None and too_many_parts:
                error = WireError(f"a row of {channel!r} has more than {MAX_PARTS:,} tuples, sets and long texts", hint="send it in parts")
            elif error is None:
                error = WireError(
                    f"a row of {channel!r} takes {len(body):,} bytes, a frame holds {room:,}",
                    hint="send it in parts, raise the frame limit on both sides, or take TCP instead of UDP",
                )
            error.is_too_large = is_too_large
            summarized(error, error.message if is_too_large else f"a row of {channel!r} cannot be sent")
            unsendable(channel, rows[0], error)
            return
        body = fast_body = b""  # Otherwise each level of the recursion would keep its copy of the rows.
        middle = len(rows) // 2
        yield from self._bodies(channel, rows[:middle], frame_bytes, unsendable)
        yield from self._bodies(channel, rows[middle:], frame_bytes, unsendable)

    def decode(self, frame: bytes, refuse: Refuse) -> list[tuple[str, list[PlainRow]]]:
        """Return the valid rows of a frame, as (channel, rows) pairs. Report everything else to `refuse`. This never raises."""
        try:
            return self._decoded(frame, refuse)
        except Exception as error:  # nothing that a peer sends may end the event loop, even if it triggers a bug here
            refuse("malformed", error)
            return []

    def _decoded(self, frame: bytes, refuse: Refuse) -> list[tuple[str, list[PlainRow]]]:
        """Do the work of `decode`. The limits are checked first, before any row is decoded."""
        if len(frame) > MAX_PARTS and has_too_many_parts(frame, MAX_PARTS):
            refuse("oversized", WireError(f"a frame of more than {MAX_PARTS:,} tuples, sets and long texts"))
            return []
        try:
            pairs = PAIRS.decode(frame)
            is_usual = len(pairs) == 2 and pairs[1] == self._own_names.get(pairs[0][0]) and len(frame) <= self._max_rows
            texts = [] if is_usual else column_names.pop_texts(pairs)
        except (WireError, *MALFORMED) as error:
            return self._decoded_other(frame, error, refuse)
        if is_usual:
            channel, body = pairs[0]
            rows = self._fitting_rows(channel, body, self._names[channel], refuse)
            return [(channel, rows)] if rows and (len(rows) <= _MANY_ROWS or self._has_good_keys(channel, rows, frame, refuse)) else []
        # Each row takes at least a byte, so a short frame needs no counting.
        if len(frame) > self._max_rows and sum(array_length(body) for _, body in pairs) > self._max_rows:
            refuse("oversized", WireError(f"a frame of more than {self._max_rows:,} rows"))
            return []
        rows_by_channel: dict[str, list[PlainRow]] = {}
        for (channel, body), text in zip(pairs, texts, strict=True):
            if channel in self._codecs:
                rows_by_channel.setdefault(channel, []).extend(self._fitting_rows(channel, body, text, refuse))
            else:
                refuse("undeclared", _undeclared(channel, text))
        return [
            (channel, rows)
            for channel, rows in rows_by_channel.items()
            if rows and (len(rows) <= _MANY_ROWS or self._has_good_keys(channel, rows, frame, refuse))
        ]

    def _decoded_other(self, frame: bytes, error: Exception, refuse: Refuse) -> list[tuple[str, list[PlainRow]]]:
        """Handle a frame that is not a list of pairs with names, as `error` says. A subclass may know further forms."""
        refuse("malformed", WireError(f"malformed frame: {_message_of(error)}"))
        return []

    def _fitting_rows(self, channel: str, body: msgspec.Raw, text: str, refuse: Refuse) -> list[PlainRow]:
        """Decode one body, and return its valid rows in this program's column order. `text` has the sender's column names, or is ""."""
        codec = self._codecs[channel]
        if text and text != self._names[channel]:
            try:
                body = self._in_own_order(channel, body, text)
            except WireError as error:
                mismatch = WireError(f"channel {channel!r}: {error.message}", hint=error.hint)
                # Report the error once for each row, because the node's counters count rejected rows.
                for _ in range(max(1, array_length(body))):
                    refuse("unfit", mismatch)
                return []
        return codec.decode(body, lambda error: refuse("unfit", _unfit(codec, text, error)))

    def _in_own_order(self, channel: str, body: msgspec.Raw, text: str) -> msgspec.Raw:
        """Return a body with its values in this program's column order. `text` has the sender's column names, which differ from ours.

        Raises:
            WireError: if the columns cannot be matched.
        """
        schema = self._codecs[channel].schema
        declared = marked_names(schema)
        if not text.startswith(CHECKSUM):
            order = column_order(column_names.names_in(text, schema.width), declared)
            return body if keeps_positions(order) else reordered_body(body, order)
        if text == column_names.checksum_of(self._names[channel]):
            return body
        raise WireError(
            f"the sender declares other columns than {shown_names(declared)}, and its row leaves no room for their names in a frame",
            hint="give the columns the same names and order on both sides, send smaller rows, or raise the frame limit",
        )

    def _has_good_keys(self, channel: str, rows: list[PlainRow], frame: bytes, refuse: Refuse) -> bool:
        """Return whether the keys of these rows have few enough hash collisions.

        If not, report the rows to `refuse`. `rows` must be all the rows that the frame has for this channel.
        """
        try:
            _check_rows(self._codecs[channel].schema, rows, may_have_large_numbers=may_have_large_integers(frame))
        except WireError as error:
            refuse("unfit", error)
            return False
        return True


def reordered_body(body: msgspec.Raw, order: tuple[int, ...]) -> msgspec.Raw:
    """Return a body in which the values of each row are rearranged: position i gets the sender's value at `order[i]`.

    No value is decoded here, so `RowCodec` checks these rows like all others.
    Anything that is not a row of the right width stays unchanged, and `RowCodec` rejects it.
    """
    try:
        rows: list[Any] = _ITEMS.decode(body)
    except msgspec.ValidationError:
        return body
    for index, row in enumerate(rows):
        if array_length(row) == len(order):
            values = _ITEMS.decode(row)
            rows[index] = [values[position] for position in order]
    return msgspec.Raw(ENCODER.encode(rows))


def _undeclared(channel: str, text: str) -> WireError:
    """Return the error for rows of a channel that the receiver does not declare. `text` has the sender's column names, or is ""."""
    message = f"this program has no channel {channel!r:.200}"
    if text and not text.startswith(CHECKSUM):
        message += f", which the sender declares as {shown_names(column_names.names_in(text, 0))}"
    return WireError(message, hint="declare it on both sides with the same name, or send the row to another node")


def _unfit(codec: RowCodec, text: str, error: Exception) -> Exception:
    """Return the error for a row whose values do not match our columns.

    If the sender named its columns in `text`, show both declarations.
    """
    if not text:
        return error
    declared = marked_names(codec.schema)
    # This runs for each row, and a peer's text may be as long as its frame. So we split only as much of the text as an error message can
    # show.
    sent = declared if text.startswith(CHECKSUM) else column_names.names_in(text[:SHOWN_CHARACTERS], codec.schema.width)
    message = f"channel {codec.name!r}: {both_declarations(sent, declared)}: {_message_of(error)}"
    return summarized(WireError(message, hint=f"the receiver's columns are {codec.schema}"), f"a row of {codec.name!r} does not fit")


def _message_of(error: Exception) -> str:
    """Return the message of an error, without its error code."""
    return error.message if isinstance(error, BloomError) else str(error)


def _check_rows(schema: Schema, rows: list[PlainRow], *, may_have_large_numbers: bool) -> None:
    """Raise WireError if hash collisions would make it too slow to put these rows into a table or an index."""
    if not may_have_large_numbers and _cannot_collide(schema):
        return
    # Usually all hashes differ. Finding that out without a list of the keys is faster.
    all_hashes_differ = len(set(map(hash, map(schema.key_of, rows)))) == len(rows)
    if not all_hashes_differ and has_repeated_hashes(keys := list(map(schema.key_of, rows))):
        check_hashes(keys, "keys of rows")
        # The keys are copies, as when several ticks share a frame. They don't spread the rows' hashes, so the values could collide.
        check_hashes(rows, "rows")
    if may_have_large_numbers:
        for numbers in _large_numbers(rows):
            check_hashes(numbers, "numbers in a column")


def _cannot_collide(schema: Schema) -> bool:
    """Return whether the types of the columns rule out a hash flood, provided that no integer has more than 64 bits.

    Nobody can predict the hash of a text, and only about a dozen such integers share a hash. But with two columns of numbers, a peer
    could choose each second number so that all rows have the same hash.
    """
    other_types = [types for column in schema.columns if (types := {*members(column.type)} - {str, bytes, type(None)})]
    return other_types in ([], [{int}])


def clearly_exceed(rows: Sequence[PlainRow], size_bytes: int) -> bool:
    """Return True if the texts of several rows alone are larger than this. False proves nothing.

    For example, 250 replies may share one value of 1 MB, and encoding them together would make 250 copies just to learn their size.
    """
    # One row tells whether it is worth reading all.
    return len(rows) > 1 and len(rows) * text_bytes(rows[len(rows) // 2]) > size_bytes and sum(map(text_bytes, rows)) > size_bytes


def would_be_refused(schema: Schema, rows: list[PlainRow], *, is_fast: bool) -> bool:
    """Return whether a receiver would take these rows in one frame for a hash flood. `is_fast` says that the fast path encoded them."""
    if len(rows) <= _MANY_ROWS:
        return False
    if not is_fast:
        # This test is stricter than the receiver's. It must stay, because replay tokens refer to frames by number.
        return any(map(has_repeated_hashes, (list(map(schema.key_of, rows)), *_large_numbers(rows))))
    try:
        # The fast path can encode a large integer only in a class column.
        _check_rows(schema, rows, may_have_large_numbers=schema.has_class_columns)
    except WireError:
        return True
    return False


def _large_numbers(rows: list[PlainRow]) -> Iterator[list[int]]:
    """For each column that may hold integers of more than 64 bits, yield a list of these integers, without duplicates.

    Smaller integers are harmless, because only about a dozen of them can share a hash.
    """
    for column in zip(*rows, strict=True):
        types = set(map(type, column))
        if int in types and (types != {int} or max(column) >= 2**64 or min(column) <= -(2**64)):
            # To remove duplicates, we compare the integers as strings. A set of the integers themselves would be slowed down by the very
            # collisions that we want to detect.
            by_text = {str(value): value for value in column if type(value) is int and value.bit_length() > 64}
            yield [*by_text.values()]

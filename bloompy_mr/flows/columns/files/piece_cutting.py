"""Cuts a piece of text that pyarrow cannot parse, so that the slow row reader gets only the lines around an odd one."""

from __future__ import annotations

from attrs import evolve

from bloompy_mr.flows.formats.text_pieces import TextPiece
from bloompy_mr.io.line_reader import LineChunk
from bloompy_mr.text.encodings import UNICODE

RETRY_BYTES = 1 << 17
"""The approximate size of a part."""


def smaller_pieces(piece: TextPiece) -> list[TextPiece]:
    """Cut a piece between lines. The result is empty if the piece is small already, or if pyarrow cannot read its encoding."""
    chunk = piece.chunk
    if len(chunk.data) <= 2 * RETRY_BYTES or chunk.form.encoding != UNICODE:
        return []
    parts = []
    begin = 0
    while begin < len(chunk.data):
        end = chunk.data.find(b"\n", begin + RETRY_BYTES) + 1 or len(chunk.data)
        parts.append(evolve(piece, chunk=LineChunk(chunk.start + begin, chunk.data[begin:end], chunk.form)))
        begin = end
    return parts if len(parts) > 1 else []

"""Recognizes compressed files by their first bytes, and decompresses them as a stream. A file may hold several concatenated archives."""

from __future__ import annotations

import bz2
import io
import lzma
import re
import zlib
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, BinaryIO

from bloompy_mr.errors import InputError

PIECE_BYTES = 1 << 16

_COMPRESSION_MAGIC = {
    "gzip": re.compile(rb"\x1f\x8b\x08"),
    # A plain text file could also begin with "BZh". So we also require the magic number of a block or of the end-of-stream mark.
    "bzip2": re.compile(rb"BZh[1-9](?:1AY&SY|\x17rE8P\x90)"),
    "xz": re.compile(rb"\xfd7zXZ\0"),
    # A file begins with a normal frame, or with a skippable frame if pzstd wrote it.
    "zstd": re.compile(rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18"),
}
_BINARY_MAGIC = {
    "a zip archive": re.compile(rb"PK(?:\x03\x04|\x05\x06)"),
    "a 7z archive": re.compile(rb"7z\xbc\xaf\x27\x1c"),
    "a rar archive": re.compile(rb"Rar!\x1a\x07"),
    "a tar archive": re.compile(rb"(?=[^\0]{1,107}\0).{257}ustar[\0 ]", re.DOTALL),
    "an lz4 archive": re.compile(rb"\x04\x22\x4d\x18"),
    "an lzma archive": re.compile(rb"\x5d\0\0.{2}(?:\xff{8}|.{5}\0{3})", re.DOTALL),
    "a compress (.Z) archive": re.compile(rb"\x1f\x9d"),
    "a PDF document": re.compile(rb"%PDF-\d"),
    "a Parquet file": re.compile(rb"PAR1\x15"),
    "an Avro file": re.compile(rb"Obj\x01"),
    "a Hadoop sequence file": re.compile(rb"SEQ[\x04-\x06]"),
    "an SQLite database": re.compile(rb"SQLite format 3\0"),
}


_ANY_MAGIC = re.compile(
    b"|".join(b"(?:%s)" % magic.pattern for magic in (*_COMPRESSION_MAGIC.values(), *_BINARY_MAGIC.values())), re.DOTALL
)
"""Matches any of the formats above.

A job may have many files, and most are plain text. This combined pattern rules out all formats for such a file in a single match.
"""


class _GzipDecompressor:
    """Adapts zlib to the interface of the bz2, lzma and zstd decompressors. It checks the length and checksum of a gzip member."""

    def __init__(self) -> None:
        self._inner = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16)

    @property
    def eof(self) -> bool:
        return self._inner.eof

    @property
    def needs_input(self) -> bool:
        return not self._inner.unconsumed_tail

    @property
    def unused_data(self) -> bytes:
        return self._inner.unused_data

    def decompress(self, data: bytes, max_length: int) -> bytes:
        return self._inner.decompress(self._inner.unconsumed_tail + data, max_length)


def compression_of(head: bytes) -> str:
    """Return the compression of a file that begins with `head`: "gzip", "bzip2", "xz", "zstd", or "" for none."""
    return _matching_format(_COMPRESSION_MAGIC, head)


def binary_format_of(head: bytes) -> str:
    """Return a description such as "a zip archive" if `head` is the start of a file in a well-known binary format. Otherwise return ""."""
    return _matching_format(_BINARY_MAGIC, head)


def _matching_format(kinds: Mapping[str, re.Pattern[bytes]], head: bytes) -> str:
    """Return the name of the first format whose pattern matches `head`, or "" if none does."""
    return next((name for name, magic in kinds.items() if magic.match(head)), "") if _ANY_MAGIC.match(head) else ""


class DecompressedStream(io.RawIOBase):
    """A raw stream of a file's decompressed content. It cannot seek, so it can be read only once.

    We don't use `bz2.open` or `lzma.open`, because they silently return only the first archive of a file if the second one is damaged.

    Args:
        packing: the compression, as `compression_of` returns it.
        path: the name of the file, for error messages.

    Attributes:
        offset: the number of compressed bytes read so far.
        size: the number of decompressed bytes produced so far.
    """

    def __init__(self, source: BinaryIO, packing: str, path: str) -> None:
        self.offset = 0
        self.size = 0
        self._source = source
        self._packing = packing
        self._path = path
        self._pending_input = b""  # Bytes that have been read but not yet decompressed.
        self._new_decompressor = _decompressor_factory(packing, path)
        self._decompressor: Any = self._new_decompressor()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        """Decompress into a buffer, and return the number of bytes, or 0 at the end. Raise InputError if the file is damaged."""
        output = b""
        while not output:
            if self._decompressor.eof and not self._start_next_archive():
                return 0
            data = self._read_input() if self._decompressor.needs_input else b""
            input_exhausted = self._decompressor.needs_input and not data
            output = self._decompressed(data, len(buffer))
            if input_exhausted and not output and not self._decompressor.eof:
                raise InputError(
                    f"{self._path} is truncated: its {self._packing} data ends at byte {self.offset:,}, {self._so_far()}",
                    hint="copy or download the file again",
                )
        buffer[: len(output)] = output
        self.size += len(output)
        return len(output)

    def close(self) -> None:
        """Close the stream and the underlying file."""
        self._source.close()
        super().close()

    def _read_input(self) -> bytes:
        """Return the next compressed bytes, or b"" at the end of the file."""
        if pending := self._pending_input:
            self._pending_input = b""
            return pending
        data = self._source.read(PIECE_BYTES)
        self.offset += len(data)
        return data

    def _decompressed(self, data: bytes, length: int) -> bytes:
        """Feed data to the decompressor, and return at most `length` bytes of output. Turn its errors into InputError."""
        try:
            return self._decompressor.decompress(data, length)  # type: ignore[no-any-return]  # the package has no types
        # Each library has its own exception class. Catching them all is safe, because the `try` block only calls the library.
        except Exception as error:
            if isinstance(error, MemoryError) or "memory" in str(error):
                raise InputError(
                    f"there is not enough memory to unpack {self._path} ({error or 'MemoryError'})",
                    hint="allow tasks more memory, as with `bloompy mr tasktracker --memory-mb`, "
                    "or compress the file again without --long or --ultra",
                ) from error
            raise InputError(
                f"{self._path} is damaged: its {self._packing} data cannot be read before byte {self.offset:,}, {self._so_far()} ({error})",
                hint="copy or download the file again",
            ) from error

    def _start_next_archive(self) -> bool:
        """Start the next archive in the file. Return False if there is none."""
        # Skip zeros. A file from a tape or disk may be padded with zeros to fill its last block.
        rest = self._decompressor.unused_data.lstrip(b"\0")
        while not rest and (data := self._read_input()):
            rest = data.lstrip(b"\0")
        if not rest:
            return False
        # Read more, because `rest` may be too short to hold the magic number.
        self._pending_input = rest + self._read_input()
        if compression_of(self._pending_input) != self._packing:
            raise InputError(
                f"{self._path} is damaged: something else follows its {self._packing} data, before byte {self.offset:,}, {self._so_far()}",
                hint="copy or download the file again, or remove what does not belong to it",
            )
        self._decompressor = self._new_decompressor()
        return True

    def _so_far(self) -> str:
        return f"after {self.size:,} bytes of content"


def _decompressor_factory(packing: str, path: str) -> Callable[[], Any]:
    """Return a function that creates a decompressor for the given compression."""
    if packing == "zstd":
        return _zstd(path)
    factories: dict[str, Callable[[], Any]] = {"gzip": _GzipDecompressor, "bzip2": bz2.BZ2Decompressor, "xz": lzma.LZMADecompressor}
    return factories[packing]


def _zstd(path: str) -> Callable[[], Any]:
    """Return a function that creates a zstd decompressor. Raise InputError if this Python was built without zstd."""
    try:
        from compression import zstd
    except ImportError:
        hint = "use a Python that has the module compression.zstd, on this machine and on all TaskTrackers"
        raise InputError(f"{path} is compressed with zstd, which this Python cannot unpack", hint=hint) from None
    # Allow the largest compression window, because `zstd --long=31` uses it.
    _, max_window_log = zstd.DecompressionParameter.window_log_max.bounds()
    return partial(zstd.ZstdDecompressor, options={zstd.DecompressionParameter.window_log_max: max_window_log})

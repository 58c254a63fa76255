"""Protocols, which convert between a (key, value) pair and a line of bytes. Lines do not include their newline.

Any object with `read(line)` and `write(key, value)` is a protocol. A protocol with "Value" in its name writes only the value.
When it reads a line, the key is None. The other protocols put a tab between key and value.
"""

from __future__ import annotations

import ast
import json
import pickle
from abc import ABC, abstractmethod
from typing import Any

from bloompy_mr.data import class_registry
from bloompy_mr.errors import DataError
from bloompy_mr.mrjob.py2 import to_unicode

# Each public protocol combines two base classes. One defines the layout of the line. The other is a codec, which encodes a single key or
# value.


class _Codec(ABC):
    """Converts one key or value to bytes and back. The bytes should contain neither tabs nor newlines."""

    @abstractmethod
    def _loads(self, data: bytes) -> Any: ...

    @abstractmethod
    def _dumps(self, value: Any) -> bytes: ...


class _KeyValueProtocol(_Codec):
    """The line layout "key TAB value", in which both parts are required."""

    _last: tuple[bytes | None, Any] = (None, None)  # the most recent key, as (encoded, decoded)

    def read(self, line: bytes) -> tuple[Any, Any]:
        """Return the key and the value of a line."""
        key, tab, value = line.partition(b"\t")
        if not tab:
            raise ValueError(f"{type(self).__name__} needs a tab between key and value")
        # A reducer reads the same key many times in a row, so the decoded key is cached.
        if key != self._last[0]:
            self._last = key, self._loads(key)
        return self._last[1], self._loads(value)

    def write(self, key: Any, value: Any) -> bytes:
        """Return the line for a key and a value."""
        return self._dumps(key) + b"\t" + self._dumps(value)


class _ValueOnlyProtocol(_Codec):
    """The line layout in which the whole line is the value, and there is no key."""

    def read(self, line: bytes) -> tuple[None, Any]:
        """Return None as the key, and the decoded line as the value."""
        return None, self._loads(line)

    def write(self, key: Any, value: Any) -> bytes:
        """Return the line for a value."""
        return self._dumps(value)


class _PlainPairProtocol(_Codec):
    """The line layout "key TAB value", in which a part may be missing."""

    def read(self, line: bytes) -> tuple[Any, Any]:
        """Split a line at its first tab, and return the key and the value. Without a tab, the value is None."""
        key, tab, value = line.partition(b"\t")
        return self._loads(key), self._loads(value) if tab else None

    def write(self, key: Any, value: Any) -> bytes:
        """Return the line for a key and a value. If either is None, leave it out together with the tab.

        Raises:
            DataError: the line has both parts, and contains a newline, so that its rest would be read as another pair.
        """
        line = b"\t".join(self._dumps(part) for part in (key, value) if part is not None)
        if b"\n" in line and key is not None and value is not None:
            hint = "use JSONProtocol, which escapes it; to write several lines, yield a pair for each"
            raise DataError(f"the line {line!r:.200} contains a line break, so a reader would take it for several pairs", hint=hint)
        return line


class _JsonCodec(_Codec):
    """Encodes as JSON, with a fast path for integers."""

    def _loads(self, data: bytes) -> Any:
        # Most values are counts. A number with a leading zero goes to the JSON parser, which rejects forms such as 007.
        if data.isdigit() and data[0] != ord("0"):
            return int(data)
        return json.loads(data.decode())

    def _dumps(self, value: Any) -> bytes:
        return b"%d" % value if type(value) is int else json.dumps(value).encode()


class _PickleCodec(_Codec):
    """Encodes as a pickle, with backslash escapes for tabs, newlines and other unprintable bytes."""

    def __init__(self) -> None:
        # pickle looks classes up in their modules, so the classes that were sent with the job must be added there.
        class_registry.current().publish()

    def _loads(self, data: bytes) -> Any:
        return pickle.loads(data.decode("unicode_escape").encode("latin-1"))

    def _dumps(self, value: Any) -> bytes:
        return pickle.dumps(value).decode("latin-1").encode("unicode_escape")


class _ReprCodec(_Codec):
    """Encodes as a Python literal."""

    def _loads(self, data: bytes) -> Any:
        return ast.literal_eval(data.decode())

    def _dumps(self, value: Any) -> bytes:
        return repr(value).encode()


class _TextCodec(_Codec):
    """Encodes a str as UTF-8. Decoding falls back to Latin-1 if the bytes are not valid UTF-8."""

    def _loads(self, data: bytes) -> str:
        return to_unicode(data)

    def _dumps(self, value: Any) -> bytes:
        if not isinstance(value, str):
            raise TypeError(f"{type(self).__name__} writes only str, not {type(value).__name__}")
        return value.encode()


class _BytesCodec(_Codec):
    """Passes bytes through unchanged."""

    def _loads(self, data: bytes) -> bytes:
        return data

    def _dumps(self, value: Any) -> bytes:
        if not isinstance(value, bytes):
            raise TypeError(f"{type(self).__name__} writes only bytes, not {type(value).__name__}")
        return value


class JSONProtocol(_KeyValueProtocol, _JsonCodec):
    """Key and value as JSON. Tuples come back as lists. This protocol is the default between steps and for the output."""


class JSONValueProtocol(_ValueOnlyProtocol, _JsonCodec):
    """The value as JSON."""


class PickleProtocol(_KeyValueProtocol, _PickleCodec):
    """Key and value as escaped pickles. Reading a pickle can run any code, so read only what you trust."""


class PickleValueProtocol(_ValueOnlyProtocol, _PickleCodec):
    """The value as an escaped pickle."""


class ReprProtocol(_KeyValueProtocol, _ReprCodec):
    """Key and value as Python literals."""


class ReprValueProtocol(_ValueOnlyProtocol, _ReprCodec):
    """The value as a Python literal."""


class TextProtocol(_PlainPairProtocol, _TextCodec):
    """Key and value as text in UTF-8. It reads invalid UTF-8 as Latin-1."""

    def read(self, line: bytes) -> tuple[Any, Any]:
        """Return the key and the value of a line. Without a tab, the value is None. As in mrjob, the whole line has one encoding."""
        key, tab, value = self._loads(line).partition("\t")
        return key, value if tab else None


class TextValueProtocol(_ValueOnlyProtocol, _TextCodec):
    """The whole line as text in UTF-8. It reads invalid UTF-8 as Latin-1. It is the default for the input."""


class BytesProtocol(_PlainPairProtocol, _BytesCodec):
    """Key and value as raw bytes."""


class BytesValueProtocol(_ValueOnlyProtocol, _BytesCodec):
    """The whole line as raw bytes."""


# mrjob's other names for these protocols. mrjob has a variant for each JSON library; here, all variants are the same class.
RawProtocol = TextProtocol
RawValueProtocol = TextValueProtocol
StandardJSONProtocol = SimpleJSONProtocol = RapidJSONProtocol = UltraJSONProtocol = JSONProtocol
StandardJSONValueProtocol = SimpleJSONValueProtocol = RapidJSONValueProtocol = UltraJSONValueProtocol = JSONValueProtocol

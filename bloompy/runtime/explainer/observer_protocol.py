"""The protocol by which observers such as `bloompy ui` ask a node about itself. `runtime/observing/introspection.py` computes the answers.

Questions use the node's ordinary transport. So they need no extra port, and the cluster's secret protects them like any other message.
Questions bypass the program, and cause no tick.

A question is a row of the channel "node:ask". No program can declare that channel, because its name contains a colon.
A node that does not know this protocol rejects the row, as it rejects any row of an undeclared channel.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

import msgspec

from bloompy.base.caller_context import callers_context
from bloompy.base.traceback_logger import traceback_logger
from bloompy.errors import BloomError
from bloompy.language.ir.program import Collection, Program
from bloompy.runtime.interfaces import Codec, Receiver, Transport
from bloompy.schema import PlainRow, parse_schema

_LOG = traceback_logger("bloompy.node")


ASK = "node:ask"
ANSWER = "node:answer"
MESSAGES = {
    ASK: "@node: str, client: str, no: int -> question: str, given: tuple",
    ANSWER: "@client: str, no: int -> answer: bytes",
}
"""The schemas of the two channels.

`given` holds the arguments of the question, as (name, value) pairs of texts. `answer` is JSON: the result, or `{"error": …, "hint": …}`.
"""

PROGRAM = Program(
    "questions",
    tuple(
        Collection(name, "channel", parse_schema(text, {"str": str, "int": int, "tuple": tuple, "bytes": bytes}.__getitem__))
        for name, text in MESSAGES.items()
    ),
    (),
)
"""A program that declares only these two channels. A codec for questions is built from it."""

_QUESTION_PREFIX = b"\x91\x92\xa8" + ASK.encode()
"""The first bytes of a frame of questions. Observers never mix questions with other messages in one frame.

In MessagePack, these bytes mean a list of one pair, whose first item is the 8-character name of the channel.
"""

type Answer = Callable[[str, Mapping[str, str]], bytes | Callable[[], bytes]]
"""A function from (question, arguments) to a JSON answer. For slow work it returns a function instead, to be run in another thread."""


class IntrospectionReceiver:
    """A `Receiver` that answers frames of questions itself, and forwards all other frames.

    Args:
        receiver: gets the program's own messages.
        transport: sends the answers.
        codec: a function that creates the codec for `PROGRAM`. It is called when the first question arrives.
        answer: computes the answers. If it raises, the error is sent as the answer.
    """

    def __init__(self, receiver: Receiver, transport: Transport, codec: Callable[[], Codec], answer: Answer) -> None:
        self._receiver = receiver
        self._transport = transport
        self._make_codec = codec
        self._answer = answer
        self._codec: Codec | None = None

    def receive(self, peer: str, frame: bytes) -> None:
        """Answer a frame of questions, or forward any other frame."""
        if frame.startswith(_QUESTION_PREFIX):
            self._answer_frame(peer, frame)
        else:
            self._receiver.receive(peer, frame)

    def refuse(self, peer: str, reason: str, error: Exception) -> None:
        """Forward the report of a rejected frame or message."""
        self._receiver.refuse(peer, reason, error)

    def _answer_frame(self, peer: str, frame: bytes) -> None:
        """Decode a frame of questions, and answer each one."""
        if self._codec is None:
            self._codec = self._make_codec()
        try:
            rows_by_channel = self._codec.decode(frame, lambda reason, error: self.refuse(peer, reason, error))
            for _, rows in rows_by_channel:
                for _, client, number, question, pairs in rows:
                    # A "window" question downloads the recording. The download comes in several parcels, and we log only the first request.
                    if question == "window" and "parcel" not in _texts(pairs):
                        _LOG.info("%s asks for the recording of this node: %.200s", peer, _texts(pairs))
                    answer = answer_or_error(lambda question=question, pairs=pairs: self._answer(question, _texts(pairs)))  # type: ignore[misc]
                    self._send_when_ready(client, number, answer)
        except Exception as error:  # nothing that a peer sends may end the node
            self.refuse(peer, "malformed", error)

    def _send_when_ready(self, client: str, number: int, answer: bytes | Callable[[], bytes]) -> None:
        """Send an answer. If the answer is still a function, run it in a new thread, and send its result from the event loop."""
        if isinstance(answer, bytes):
            self._send(client, number, answer)
            return
        loop = asyncio.get_running_loop()

        def work() -> None:
            result = answer_or_error(answer)
            with suppress(RuntimeError):  # the node has ended meanwhile
                loop.call_soon_threadsafe(self._send, client, number, result)

        try:
            threading.Thread(target=callers_context().run, args=(work,), name="bloompy answer", daemon=True).start()
        except RuntimeError as error:
            self._send(client, number, as_json({"error": f"the node has no thread left to answer: {error}", "hint": "ask again later"}))

    def _send(self, client: str, number: int, answer: bytes) -> None:
        """Send the JSON answer to the question with this number. If the answer does not fit into a frame, send an error instead."""
        assert self._codec is not None

        def too_long(channel: str, row: PlainRow, error: Exception) -> None:
            # The check ends the recursion if even the error does not fit.
            if answer is not _TOO_LONG:
                self._send(client, number, _TOO_LONG)

        for frame in self._codec.encode({ANSWER: [(client, number, answer)]}, self._transport.frame_bytes, too_long):
            self._transport.send(client, frame)


def answer_or_error[T](answer: Callable[[], T]) -> T | bytes:
    """Return the result of calling `answer`. If it raises, return the error as JSON."""
    try:
        return answer()
    except BloomError as error:
        return as_error(error)
    except Exception as error:  # a view may be a user's function, and must not end the node
        _LOG.exception("a question about this node failed")
        return as_json({"error": f"{type(error).__name__}: {error}"})


def as_error(error: BloomError) -> bytes:
    """Return the JSON answer that reports an error and its hint."""
    return as_json({"error": error.message, "hint": error.hint})


def as_json(value: Any) -> bytes:
    """Encode a value as JSON."""
    try:
        return msgspec.json.encode(value)
    except UnicodeEncodeError:  # msgspec rejects lone surrogates, which file names can contain; `json` escapes them
        import json

        return json.dumps(value, default=str).encode()


_TOO_LONG = as_json({"error": "the answer is longer than a message may be", "hint": "raise the frame limit of this node"})


def _texts(pairs: tuple[Any, ...]) -> dict[str, str]:
    """Convert the (name, value) pairs of a question to a dict of texts."""
    return {str(name): str(value) for name, value in pairs}

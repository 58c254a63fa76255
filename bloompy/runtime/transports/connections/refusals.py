"""The message with which a listener tells a caller why it ends a handshake. It takes the place of the listener's next message."""

from __future__ import annotations

from msgspec import MsgspecError, msgpack

from bloompy.base.human_readable_text import printable
from bloompy.errors import AuthenticationError, BloomError, CertificateError, IncompatibleVersion, TransportError, WireError
from bloompy.runtime.transports.own_account import OtherAccount

TOO_MANY_CONNECTIONS = "the server has too many connections"
"""The beginning of the reason with which a full server refuses a caller."""
CONNECTIONS_HINT = "close clients that you do not need, or raise the server's --max-connections (max_connections=) and `ulimit -n`"
_REFUSED = b"refused"
_TEXT_BYTES = 480
_OTHER_ACCOUNT = "account"
"""Stands for `OtherAccount` in a refusal, because that error shares its code with its base class."""


def refusal(error: BloomError) -> bytes:
    """Return the message that reports an error to the caller."""
    code = _OTHER_ACCOUNT if type(error) is OtherAccount else error.code
    return _REFUSED + msgpack.encode((code, _shortened(error.message), _shortened(error.hint or "")))


def raise_if_refusal(message: bytes) -> None:
    """If the message is a `refusal`, raise the error in it. A refusal is not authenticated, so we display its text but never rely on it."""
    if not message.startswith(_REFUSED):
        return
    try:
        code, reason, hint = msgpack.decode(message[len(_REFUSED) :], type=tuple[str, str, str])
    except (MsgspecError, UnicodeDecodeError) as error:  # msgspec does not wrap the error for invalid UTF-8 in a str
        raise WireError(f"malformed refusal: {error}") from None
    classes_by_code = {error_class.code: error_class for error_class in (AuthenticationError, CertificateError, IncompatibleVersion)}
    classes_by_code[_OTHER_ACCOUNT] = OtherAccount
    raise classes_by_code.get(code, TransportError)(f"it refuses: {printable(reason)}", hint=printable(hint) or None)


def _shortened(text: str) -> str:
    """Truncate the reason or the hint, so that the whole refusal stays within `HELLO_BYTES`."""
    return text.encode(errors="replace")[:_TEXT_BYTES].decode(errors="ignore")

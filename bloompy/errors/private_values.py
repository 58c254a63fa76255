"""Keeps the private values of a program out of the errors that its server logs, shows or sends.

Nobody can tell which part of a text is private: `int(password)` quotes its argument, and a user's exception may say anything. So the whole
text of an error is withheld, unless the error is of a kind that describes the server rather than its rows.
"""

from __future__ import annotations

from bloompy.errors import (
    AuthenticationError,
    BloomError,
    GroupMismatch,
    IncompatibleVersion,
    InvariantViolation,
    KeyConflict,
    MissingRow,
    ParameterError,
    RuleError,
    StoreError,
    TransportError,
    UsageError,
)
from bloompy.errors.rule_notes import rule_note

WITHHELD = "the details are withheld, because the program has private values"

_ABOUT_THE_SERVER = (
    AuthenticationError,
    GroupMismatch,
    IncompatibleVersion,
    ParameterError,
    RuleError,
    StoreError,
    TransportError,
    UsageError,
    MemoryError,
    OSError,
)
"""These errors quote no rows, unless a rule has raised them, they pass on an error that does, or they have a `summarized` form."""
_SYSTEMS = ("bloompy_paxos", "bloompy_fs", "bloompy_mr")
"""The same goes for the errors that these packages define, such as `LostStore` and `ReplicasDiffer`."""
_WITHOUT_PLAIN_TEXT = (BaseExceptionGroup, SyntaxError, UnicodeError)
"""The text of these errors consists of several arguments."""
_SUMMARY = "_summary_without_values"


def summarized[E: BloomError](error: E, summary: str) -> E:
    """Note that an error quotes values, and that `summary` describes the problem without them. Return the error."""
    setattr(error, _SUMMARY, summary)
    return error


def may_quote_values(error: BaseException) -> bool:
    """Return whether the text of an error may show a value of a row or a param."""
    is_about_server = isinstance(error, _ABOUT_THE_SERVER) or _package_of(error) in _SYSTEMS
    if not is_about_server or hasattr(error, _SUMMARY) or rule_note(error):
        return True
    # `raise … from None` hides the context from tracebacks, but the message often repeats its text.
    inner = error.__cause__ or error.__context__
    return inner is not None and (isinstance(inner, BloomError) or bool(rule_note(inner))) and may_quote_values(inner)


def without_values(error: BaseException) -> BaseException:
    """Return a copy of an error that prints its kind, its rules and its traceback, but no values.

    Only our own classes and Python's are sure to print nothing but their message, so any other error becomes a RuntimeError.
    """
    kind = type(error)
    text = f"{getattr(error, _SUMMARY)}; {WITHHELD}" if hasattr(error, _SUMMARY) else WITHHELD
    copy: BaseException
    if _package_of(error) not in ("builtins", "bloompy", *_SYSTEMS) or isinstance(error, _WITHOUT_PLAIN_TEXT):
        copy = RuntimeError(f"{kind.__name__}: {text}")
    elif isinstance(error, BloomError):
        copy = type(error).__new__(type(error))
        vars(copy).update(vars(error), __notes__=[])
        BloomError.__init__(copy, text, hint=error.hint if isinstance(error, StoreError | GroupMismatch) else None)
    else:
        copy = kind.__new__(kind)
        copy.args = (text,)
    if note := rule_note(error) or _note_on_rules(error):
        copy.add_note(note)
    return copy.with_traceback(error.__traceback__)


def _package_of(error: BaseException) -> str:
    return type(error).__module__.partition(".")[0]


def _note_on_rules(error: BaseException) -> str:
    """Return a note like `rule_note` for an error that names its rules only in its message, or "" for any other."""
    if isinstance(error, InvariantViolation):
        return f"in rule {error.rule}"
    if isinstance(error, MissingRow):
        return f"in rule {error.span}"
    # A conflicting row may also be "already there", which is no place.
    if isinstance(error, KeyConflict) and (places := [rule for rule in dict.fromkeys(error.rules) if " at " in rule]):
        return f"in rule {' and '.join(places)}"
    return ""

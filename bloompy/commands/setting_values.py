"""Converts the text of `--set NAME=VALUE` to the type of the param's default."""

from __future__ import annotations

import ast
from contextlib import suppress
from typing import Any

from bloompy.errors import ParameterError

_NOT_A_LITERAL = (ValueError, SyntaxError, TypeError, MemoryError, RecursionError)


def converted_setting(name: str, text: str, default: Any) -> Any:
    """Return the value that `--set name=text` gives a param with this default. Raise ParameterError if the text is not a needed bool."""
    if isinstance(default, str):
        return text
    if isinstance(default, bytes):
        return text.encode()
    if isinstance(default, bool):
        if text.lower() not in ("1", "true", "0", "false"):
            raise ParameterError(
                f"--set {name}={text} does not match the type of the default, {default}", hint=f"write {name}=1 or {name}=0"
            )
        return text.lower() in ("1", "true")
    if isinstance(default, tuple | frozenset) and text.startswith(("(", "[", "{", "set()")):
        with suppress(*_NOT_A_LITERAL):  # A list in `bloompy.toml` arrives in this form.
            if isinstance(items := ast.literal_eval(text), tuple | list | set):
                return tuple(items) if isinstance(default, tuple) else frozenset(items)
    if isinstance(default, tuple | frozenset) and not text.startswith("("):
        item = next(iter(default), None)
        return type(default)(converted_setting(name, part.strip(), item) for part in text.split(",") if part.strip())
    for convert in (int, float, ast.literal_eval):
        with suppress(*_NOT_A_LITERAL):
            return convert(text)
    return text

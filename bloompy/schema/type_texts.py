"""Writes a type as a text that is the same on every Python. Stores hold these texts, so their wording must never change."""

import types
import typing
from typing import Any


def plain_type_text(annotation: Any) -> str:
    """Return the text of a type, without aliases or module names. `Any` gives "", like a column without a type."""
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if annotation is Any:
        return ""
    if annotation is ...:
        return "..."
    if annotation is None or annotation is types.NoneType:
        return "None"
    if origin is typing.Literal:
        return f"Literal[{', '.join(map(repr, arguments))}]"
    if origin is typing.Union:
        return " | ".join(map(plain_type_text, arguments))
    if origin is not None:
        return f"{origin.__name__}[{', '.join(plain_type_text(argument) or 'Any' for argument in arguments)}]"
    return str(getattr(annotation, "__name__", annotation))

"""Reads signatures and annotations in the same way on every Python. No other module may ask `inspect` or `typing` for them.

From 3.14 on, Python evaluates annotations when somebody reads them (PEP 649). They may have names that only type checkers import,
or that the module defines later. The functions of `inspect` then raise NameError, even if the caller needs no annotation.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import Any

if sys.version_info >= (3, 14):
    from annotationlib import Format


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Return the signature of a function or class, even if its annotations cannot be evaluated. Raise as `inspect.signature` does."""
    if sys.version_info >= (3, 14):
        return inspect.signature(function, annotation_format=Format.FORWARDREF)
    return inspect.signature(function)


def annotations_of(owner: Any) -> dict[str, Any]:
    """Return the annotations of a function, or those in the body of a class. Any other object has none.

    Each is a type or the text of a type. A part that Python cannot evaluate yet is a `ForwardRef`.
    """
    if not callable(owner):
        return {}
    if sys.version_info >= (3, 14):
        return inspect.get_annotations(owner, format=Format.FORWARDREF)
    return inspect.get_annotations(owner)

"""Reads signatures and annotations, even if some cannot be evaluated. No other module may ask `inspect` or `typing` for them.

Python evaluates annotations when somebody reads them (PEP 649). They may have names that only type checkers import,
or that the module defines later. The functions of `inspect` then raise NameError, even if the caller needs no annotation.
"""

from __future__ import annotations

import inspect
import typing
from annotationlib import Format
from collections.abc import Callable
from typing import Any


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """Return the signature of a function or class, even if its annotations cannot be evaluated. Raise as `inspect.signature` does."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


def annotations_of(owner: Any) -> dict[str, Any]:
    """Return the annotations of a function, or those in the body of a class. Any other object has none.

    Each is a type or the text of a type. One that Python cannot evaluate yet is a text, as if it had quotes.
    """
    if not callable(owner):
        return {}
    annotations = inspect.get_annotations(owner, format=Format.FORWARDREF)
    undefined = [name for name, annotation in annotations.items() if _has_forward_reference(annotation)]
    texts = inspect.get_annotations(owner, format=Format.STRING) if undefined else {}
    return annotations | {name: texts[name] for name in undefined}


def _has_forward_reference(annotation: Any) -> bool:
    """Return whether Python has failed to evaluate a part of a lazy annotation. A reference that comes from quotes has no owner."""
    if isinstance(annotation, typing.ForwardRef):
        return getattr(annotation, "__owner__", None) is not None
    return any(map(_has_forward_reference, typing.get_args(annotation)))


def type_hints_of(owner: Any, scope: dict[str, Any] | None = None, *, with_notes: bool = False) -> dict[str, Any]:
    """Return the annotations of a function, or of a class and its bases, with all texts evaluated.

    Args:
        owner: the function or class.
        scope: the names that the texts may use. By default, these are the names of the owner's module.
        with_notes: whether to keep `Annotated`.

    Raises:
        NameError: an annotation names something that is not defined. The caller must do without the types, or tell the user.
    """
    return typing.get_type_hints(owner, scope, None if scope is None else {}, include_extras=with_notes)

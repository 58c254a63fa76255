"""Pickles the placeholder that a `lazy` import leaves in a module (PEP 810), so that a worker imports it on first use, as Python would.

Stored jobs refer to `_placeholder` by name.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from operator import itemgetter
from typing import Any

from bloompy.base.lazy_imports import LAZY_IMPORT, resolve_lazy_import
from bloompy.base.user_code.objects import referents
from bloompy.base.user_code.variables import is_importable_from_user


def reduce_lazy_import(placeholder: Any) -> tuple[Any, ...]:
    """Return how to pickle a placeholder, in the form of `__reduce__`.

    The user's own modules are imported now, because workers can't import them. Any other import stays lazy, and so does one that fails.
    """
    path = repr(placeholder).split("'")[1]  # Only the text `<lazy_import 'json.loads'>` tells what a placeholder stands for.
    if is_importable_from_user(path):
        with suppress(Exception):  # An import can raise anything. The task gets the worker's own error if it uses the name.
            return itemgetter(0), ((resolve_lazy_import(placeholder),),)
    # The placeholder of `from json import loads` refers to that of its module.
    if any(type(part) is LAZY_IMPORT for part in referents(placeholder)):
        module, _, name = path.rpartition(".")
        return _placeholder, (f"lazy from {module} import {name}", name)
    # `lazy import xml.dom` and `lazy import xml.sax` bind the same name, so the placeholder stands for both.
    package = path.partition(".")[0]
    siblings = sorted(name for name in getattr(sys, "lazy_modules", ()) if name.startswith(f"{package}."))
    return _placeholder, (f"lazy import {', '.join([*siblings, path])}", package)


def _placeholder(statement: str, name: str) -> Any:
    """Run a lazy import during unpickling, and return the placeholder that it binds to `name`."""
    namespace: dict[str, Any] = {}
    exec(statement, namespace)
    return namespace[name]

"""Lets the scripts here import bloompy's internals under every release, although their modules and classes have been renamed."""

from __future__ import annotations

from pkgutil import resolve_name
from typing import Any


def imported(current: str, *former: str) -> Any:
    """Import `module:name`. If the release in this process lacks the current name, take the first former one that it has."""
    try:
        return resolve_name(current)
    except (ImportError, AttributeError):
        if not former:
            raise
        return imported(*former)

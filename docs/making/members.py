"""Limits the members of each class in the reference to those that `members.toml` lists.

Sphinx would otherwise show every member that has a docstring and no underscore, and we would have to support it permanently.
"""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sphinx.application import Sphinx


def setup(app: Sphinx) -> None:
    """Skip the members that aren't listed."""
    app.connect("autodoc-skip-member", _is_skipped)


@cache
def listed_members() -> dict[str, list[str]]:
    """Return the members of each class, by the name that the class has in the reference."""
    lists = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    return {cls: members.split() for cls, members in lists.items()}


def _is_skipped(app: Sphinx, parent_kind: str, name: str, value: object, is_skipped: bool, options: object) -> bool:
    if is_skipped or parent_kind == "module":
        return is_skipped
    document = app.env.current_document
    return name not in listed_members().get(f"{document.autodoc_module}.{document.autodoc_class}", ())

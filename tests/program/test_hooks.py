"""The helpers and constants that the manual offers to subclasses are marked as hooks, and no others are."""

import re
import tomllib
from inspect import getdoc
from pkgutil import resolve_name
from types import FunctionType

import pytest

from bloompy import Bloom
from bloompy.language.declarations.hooks import is_hook
from bloompy_mr import Flow
from tests.layers.test_public_paths import ROOT, manual
from tests.program.our_programs import our_programs

pytestmark = pytest.mark.slow


def helpers_and_constants(cls):
    """Return the plain names in the body of a class that aren't declarations."""
    return {name for name, member in vars(cls).items() if not name.startswith("_") and (isinstance(member, FunctionType | property) or name.isupper())}


def test_the_hooks_are_the_members_that_the_manual_shows():
    # A flow's methods, like those of `Bloom`, are for callers.
    programs = [cls for cls in our_programs() if cls not in (Bloom, Flow)]
    names = {name for cls in programs for name in helpers_and_constants(cls)}
    hooks = {name for cls in programs for name in helpers_and_constants(cls) if is_hook(cls, name)}

    reference = tomllib.loads((ROOT / "docs/making/members.toml").read_text(encoding="utf-8"))
    shown = {name for path, listed in reference.items() if resolve_name(path) in programs for name in listed.split()}
    pages = [text for page, text in manual().items() if page != "docs/upgrading.md"]
    for text in (*pages, *(getdoc(cls) or "" for cls in programs)):
        for pattern in (r"def (\w+)\(self", r"(?:`|self\.)(\w+)\(", r"\b([A-Z_]+) = "):
            shown.update(re.findall(pattern, text))
    assert hooks == names & shown

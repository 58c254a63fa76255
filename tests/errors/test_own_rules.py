"""The rules of this distribution and of its realistic bugs give nobody a warning."""

from __future__ import annotations

import re
import warnings
from importlib import import_module

import pytest

from bloompy import Bloom
from bloompy.engine.rule_codegen.disk_cache import _pickled, rules_cache_entry
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.program.assembly import all_collections, unstaged_program
from bloompy.program.class_checks import check_lost_updates, check_whole_program
from bloompy.program.rule_methods import compile_rule_methods
from tests.errors.test_codes import PACKAGES, ROOT

pytestmark = pytest.mark.slow

_METHOD = re.compile(r"^    @(rule|invariant|bootstrap|migration)\b", re.MULTILINE)
FOLDERS = [*PACKAGES, "tests/bugs"]
FILES = [path for folder in FOLDERS for path in sorted((ROOT / folder).rglob("*.py")) if _METHOD.search(path.read_text(encoding="utf-8"))]
MODULES = [".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__") for path in FILES]


@pytest.mark.parametrize("name", MODULES)
def test_a_module_with_rules_gives_no_warning(name: str) -> None:
    """Read anew: the class has its rules from the last time."""
    own = [one for one in vars(import_module(name)).values() if isinstance(one, type) and one.__module__ == name]
    classes = [one for one in own if any(isinstance(member, RuleMethod) for member in vars(one).values())]
    assert classes
    with warnings.catch_warnings():
        warnings.simplefilter("error", SyntaxWarning)
        for one in classes:
            assert issubclass(one, Bloom)
            compile_rule_methods(one, all_collections(one), Bloom)
            check_whole_program(one, unstaged_program(one, all_collections(one)))
            check_lost_updates(one, unstaged_program(one, all_collections(one)))


@pytest.mark.parametrize("name", [name for name in MODULES if not name.startswith("tests.")])
def test_the_rules_of_each_class_fit_into_the_cache(name: str) -> None:
    """A failure to pickle is silent, and would make every process compile the class again."""
    for member in vars(import_module(name)).values():
        if isinstance(member, type) and issubclass(member, Bloom) and member.__module__ == name:
            entry = rules_cache_entry(member)
            assert not entry.key or _pickled(entry._parts, compile_rule_methods(member, all_collections(member), Bloom))

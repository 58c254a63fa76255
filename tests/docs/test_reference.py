"""The reference has every public name and every error code. `test_site.py` checks that the site builds."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from typing import Any

import pytest

from bloompy import BloomError
from bloompy.errors import RuleError
from docs.making.commands import commands
from docs.making.core import core_names, summary
from docs.making.docstrings import rest
from docs.making.errors import codes, example_of, raised_by
from docs.making.members import listed_members
from docs.making.names import marked, with_tables
from docs.making.programs import load
from tests.docs.pages import ROOT, blocks
from tests.errors.case_files import made, source, source_of
from tests.errors.test_cases import CASES

PACKAGES = ("bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos")
REFERENCE = {page.name: page.read_text(encoding="utf-8") for page in sorted((ROOT / "docs" / "reference").glob("*.md"))}
CODES = codes()
_DIRECTIVE = re.compile(r"^\.\. (?:auto)?(\w+):: (\S+?)(?:\(.*)?$(?:\n   :exclude-members: (.*)$)?", re.MULTILINE)


def value_of(name: str) -> Any:
    """What a dotted name stands for."""
    try:
        return import_module(name)
    except ModuleNotFoundError:
        above, _, last = name.rpartition(".")
        return getattr(value_of(above), last)


@cache
def documented() -> dict[str, Any]:
    """What the reference has an entry for, by the name that the page gives it."""
    found = {}
    for kind, name, left_out in _DIRECTIVE.findall("\n".join(REFERENCE.values())):
        value = found[name] = value_of(name)
        if kind == "module" and f".. automodule:: {name}\n" in "\n".join(REFERENCE.values()):
            own = [one for one, each in vars(value).items() if getattr(each, "__module__", "") == name and each.__doc__ and one[0] != "_"]
            names = set(getattr(value, "__all__", own)) - set(left_out.split(", "))
            found |= {f"{name}.{one}": getattr(value, one) for one in names}
    return found | {f"{error.__module__}.{error.__name__}": error for error in CODES.values()}


def exported() -> Iterator[str]:
    """What modules name in `__all__`; those that only pass on names of others by a second path are left out."""
    for package in PACKAGES:
        for path in sorted((ROOT / package).rglob("__init__.py")):
            if re.search("^__all__ =", path.read_text(encoding="utf-8"), re.MULTILINE):
                module = ".".join(path.parent.relative_to(ROOT).parts)
                yield from (f"{module}.{name}" for name in import_module(module).__all__)


def imported() -> Iterator[str]:
    """What programs on pages and in notebooks import."""
    for page in [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]:
        for block in blocks(page.read_text(encoding="utf-8")):
            if block.language == "python":
                yield from _imports(block.text)
    for notebook in (ROOT / "notebooks").glob("*.ipynb"):
        for cell in json.loads(notebook.read_text(encoding="utf-8"))["cells"]:
            if cell["cell_type"] == "code":
                yield from _imports(re.sub(r"^\s*[%!].*$", "", "".join(cell["source"]), flags=re.MULTILINE))


def _imports(program: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(program)):
        if isinstance(node, ast.ImportFrom) and str(node.module).partition(".")[0] in PACKAGES:
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


@pytest.mark.slow
@pytest.mark.parametrize("names", [exported, imported], ids=lambda names: names.__name__)
def test_every_public_name_has_an_entry(names: Any) -> None:
    there = documented()
    values = {id(value) for value in there.values() if not isinstance(value, str | int | None)}
    wanted = set(names())
    assert len(wanted) > 50
    assert sorted(name for name in wanted if name not in there and id(value_of(name)) not in values) == []


def test_the_site_shows_names_that_are_imported_on_demand() -> None:
    modules = load()
    assert "bloompy.runtime.stores" in {module.__name__ for module in modules}
    assert [f"{one.__name__}.{name}" for one in modules for name in getattr(one, "__all__", ()) if name not in vars(one)] == []


@pytest.mark.slow
@pytest.mark.parametrize(("name", "least"), [("testing.md", 150), ("fs.md", 50)])
def test_the_tables_of_a_long_page_link_to_every_name_on_it(name: str, least: int) -> None:
    load()
    page = REFERENCE[name]
    entries = [name for _, name, _ in _DIRECTIVE.findall(page)]
    assert sorted(marked(page)) == sorted(entries)
    linked = re.findall(r"^\| {py:obj}`\w+ <(.*)>` \| \S.* \|$", with_tables(page), re.MULTILINE)
    assert len(linked) > least
    assert [name for name in linked if name.rpartition(".")[0] not in entries and name not in entries] == []


def test_a_table_of_names_says_what_each_is_for() -> None:
    load()
    assert "| {py:obj}`check_global <bloompy.testing.check_global>` | Run a program on random networks" in with_tables(
        REFERENCE["testing.md"]
    )


def test_a_table_of_names_has_none_that_the_page_leaves_out() -> None:
    load()
    assert "error_of <" not in with_tables(REFERENCE["fs.md"])


@pytest.mark.slow
def test_every_core_name_has_an_entry_and_a_summary_of_one_sentence() -> None:
    names = list(core_names(REFERENCE["core.md"]))
    assert len(set(names)) == len(names) > 100
    members = {f"{cls}.{member}" for cls, several in listed_members().items() for member in several}
    assert {f"{module}.{name}" for module, name in names} - members - documented().keys() == set()
    assert [name for module, name in names if not summary(module, name).endswith(".") or ". " in summary(module, name)] == []


@pytest.mark.slow
def test_the_listed_members_belong_to_classes_of_the_reference() -> None:
    assert listed_members().keys() - documented().keys() == set()
    assert [f"{cls}.{name}" for cls, names in listed_members().items() for name in names if not hasattr(value_of(cls), name)] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variable", "cls"),
    [("sim", "bloompy.sim.Simulation"), ("model", "bloompy.testing.model_checker.Model"), ("node", "bloompy.sim.SimNode"), ("node", "bloompy.Node")],
)
def test_the_reference_lists_the_methods_that_the_guides_call(variable: str, cls: str) -> None:
    guides = "\n".join(page.read_text(encoding="utf-8") for page in (ROOT / "docs").glob("*.md"))
    called = {name for name in re.findall(rf"\b{variable}\.(\w+)\(", guides) if hasattr(value_of(cls), name)}
    assert called
    assert called - set(listed_members()[cls]) == set()


@pytest.mark.parametrize(
    ("section", "expected"),
    [
        ("Returns:\n    the `row`.", ":returns:\n    the ``row``."),
        ("Returns:\n    a pair: the key,\n    and the value.", ":returns:\n    a pair: the key,\n    and the value."),
        ("Returns:\n    a row.\n\nRaises:\n    KeyError: no row.", ":returns:\n    a row.\n\nRaises:\n    KeyError: no row."),
        ("Example:\n    a = 1\n\n    b = 2\n\nMore.", "Example:\n\n.. code-block:: python\n\n    a = 1\n\n    b = 2\n\nMore."),
    ],
)
def test_returns_becomes_a_field_and_an_example_becomes_code(section: str, expected: str) -> None:
    assert "\n".join(rest(f"Summary.\n\n{section}".split("\n"))) == f"Summary.\n\n{expected}"


def test_every_error_code_stands_once_in_the_reference() -> None:
    asked = [prefix for group in re.findall("<!-- codes (.*) -->", REFERENCE["errors.md"]) for prefix in group.split()]
    assert {code: [prefix for prefix in asked if code.startswith(prefix)] for code in CODES if sum(map(code.startswith, asked)) != 1} == {}


@pytest.mark.slow
@pytest.mark.parametrize("error", CODES.values(), ids=CODES)
def test_an_error_says_what_it_means_and_what_to_do(error: type[BloomError]) -> None:
    assert error.__doc__
    meaning, *more = error.__doc__.split("\n\n")
    assert meaning
    assert more, "a second paragraph tells the remedy"
    assert not re.match(r"\s*\w+:\n", more[0])


@pytest.mark.slow
@pytest.mark.parametrize("error", [error for error in CODES.values() if example_of(error)], ids=lambda error: error.code)
def test_the_example_of_an_error_raises_it(error: type[BloomError]) -> None:
    assert type(raised_by(example_of(error))) is error


# --- misleading rules -------------------------------------------------------------------------------------------

_SECTION = REFERENCE["errors.md"].partition("## Misleading rules")[2].partition("\n### ")[0]
_COLLECTIONS = "\n".join(line for line in _SECTION.splitlines() if " = table(" in line)
REFUSALS = [tuple(map(str.strip, line.split("|")[1:-1])) for line in _SECTION.splitlines() if line.startswith("| `")]
_ASSIGNMENTS = re.findall(r"`(\w+ = [^`]*)`", _SECTION)
_ROWS = "for h in self.holder for x in self.lease for y in self.lease for j in self.job for d in self.done"


def refusal(text: str) -> str:
    """The error that a class gives; "" if there is none."""
    found, _ = made(text)
    assert found is None or isinstance(found, RuleError), found
    return str(found or "")


def class_with(written: str) -> str:
    """A class with the first thing in a cell of the table: a condition, a head, or the line with which the class begins."""
    written = written.split("`")[1]
    rule = f"self.holder <+ ({written} {_ROWS})" if written.startswith("row(") else f"self.holder <+ (h {_ROWS} if {written})"
    rule = "\n".join([*_ASSIGNMENTS, rule])
    if written.startswith("class "):
        return source(f"self.holder <+ (h {_ROWS})", collections=_COLLECTIONS).replace("class P(Bloom):", written)
    return source(rule, collections=_COLLECTIONS)


@pytest.mark.slow
@pytest.mark.parametrize(("rule", "said", "instead"), REFUSALS, ids=[rule for rule, _, _ in REFUSALS])
def test_a_rule_is_refused_until_its_remedy_is_written(rule: str, said: str, instead: str) -> None:
    assert said in refusal(class_with(rule))
    assert refusal(class_with(instead)) == ""


@pytest.mark.slow
def test_every_misleading_condition_is_in_the_reference() -> None:
    cases = [case for case in CASES.values() if case[1].startswith("MisleadingRule") and "temporary" not in case[1]]
    assert len(cases) > 20
    given = [(rule, refusal(source_of(rule, collections))) for rule, _, collections in cases]
    assert [rule for rule, error in given if not any(said in error for _, said, _ in REFUSALS)] == []


def test_all_options_of_the_plugin_are_on_its_page() -> None:
    plugin = (ROOT / "bloompy" / "testing" / "entry.py").read_text(encoding="utf-8")
    options = set(re.findall(r"--bloompy-[\w-]+", plugin))
    assert options
    assert options - set(re.findall(r"--bloompy-[\w-]+", (ROOT / "docs" / "pytest.md").read_text(encoding="utf-8"))) == set()


def test_every_command_says_what_it_does() -> None:
    assert [context.command_path for context in commands() if not context.command.help] == []

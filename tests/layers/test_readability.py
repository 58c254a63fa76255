"""Checks that our collections have comments, which `bloompy outline` prints, and that the files which comments name exist."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PACKAGES = ("bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos", "docs/playground")
USERS_FILES = {"conftest.py"}
COLLECTION_FUNCTIONS = {"table", "scratch", "channel", "loopback", "periodic", "expired", "stdio", "interface", "lattice"}


def first_name(node: ast.expr) -> str:
    """Return the name with which a call or an attribute begins: "interface" for `interface.input("x")`."""
    return ast.unparse(node).replace("(", ".").partition(".")[0]


def uncommented_collections(source: str) -> Iterator[int]:
    """Yield the line of each declaration that has no comment at its end or in the line above."""
    lines = source.split("\n")
    members = [member for node in ast.walk(ast.parse(source)) if isinstance(node, ast.ClassDef) for member in node.body]
    for node in members:
        if isinstance(node, ast.Assign | ast.AnnAssign) and isinstance(node.value, ast.Call) and first_name(node.value) in COLLECTION_FUNCTIONS:
            has_comment_above = lines[node.lineno - 2].lstrip().startswith("#")
            if not has_comment_above and not any("  # " in line for line in lines[node.lineno - 1 : node.end_lineno]):
                yield node.lineno


@pytest.mark.slow
def test_each_of_our_collections_has_a_comment_that_says_what_a_row_means() -> None:
    files = [path.relative_to(ROOT) for package in PACKAGES for path in sorted((ROOT / package).rglob("*.py"))]
    with_rules = [file for file in files if {"rules", "std"}.intersection(file.parts)]
    assert len(with_rules) > 100
    assert [f"{file}:{line}" for file in with_rules for line in uncommented_collections((ROOT / file).read_text(encoding="utf-8"))] == []


@pytest.mark.parametrize(
    ("body", "lines"),
    [
        ("ask = interface.input('x')", [2]),
        ("ask = interface.input('x')  # A user asks for x.", []),
        ("vote = table('by')", [2]),
        ("# This node has voted.\n    vote = table('by')", []),
    ],
)
def test_a_missing_comment_is_noticed(body: str, lines: list[int]) -> None:
    assert list(uncommented_collections(f"class A(Bloom):\n    {body}")) == lines


@pytest.mark.slow
def test_the_files_that_docstrings_and_comments_name_exist() -> None:
    sources = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py")]
    others = [path for directory in ("tests", "benchmarks", "docs/examples") for path in (ROOT / directory).rglob("*.py")]
    known = "\n".join(f"{path}\n" for path in [*sources, *others])
    named = {(path, name) for path in sources for name in re.findall(r"`(?:\.\./)*([\w/]+\.py)`", path.read_text(encoding="utf-8"))}
    assert len(named) > 100
    assert sorted(f"{path.relative_to(ROOT)}: {name}" for path, name in named if f"/{name}\n" not in known and name not in USERS_FILES) == []


def test_the_folders_that_the_docstrings_of_packages_name_exist() -> None:
    guides = [path for package in PACKAGES for path in (ROOT / package).rglob("__init__.py")]
    named = {(path, name) for path in guides for name in re.findall(r"`([\w./]+)/`", path.read_text(encoding="utf-8"))}
    assert len(named) > 20
    assert sorted(f"{path}: {name}" for path, name in named if not any((above / name).is_dir() for above in path.parents)) == []

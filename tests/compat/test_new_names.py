"""A name that we add to a class which users extend must be mangled or documented. Otherwise it could break a subclass."""

from __future__ import annotations

import ast
import re
import sys
import tomllib
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

import bloompy.std
from bloompy import Bloom
from bloompy.program.private_names import is_private
from bloompy_fs import DataNode, SharingNameNode, ZonedNameNode, namenode_class
from bloompy_mr import ExtensibleJobTracker, JobTracker
from bloompy_mr.policies import jobtracker_class
from bloompy_mr.rules.listing_slots import ListingSlots
from bloompy_paxos import ExtensibleStore, ReplicatedKeyValueStore
from bloompy_paxos.rules.wings.failed_requests import FailedRequests
from bloompy_paxos.rules.wings.rollout import Rollout
from bloompy_paxos.rules.wings.verdicts import Verdicts
from tests.program.our_programs import PACKAGES, our_programs

pytestmark = pytest.mark.slow

HERE = Path(__file__).parent


def families() -> dict[str, list[type]]:
    """Return the classes that users extend, grouped with those that a server may combine them with."""
    choices = [("fcfs", 0.0, "late-published"), ("fair", 1.0, "late"), ("capacity", 0.0, "native")]
    standard = {name: getattr(bloompy.std, name) for name in bloompy.std.__all__}
    return {
        "NameNode": [ZonedNameNode, SharingNameNode, namenode_class(partitioned=True), namenode_class(replicated=True, partitioned=True)],
        "DataNode": [DataNode],
        "MultiPaxos": [Verdicts],
        "ReplicatedState": [ExtensibleStore, ReplicatedKeyValueStore, FailedRequests, Rollout],
        "JobTracker": [JobTracker, ExtensibleJobTracker, *(jobtracker_class(*choice) for choice in choices)],
        "TaskTracker": [ListingSlots],
        **{name: [cls] for name, cls in standard.items() if isinstance(cls, type) and issubclass(cls, Bloom)},
    }


def plain_names(classes: list[type]) -> set[str]:
    """Return the names in these classes that do not give way. The scratch of an operation `_probe` is `to__probe`."""
    names = {name for cls in classes for owner in cls.__mro__ for name in vars(owner) if not is_private(owner, name)}
    return {name for name in names - vars(Bloom).keys() if not name.startswith(("_", "to__"))}


def test_each_new_plain_name_is_in_the_manual() -> None:
    kept = tomllib.loads((HERE / "member_names.toml").read_text(encoding="utf-8"))
    docs = HERE.parents[1] / "docs"
    pages = [*docs.glob("extending/*.md"), docs / "reference" / "std.md"]
    documented = {name for page in pages for name in re.findall(r"`(\w+)[`(]", page.read_text(encoding="utf-8"))}
    new = {family: plain_names(classes) - documented - {*kept.get(family, "").split()} for family, classes in families().items()}
    assert not {family: names for family, names in new.items() if names}, "begin these names with two underscores, or document them"


@cache
def class_statements(module: str) -> dict[str, ast.ClassDef]:
    tree = ast.parse(Path(sys.modules[module].__file__).read_text(encoding="utf-8"))
    return {node.name: node for node in tree.body if isinstance(node, ast.ClassDef)}


def written_names(cls: type) -> Iterator[str]:
    """Yield the names in the source of a class body. Unlike `vars`, it has no results that we store in the class, and isn't mangled."""
    statement = class_statements(cls.__module__).get(cls.__name__)
    for member in statement.body if statement else ():
        match member:
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name) | ast.AnnAssign(ast.Name(name)):
                yield name
            case ast.Assign(targets):
                yield from (node.id for target in targets for node in ast.walk(target) if isinstance(node, ast.Name))


def underscored_names() -> set[str]:
    """Return the names with one underscore in our programs and their bases, except for the tables and channels, which may have one."""
    owners = {owner for cls in our_programs() for owner in cls.__mro__ if owner.__module__.partition(".")[0] in PACKAGES}
    members = [(name, vars(owner).get(name)) for owner in owners for name in written_names(owner) if re.match("_[^_]", name)]
    return {name for name, member in members if getattr(member, "kind", None) not in ("table", "channel")}


def test_only_tables_and_channels_get_new_names_with_one_underscore() -> None:
    kept = tomllib.loads((HERE / "member_names.toml").read_text(encoding="utf-8"))["underscored"].split()
    new = underscored_names() - {*kept}
    assert not new, "begin these names with two underscores, or move the helpers out of their classes: see docs/developing/releases.md"
    assert "_work_of" in underscored_names()

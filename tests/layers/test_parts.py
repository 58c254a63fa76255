"""The parts of our servers can be read in order, and their outlines agree with the source of their rules."""

import ast
import inspect
import re
import textwrap
from collections import defaultdict
from functools import cache
from pathlib import Path
from types import FunctionType

import pytest

from bloompy import rule, table
from bloompy.program.outline.report import outline_of
from bloompy.program.outline.usage import Usage
from bloompy_fs import NameNode, namenode_class
from bloompy_mr import JobTracker
from bloompy_paxos import MultiPaxos

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
SERVERS = [NameNode, MultiPaxos, JobTracker]


@cache
def tree_of(function):
    return ast.parse(textwrap.dedent(inspect.getsource(function)))


def mentions(program, owner, function):
    """Yield (name, whether it is written, class) for each `self.name` in a method, and in the helpers that Python would call for it."""
    tree = tree_of(function)
    heads = [node.value.left for node in ast.walk(tree) if isinstance(node, ast.Expr) and isinstance(node.value, ast.Compare)]
    for node in ast.walk(tree):
        if isinstance(node, ast.Expr) and (call := re.fullmatch(r"(\w+)\(self\)", ast.unparse(node))):
            yield from mentions(program, owner, function.__globals__[call[1]])
        if not isinstance(node, ast.Attribute) or ast.unparse(node.value) not in ("self", "super()"):
            continue
        attribute = f"_{owner.__name__}{node.attr}" if re.fullmatch(r"__.*[^_]", node.attr) else node.attr
        bases = program.__mro__ if isinstance(node.value, ast.Name) else program.__mro__[program.__mro__.index(owner) + 1 :]
        base = next((base for base in bases if attribute in vars(base)), None)
        if base is not None and isinstance(vars(base)[attribute], FunctionType) and vars(base)[attribute] is not function:
            yield from mentions(program, base, vars(base)[attribute])
        elif attribute in program.program_ir.by_name:
            yield attribute, node in heads, owner


def rule_methods(program):
    """Yield each rule method that a program runs, with its class."""
    replaced = set()
    for base in program.__mro__:
        for name, member in vars(base).items():
            if hasattr(member, "function") and name not in replaced:
                yield base, member
                if f"super().{name}()" not in inspect.getsource(member.function):
                    replaced.add(name)


@cache
def uses_in_source(program):
    """Return the mentions in each rule method, by (class, method). This reads Python, and no compiled rules."""
    return {(base, member.function.__name__): set(mentions(program, base, member.function)) for base, member in rule_methods(program)}


@pytest.mark.parametrize("program", SERVERS)
def test_writers_and_readers_are_those_in_the_source(program):
    usage = Usage(program)
    listed = defaultdict(set)
    for is_written, statements_by_name in ((True, usage.writers), (False, usage.readers)):
        for name in usage.collections:
            for statement in statements_by_name[name]:
                if statement.rule.scope:
                    listed[statement.author.cls, statement.rule.label.rpartition(".")[2]].add((name, is_written))
    in_source = {method: {(name, is_written) for name, is_written, _ in uses} for method, uses in uses_in_source(program).items()}
    assert listed.keys() <= in_source.keys()
    assert not {method: listed[method] - uses for method, uses in in_source.items() if listed[method] - uses}
    incomplete = [method for method, uses in in_source.items() if uses - listed[method]]
    if program is NameNode:
        # The NameNode drops the statements that only a subclass needs: those that depend on `_ops`, and those of an unread view.
        functions = {(base, member.function.__name__): member.function for base, member in rule_methods(program)}
        unconditional = [name for base, name in incomplete if "self._ops" not in inspect.getsource(functions[base, name])]
        assert sorted(unconditional) == ["paths"]
    else:
        assert not incomplete


@pytest.mark.parametrize("program", SERVERS)
def test_no_part_uses_a_later_one(program):
    """Positions come from the declarations, and uses from the source. A mention in a helper counts for the class that has the helper."""
    declared = [entry for base in reversed(program.__mro__) for entry in vars(base).get("__parts__", {}).items()]
    position = {name: index for index, (_, (classes, _)) in enumerate(declared) for name in classes.split()}
    assert [part.name for part in Usage(program).parts] == [name for name, _ in declared], "list each new class in `__parts__`"
    assert not {name for name, _ in declared} & {base.__name__ for base in program.__mro__}
    owners = {collection.name: collection.owner for collection in program.program_ir.collections}
    uses = {(user.__name__, name) for found in uses_in_source(program).values() for name, _, user in found if name != "dead_letter"}
    assert len(uses) > 300
    assert not [(user, name) for user, name in uses if position[owners[name]] > position[user]]


@pytest.mark.parametrize("program", [NameNode, JobTracker, namenode_class(replicated=True, partitioned=True)])
def test_not_even_an_overridden_helper_leads_to_a_later_part(program):
    assert "later part" not in outline_of(program, None).text


def test_the_manual_has_the_current_picture():
    saved = (ROOT / "docs/pictures/namenode_parts.svg").read_text(encoding="utf-8")
    assert saved.strip() == outline_of(NameNode, None).picture, (
        "bloompy outline bloompy_fs:NameNode --svg > docs/pictures/namenode_parts.svg"
    )


class Quotas(NameNode):
    """Notes who holds a replica. One of our classes has the same name."""

    holder = table("node")

    @rule
    def note_holders(self):
        self.holder <= ((h.node,) for h in self.hold)


def test_a_users_subclass_is_one_more_part():
    assert "10. Quotas (1 rule, 1 collection)\n   Notes who holds a replica.\n   Builds on Files.\n" in outline_of(Quotas, None).text
    assert "Quotas.note_holders" in outline_of(Quotas, "hold").text
    assert "to_rm: scratch of Namespace" in outline_of(Quotas, "to_rm").text
    assert "Operations.naming (generated)" in outline_of(Quotas, "to_rm").text


def test_promised_names_are_offered():
    usage = Usage(NameNode)
    internal = {name for part in usage.parts for name in usage.boundary(part.authors).internal}
    assert "doomed" in internal
    assert internal.isdisjoint(NameNode.__promised__.split())

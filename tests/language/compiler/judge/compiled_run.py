"""Lets bloompy compile a program and run its ticks, through the public interface alone."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from functools import cache

import bloompy
from tests.language.compiler.judge.declarations import CHANGED, COLLECTIONS, DERIVED, PARAMS, Contents, Declaration
from tests.language.compiler.judge.loading import load
from tests.misleading import misleading_rules_accepted


def compiled(text: str) -> tuple[type[bloompy.Bloom], list[str]]:
    """Return the class of the program, and the messages with which bloompy would refuse it as misleading."""
    imports = {"Declared": _base_class(), "rule": bloompy.rule, "row": bloompy.row}
    with warnings.catch_warnings(action="ignore"), misleading_rules_accepted() as errors:
        program = load(text, imports, bloompy.exec_source)
        program()
    return program, [error.message for error in errors]


def compiled_ticks(program: bloompy.Bloom, ticks: list[Contents]) -> Iterator[Contents]:
    """Yield for each tick the rows of the collections that rules write. For the channel, these are the sent rows."""
    for given in ticks:
        for name, rows in given.items():
            collection = getattr(program, name)
            old_rows = set(map(tuple, collection)) if COLLECTIONS[name].kind == "table" else set()
            for old in sorted(old_rows - rows):
                collection.delete(old)
            collection.insert(*sorted(rows - old_rows))
        sent = program.tick().sent
        yield {name: set(map(tuple, getattr(program, name))) for name in CHANGED | DERIVED} | {"wire": set(sent.get("wire", ()))}


@cache
def _base_class() -> type[bloompy.Bloom]:
    lines = ["from bloompy import *", "class Declared(Bloom):"]
    lines += [f"    {name} = {_source_of(declaration)}" for name, declaration in COLLECTIONS.items()]
    lines += [f"    {name} = param({value})" for name, value in PARAMS.items()]
    return bloompy.exec_source("\n".join(lines))["Declared"]


def _source_of(declaration: Declaration) -> str:
    function = "interface.input" if declaration.kind == "input" else declaration.kind
    schema = ("@" if declaration.kind == "channel" else "") + ", ".join(declaration.keys)
    if declaration.values:
        schema += " -> " + ", ".join(declaration.values)
    default = "" if declaration.default is None else f", default={declaration.default}"
    return f"{function}({schema!r}{default})"

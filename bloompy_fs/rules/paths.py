"""The directory tree (`inode`), and an optional view of all full paths (`fqpath`).

BOOM-FS keeps all paths in a recursive view (EuroSys 2010, section 3.1). A request then finds its path with one lookup. But renaming a
directory changes a row for everything below it, and all other requests wait meanwhile.

Our NameNode walks down from the root instead (`Namespace.walk`), so it does not need the view. It maintains `fqpath` only if a rule of a
subclass reads `fqpath`. Otherwise the paths are computed each time Python code reads them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Self

import attrs

from bloompy import Bloom, row, rule, table
from bloompy.base.source_span import Span
from bloompy.errors import UsageError
from bloompy.language.analysis.dependencies import references
from bloompy.language.declarations import CollectionHost, Scratch
from bloompy.language.ir.nodes import Program
from bloompy.schema import Key, parse_schema
from bloompy_fs.common.paths import ROOT, join

NAME = "fqpath"
"""The name of the view of all paths."""


class _OptionalView(Scratch[Any, *tuple[Any, ...]]):
    """A scratch that can be read even if the rules that fill it were removed from the program."""

    def bind(self, name: str, port: CollectionHost) -> Self:
        """Attach this view to a running program. If no rule fills the view, each read computes it from the current inodes."""
        is_maintained = any(statement.head == name for statement in port.program.rules)  # type: ignore[attr-defined]  # port is a Machine
        if is_maintained:
            return super().bind(name, port)
        # Inside a module, both collections have the name of the module as a prefix.
        inode_name = name.removesuffix(NAME) + "inode"
        return super().bind(name, _ComputedPaths(port, inode_name))


class Paths(Bloom):
    """The directory tree, and the full path of each file and directory in it."""

    # The file or directory `fid` has this name in the directory `parent`. `replication` is the number of replicas that each of its chunks
    # should have, and `time` is when it was created.
    inode = table("parent: int, name: str -> fid: int, is_dir: bool, replication: int, time: float", durable=True, packed=True)
    # This full path leads to the inode `fid`.
    fqpath = _OptionalView("scratch", parse_schema("path -> fid, is_dir", dict[str, Any]().__getitem__), Span.of_caller(0))

    @rule
    def paths(self) -> None:
        # The root has the path "/". Every other path is the path of a directory, followed by a name in that directory.
        self.fqpath <= [("/", ROOT, True)]
        self.fqpath <= (row(i, path=join(p.path, i.name)) for p in self.fqpath for i in self.inode(parent=p.fid))


def _paths_if_read(cls: type[Bloom], program: Program) -> Program:
    """Return the program without the rules for `fqpath`, unless another rule reads that view. Cluster invariants count as readers."""
    bases = [base for base in cls.__mro__ if issubclass(base, Bloom) and "_own_rules" in vars(base)]
    statements = [statement for base in bases for method in base._own_rules.values() for statement in method.rules]
    other_statements = (statement for statement in statements if statement.head != NAME)
    if NAME in {reference.collection for statement in other_statements for reference in references(statement, {})}:
        return program
    rules = tuple(statement for statement in program.rules if statement.head != NAME)
    # `bloompy check` must not take the view without rules for a mistake, and `why` must not take it for empty.
    view = attrs.evolve(program.by_name[NAME], optional=True, computed_from="inode")
    collections = (view if collection.name == NAME else collection for collection in program.collections)
    return attrs.evolve(program, collections=tuple(collections), rules=rules)


class PathsWhenAsked(Paths, stages=[classmethod(_paths_if_read)]):
    """Like `Paths`, but `fqpath` is maintained only if a rule reads it."""


class _ComputedPaths:
    """Answers reads of `fqpath` in place of a program that does not maintain this view.

    Its methods are those of a `CollectionHost`. They ignore the argument `collection`, except in error messages.

    Args:
        port: the running program.
        inode: the name of that program's table of inodes.
    """

    def __init__(self, port: CollectionHost, inode: str) -> None:
        self._port = port
        self._inode = inode

    def _compute_paths(self) -> Any:
        """Return all paths, computed by a temporary `Paths` program from a copy of the current inodes."""
        paths = Paths()
        paths.inode.insert(*self._port.rows(self._inode))
        paths.tick()
        return paths.fqpath

    def rows(self, collection: str) -> list[Any]:
        """Return the rows of all paths."""
        return list(self._compute_paths())

    def row(self, collection: str, key: Key) -> tuple[Any, ...] | None:
        """Return the row of one path, or None if the path does not exist."""
        path_row: tuple[Any, ...] | None = self._compute_paths().get(key)
        return path_row

    def count(self, collection: str) -> int:
        """Return the number of paths."""
        return len(self._compute_paths())

    def ask(self, collection: str, columns: Mapping[str, Any]) -> frozenset[Any]:
        """Return the rows that have these values in these columns."""
        return frozenset(self._compute_paths().ask(**columns))

    def stage(self, collection: str, operation: str, rows: tuple[Any, ...]) -> None:
        """Raise UsageError: paths follow from the inodes, so callers cannot change them."""
        raise UsageError(f"{collection} is computed when it is read", hint="change inode")

    def listen(self, collection: str, callback: Callable[[Any], object]) -> None:
        """Raise UsageError: the view is not maintained, so there are no changes to report."""
        raise UsageError(f"{collection} is computed when it is read", hint="use a callback of inode, or read this in a rule of a subclass")

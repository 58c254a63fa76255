"""Lets CPython run the ticks of a program, by calling its rule methods on stand-in collections."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from tests.language.compiler.judge.declarations import COLLECTIONS, INPUTS, PARAMS, Contents, Declaration
from tests.language.compiler.judge.loading import load
from tests.language.compiler.judge.rewriting import BUILTINS, MISSES, Failure, rewritten
from tests.language.compiler.judge.stand_ins import StandIn, row

_MOST_ROUNDS = 50


class KeyConflict(Exception):
    """A table would have two rows with one key. The compiled class must raise bloompy's error of this name."""


class ExpectedTick(NamedTuple):
    """What Python computes for one tick.

    Attributes:
        contents: the rows of each collection. For the channel, these are the rows that the tick must send.
        may_resend: rows that the tick before derived for the channel, too, if only the form of the rule says whether they are standing.
        derives_rows: whether some statement had a row.
        misses: the kinds of places at which a required row was missing.
    """

    contents: Contents
    may_resend: set[tuple[Any, ...]]
    derives_rows: bool
    misses: set[Failure]


def python_ticks(text: str, ticks: list[Contents]) -> Iterator[ExpectedTick]:
    """Yield the result of each tick."""
    program = _PlainProgram(text)
    reads_only_tables = not any(f"self.{name}" in text for name in [*INPUTS, "step"])
    stored: Contents = {name: set() for name in COLLECTIONS}
    earlier_messages: set[tuple[Any, ...]] = set()
    for step, given in enumerate(ticks, start=1):
        stored |= given
        collections = program.fixpoint(stored, step)
        misses = set(MISSES)
        contents = {name: stored[name] | collections[name].written["<="] for name in COLLECTIONS}
        messages = collections["wire"].written["<~"]
        # A standing row is sent once. A row that does not follow without the inputs is certainly not standing.
        repeated = messages & earlier_messages
        if repeated:
            repeated &= program.fixpoint(stored | {name: set() for name in INPUTS}, step)["wire"].written["<~"]
        contents["wire"] = messages - repeated
        earlier_messages = messages
        stored = {name: _next_rows(COLLECTIONS[name], contents[name], collections[name]) for name in COLLECTIONS}
        derives_rows = any(rows for collection in collections.values() for rows in collection.written.values())
        yield ExpectedTick(contents, set() if reads_only_tables else repeated, derives_rows, misses)


def _next_rows(declaration: Declaration, rows: set[tuple[Any, ...]], collection: StandIn) -> set[tuple[Any, ...]]:
    """Return the rows with which a collection begins the next tick."""
    written = collection.written
    if declaration.kind != "table":
        return written["<+"]
    width = len(declaration.keys)
    deleted = written["<-"] | {new[:width] for new in written["<+-"]}
    rows = {old for old in rows if old not in deleted and old[:width] not in deleted} | written["<+"] | written["<+-"]
    if len({values[:width] for values in rows}) < len(rows):
        raise KeyConflict
    return rows


@lru_cache(maxsize=8)
def _code_of(source: str, file: str) -> CodeType:
    """Compile a rewritten module. The runs of one program on several seeds share the code, but not its globals."""
    return compile(rewritten(source), file, "exec")


class _PlainProgram:
    """An instance of a program's class that has no base class of bloompy."""

    def __init__(self, text: str) -> None:
        self._rule_names: set[str] = set()

        def rule(method: Callable[[Any], None]) -> Callable[[Any], None]:
            self._rule_names.add(method.__name__)
            return method

        def execute(source: str, namespace: dict[str, Any], file: str) -> None:
            exec(_code_of(source, file), namespace)

        declared = type("Declared", (), {"me": "local", **PARAMS})
        self._instance = load(text, {"__builtins__": BUILTINS, "Declared": declared, "rule": rule, "row": row}, execute)()

    def fixpoint(self, stored: Contents, step: int) -> dict[str, StandIn]:
        """Call the rule methods until `view` is complete, and return the collections of the last round.

        Rules read no other collection that `<=` fills. So there are two strata, and the last round computes the upper one.
        """
        view = stored["view"]
        for _ in range(_MOST_ROUNDS):
            collections = {name: StandIn(COLLECTIONS[name], rows) for name, rows in (stored | {"view": view}).items()}
            vars(self._instance).update(collections, step=step)
            MISSES.clear()
            for name in sorted(self._rule_names):
                getattr(self._instance, name)()
            if collections["view"].written["<="] <= view:
                return collections
            view = view | collections["view"].written["<="]
        raise RecursionError("the view grows without an end")

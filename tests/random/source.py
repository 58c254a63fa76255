"""Random programs as data, which prints itself as Python and can be taken apart."""

from __future__ import annotations

from typing import Any

from attrs import evolve, frozen

TYPES = {"i": "int", "s": "str", "f": "float", "u": "Value"}
LATTICES = {"<": "lmin", ">": "lmax", "S": "lset", "B": "lbool", "G": "lbag", "P": "lmap[lmin]"}


@frozen
class Declared:
    """A collection: column types ("i", "s", "f", "u" or a lattice's sign, one a column), how many columns are the key, and its level."""

    name: str
    kind: str
    types: str
    keys: int
    level: int = 0
    durable: bool = False
    typed: bool = False
    default: str = ""

    @property
    def columns(self) -> list[str]:
        """Column names."""
        if self.kind == "periodic":
            return ["no", "time"]
        names = ["line"] if self.kind == "stdio" else list("abcdefgh"[: len(self.types)])
        return ["to", *names[1:]] if self.kind == "channel" else names

    @property
    def text(self) -> str:
        """The declaration as source."""
        # A node sends and stores the user's classes only in columns that declare them.
        is_typed = self.typed or ("u" in self.types and self.kind != "scratch")
        types = {**TYPES, **LATTICES} if is_typed else LATTICES
        columns = [f"{name}: {types[type_]}" if type_ in types else name for name, type_ in zip(self.columns, self.types, strict=True)]
        if self.kind == "channel":
            columns[0] = "@" + columns[0]
        schema = ", ".join(columns[: self.keys]) + (f" -> {', '.join(columns[self.keys :])}" if self.keys < len(columns) else "")
        kind = {"input": "interface.input", "output": "interface.output"}.get(self.kind, self.kind)
        match self.kind:
            case "periodic":
                return f"{self.name} = periodic(2)"
            case "stdio":
                return f"{self.name} = stdio()"
            case "lattice":
                found, durable = LATTICES[self.types], "durable=True" if self.durable else ""
                return f"{self.name} = lattice.{found.replace('[', '(lattice.').replace(']', ', ')}{'' if '[' in found else '('}{durable})"
        options = {"durable": self.durable, "packed": self.kind == "table", "default": self.default}
        arguments = [f'"{schema.strip()}"', *(f"{name}={value}" for name, value in options.items() if value)]
        return f"{self.name} = {kind}({', '.join(arguments)})"


@frozen
class Statement:
    """One rule method's body: lines, and the kind of method."""

    lines: tuple[str, ...]
    kind: str = "rule"


@frozen
class Source:
    """A program that can be printed, and taken apart for shrinking."""

    collections: tuple[Declared, ...]
    statements: tuple[Statement, ...]
    inner: Source | None = None
    header: str = ""
    user_values: tuple[Any, ...] = ()  # what the columns of the type "u" hold

    @property
    def text(self) -> str:
        """As Python source of a class P, whose inner module is a Q."""
        return self._text(1)

    @property
    def reversed_text(self) -> str:
        """The same with all rules in the opposite order."""
        return self._text(-1)

    def _text(self, order: int) -> str:
        inner = self.inner._body("Q", order) if self.inner is not None else []
        return "\n".join([HEADER + self.header, *inner, *self._body("P", order)]) + "\n"

    def _body(self, name: str, order: int) -> list[str]:
        used = " ".join(line for one in self.statements for line in one.lines)
        lines = [f"class {name}(Bloom):", "    limit = param(3)"]
        lines += [f"    {one.text}" for one in self.collections if "." not in one.name]
        if self.inner is not None:
            lines.append("    m = module(Q, limit=2)")
        if "self.shift" in used:
            lines += ["    def shift(self, a):", "        return (a + self.limit) % 5"]
        if "self.twice" in used:
            lines += ["    @staticmethod", "    def twice(a):", "        return 2 * a % 5"]
        for number, statement in list(enumerate(self.statements))[::order]:
            lines += [f"    @{statement.kind}", f"    def r{number}(self):", *(f"        {line}" for line in statement.lines)]
        return lines

    def without(self, number: int) -> Source:
        """The program less one statement."""
        return evolve(self, statements=self.statements[:number] + self.statements[number + 1 :])

    def trimmed(self) -> Source:
        """The program less the collections that it never mentions."""
        used = " ".join(line for one in self.statements for line in one.lines)
        return evolve(self, collections=tuple(one for one in self.collections if f"self.{one.name}" in used))


HEADER = '''from bloompy import Bloom, agg, aggregate, bootstrap, channel, interface, invariant, migration
from bloompy import loopback, module, param, periodic, rule, scratch, stdio, table

def add(a, b):
    return (a + b) % 5

@aggregate
def spread(values):
    return max(values) - min(values)
'''

"""Finds the statements that write and read each collection of a program, and from them how its parts depend on each other."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple

from attrs import frozen

from bloompy.language.analysis.dependencies import references
from bloompy.language.analysis.generated_collections import SourceProgram
from bloompy.language.analysis.written_migrations import without_migration_bookkeeping
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.ir.nodes import Collection, Program, Rule
from bloompy.language.ir.program import plain_name
from bloompy.program.assembly import bottom_scope_name
from bloompy.program.help_texts import promised_names
from bloompy.program.outline.parts import Author, Part, authors_by_name, parts_of, programs_in

if TYPE_CHECKING:
    from bloompy.program.class_protocol import ProgramClass


@frozen(eq=False)
class Statement:
    """One statement of a rule method or invariant.

    Attributes:
        rule: its compiled form, which belongs to `program`.
        author: the class that has it. A generated rule counts for the last class, in reading order, whose collections it uses.
        reads: the collections and named temporaries that it reads, also inside subqueries such as `len(…)`.
    """

    rule: Rule
    program: Program
    author: Author
    reads: tuple[str, ...]


class Boundary(NamedTuple):
    """The collections that concern some classes. Each dict maps the name of a collection to the other classes involved.

    Attributes:
        offered: their collections that other classes read, or that are meant for others: outputs, channels and promised names.
        hooks: their collections that other classes write, and their inputs.
        internal: the rest of their collections.
        written, read: the collections of other classes that they write, and those that they read.
    """

    offered: dict[str, list[Author]]
    hooks: dict[str, list[Author]]
    internal: dict[str, list[Author]]
    written: dict[str, list[Author]]
    read: dict[str, list[Author]]


class Usage:
    """An index of a program's statements by the collections that they write and read.

    Attributes:
        cls: the program. For the result of `replicated` or `partitioned`, it is the class that the user wrote.
        collections, owners: each collection that is not a temporary, and the class that declares it, by its full name.
        writers, readers: the statements that write and read each collection or named temporary.
        parts: the parts that have rules or collections, in reading order.
    """

    def __init__(self, cls: type[ProgramClass]) -> None:
        self.cls = cls = vars(cls)["__group__"].program if "__group__" in vars(cls) else cls
        program = without_migration_bookkeeping(SourceProgram.of(cls.program_ir).program)
        self.collections = {collection.name: collection for collection in program.collections if collection.kind != "temporary"}
        # A collection that a stage has added counts for the program's own class, and `dead_letter` for none.
        self.owners = {name: authors_by_name(cls).get(name, Author("", cls)) for name in self.collections}
        self.owners.pop("dead_letter", None)
        all_parts = parts_of(cls)
        self._reading_order = [author for part in all_parts for author in part.authors]
        self.statements = [*self._statements_of(program), *self._statements_of(cls.cluster_ir)]
        self.writers: dict[str, list[Statement]] = defaultdict(list)
        self.readers: dict[str, list[Statement]] = defaultdict(list)
        for statement in self.statements:
            self.writers[statement.rule.head].append(statement)
            for name in statement.reads:
                self.readers[name].append(statement)
        self._promised = {prefix + name for prefix, inner in programs_in(cls) for name in promised_names(inner)}
        self._sizes = Counter(statement.author for statement in self.statements)
        active = {*self._sizes, *self.owners.values()}
        self.parts = [part for part in all_parts if active.intersection(part.authors)]

    def _statements_of(self, program: Program) -> list[Statement]:
        """Return the statements of a program, without the rules that the compiler adds for subqueries and for the bottom of a lattice."""
        subqueries: dict[str, list[Rule]] = defaultdict(list)
        for rule in program.rules:
            if rule.head and _is_subquery(program.by_name[rule.head]):
                subqueries[rule.head].append(rule)
        statements = []
        for rule in program.rules:
            if rule.head in subqueries or rule.scope.endswith(bottom_scope_name("")):
                continue
            reads: dict[str, None] = {}
            pending = [rule]
            for reader in pending:
                for reference in references(reader, {}):
                    if reference.collection not in reads:
                        reads[reference.collection] = None
                        pending += subqueries.get(reference.collection, ())
            author = authors_by_name(self.cls).get(rule.scope) or self._last_owner([rule.head, *reads])
            statements.append(Statement(rule, program, author, tuple(name for name in reads if name not in subqueries)))
        return statements

    def _last_owner(self, names: Iterable[str]) -> Author:
        owners = (self.owners[name] for name in names if name in self.owners)
        return max(owners, key=self._reading_order.index, default=Author("", self.cls))

    def size(self, authors: Iterable[Author]) -> int:
        """Return how many statements some classes have."""
        return sum(self._sizes[author] for author in authors)

    def statements_in(self, author: Author, method: str) -> list[Statement]:
        """Return the statements that a rule method contributes to the program."""
        definition = vars(author.cls)[method]
        name = definition.function.__name__ if isinstance(definition, RuleMethod) else None
        return [other for other in self.statements if other.author == author and other.rule.label.rpartition(".")[2] == name]

    def boundary(self, authors: Iterable[Author]) -> Boundary:
        """Sort the collections that concern some classes by how they cross the boundary around these classes."""
        inside = set(authors)
        boundary = Boundary({}, {}, {}, {}, {})
        for name, owner in self.owners.items():
            writers = dict.fromkeys(statement.author for statement in self.writers[name])
            readers = dict.fromkeys(statement.author for statement in self.readers[name])
            if owner not in inside:
                if inside.intersection(writers):
                    boundary.written[name] = [owner]
                if inside.intersection(readers):
                    boundary.read[name] = [owner]
                continue
            other_writers = [author for author in writers if author not in inside]
            other_readers = [author for author in readers if author not in inside]
            kind = self.collections[name].kind
            if other_writers or kind == "input":
                boundary.hooks[name] = other_writers
            elif other_readers or kind in ("output", "channel") or name in self._promised:
                boundary.offered[name] = other_readers
            else:
                boundary.internal[name] = []
        return boundary

    def needs(self, part: Part) -> dict[Part, list[str]]:
        """Return the collections of each other part that a part writes or reads."""
        boundary = self.boundary(part.authors)
        used = boundary.written | boundary.read
        needs = {other: [name for name in used if self.owners[name] in other.authors] for other in self.parts}
        return {other: names for other, names in needs.items() if names}

    def with_temporaries(self, statement: Statement) -> list[Statement]:
        """Return a statement, preceded by those that define the named temporaries on which it depends."""
        statements = [statement]
        for reader in statements:
            temporaries = (name for name in reader.reads if name not in self.collections)
            statements += [writer for name in temporaries for writer in self.writers[name] if writer not in statements]
        return statements[::-1]

    def targets(self, statement: Statement) -> list[str]:
        """Return the collections that a statement writes, either itself or by way of the temporary that it defines."""
        heads = [statement.rule.head]
        for head in heads:
            if head not in self.collections:
                heads += [reader.rule.head for reader in self.readers[head] if reader.rule.head not in heads]
        return [head for head in dict.fromkeys(heads) if head in self.collections]


def _is_subquery(collection: Collection) -> bool:
    return collection.kind == "temporary" and not plain_name(collection.name).isidentifier()

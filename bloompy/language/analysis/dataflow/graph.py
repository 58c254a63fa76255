"""Builds the dataflow graph of a program: collections are vertices, rules are arrows, and points of order are red.

A point of order is a place where the result can depend on the order in which messages arrive. The graph can be rendered as SVG, as mermaid,
or as DOT for Graphviz. The notation follows Bud's plots (Alvaro et al., CIDR 2011). A solid arrow takes effect within the tick, a dashed
arrow at the next tick, and a dotted arrow when the message arrives. A sign marks a read that is not monotone: ¬ for negation, Σ for
aggregation, and ? for a read that also gives a result if the row is missing.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from difflib import get_close_matches

from attrs import evolve, field, frozen

from bloompy.base.computed_docs import written_doc
from bloompy.base.human_readable_text import counted
from bloompy.base.markup import svg
from bloompy.base.markup.html_markup import scrollable
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.errors import UsageError
from bloompy.language.analysis.dataflow import drawing, overview_drawing, text_formats, tree_drawing
from bloompy.language.analysis.dataflow.graph_types import DataflowEdge, DataflowGraph, DataflowStatement, Outline, Vertex
from bloompy.language.analysis.dataflow.statements import compiled_statements, merged_arrows, vertex_of, written_side, written_statements
from bloompy.language.analysis.generated_collections import SourceProgram
from bloompy.language.analysis.order import Point, order
from bloompy.language.analysis.written_migrations import without_migration_bookkeeping
from bloompy.language.ir.nodes import Program
from bloompy.language.ir.program import suggestible

__all__ = ["Dataflow"]

_PICTURES = {"graph": drawing.picture, "trees": tree_drawing.picture, "overview": overview_drawing.picture}
_MAX_LISTED_NAMES = 12


@frozen
class Dataflow(DataflowGraph):
    """The dataflow graph of a program, as `Bloom.dataflow` returns it. Notebooks display it as a picture.

    A small program is drawn as a graph, a larger one as trees of statements, and a very large one as an overview of its classes.
    `part` and `around` select what to draw, and `drawn_as` selects the kind of picture.
    """

    layout: str = field(default="", eq=False, repr=False)
    """The argument of `drawn_as`, or "" if the size decides."""
    _outliner: Callable[[str | None], Outline] | None = field(default=None, eq=False, repr=False)
    """Builds the result of `outline`. `Bloom.dataflow` supplies it, because an outline needs the class and not only its compiled rules."""

    @classmethod
    def of(cls, program: Program, points: Iterable[Point] | None = None, *, classes: Iterable[type] = ()) -> Dataflow:
        """Build the dataflow graph of a program.

        Args:
            program: the compiled program.
            points: the points of order to mark. By default, mark all points that the analysis finds.
            classes: the classes whose docstrings an overview quotes.
        """
        source = SourceProgram.of(program)
        program = without_migration_bookkeeping(source.program)
        marked = tuple(order(program, remote=source.remote).points if points is None else points)
        vertices = {collection.name: vertex_of(collection, marked) for collection in program.collections}
        statements = list(compiled_statements(program, vertices, marked))
        arrows = merged_arrows(statements)
        drawn = tuple(_drawn_vertices(program, vertices.values(), _ends(arrows)))
        summaries = {base.__name__: _first_sentence(written_doc(base) or "") for base in classes}
        return cls(program.name, drawn, arrows, written_statements(statements), summaries)

    def part(self, name: str | type) -> Dataflow:
        """Return the statements of one class, module or rule method, with the collections that they read and write.

        Args:
            name: a class, or a name such as "Replication", "net", "condemn" or "Replication.condemn".
                A class stands for the rules in its own body, without inherited ones. A module includes its inner modules.

        Raises:
            UsageError: if no statement belongs to such a class, module or method.
        """
        name = name.__name__ if isinstance(name, type) else name
        _check_is_name(name, "part", "a class, module or method")
        statements = tuple(statement for statement in self.statements if name in statement.selectors)
        if not statements:
            parts = [statement.part for statement in self.statements]
            hint = _name_hint(name, self._selectors(), parts)
            if name in self._collection_names():
                hint = f"{name} is a collection: use .around({name!r}), or --around"
            elif name in self.summaries:
                hint = f"the class {name} has no rules of its own here; {_choices(parts)}"
            raise UsageError(f"{self.subject} has no rules in a class, module or method {name!r}", hint=hint)
        arrows = merged_arrows(statements)
        used = _ends(arrows)
        vertices = tuple(vertex for vertex in self.vertices if vertex.id in used)
        # After `around`, a statement may read collections that are no longer in the graph.
        arrows = _arrows_between(arrows, {vertex.id for vertex in vertices})
        return evolve(self, vertices=vertices, arrows=arrows, statements=statements, selection=(*self.selection, name))

    def around(self, name: str, steps: int = 1) -> Dataflow:
        """Return the subgraph that is at most `steps` arrows away from the collection `name`.

        Its picture shows the statements that write the collection, and then those that read it.

        Raises:
            UsageError: if the graph has no such collection, or if `steps` is not an integer.
        """
        _check_is_name(name, "around", "a collection")
        if not isinstance(steps, int):
            raise UsageError(f"around() got steps={steps!r}, which is not an integer", hint="pass one collection, and a number of arrows")
        names = self._collection_names()
        if name not in names:
            declared = suggestible(names)
            hint = _name_hint(name, declared, declared)
            if name in self._selectors():
                hint = f"{name} is a class, module or method: use .part({name!r}), or --part"
            raise UsageError(f"{self.subject} has no collection {name!r} in its dataflow", hint=hint)
        near = {vertex.id for vertex in self.vertices if vertex.name == name}
        for _ in range(steps):
            near |= _ends(arrow for arrow in self.arrows if near & {arrow.start, arrow.end})
        return evolve(
            self,
            vertices=tuple(vertex for vertex in self.vertices if vertex.id in near),
            arrows=_arrows_between(self.arrows, near),
            statements=_statements_around(self.statements, name, steps),
            selection=(*self.selection, f"around {name}"),
            focus=name,
        )

    def outline(self, name: str | type | None = None) -> Outline:
        """List the parts of the program in reading order, or describe one of its parts, classes, collections or methods.

        For a part or class, the outline shows the collections that it offers, its hooks (the collections that others write), and what it
        uses from others. For a collection, it shows the comment and every rule that writes or reads it, and for a method, the source.
        It always covers the whole program, even after `part` or `around`. In a shell, use `bloompy outline`.

        By default, each class and each inner module is a part. A large program can group its classes with an attribute such as
        `__parts__ = {"Orders": ("Cart Checkout", "Takes orders and payments.")}`, which gives the classes of each part and a sentence
        about it. Subclasses inherit these parts and can add their own. The attribute doesn't change what the program does.

        Args:
            name: a class, or a name such as "Repair", "doomed", "log.decided" or "Replication.condemn". You may leave out the inner
                module if only one has that name. If several things have the same full name, the outline shows them all.

        Raises:
            UsageError: if the name is unknown or ambiguous, or if `__parts__` is malformed.
        """
        if self._outliner is None:
            raise UsageError("an outline needs the class of the program", hint=f"call {self.name}.dataflow().outline()")
        name = name.__name__ if isinstance(name, type) else name
        if name is not None:
            _check_is_name(name, "outline", "a part, class, collection or method")
        return self._outliner(name)

    def drawn_as(self, layout: str) -> Dataflow:
        """Return the same dataflow with a fixed kind of picture, whatever its size.

        Args:
            layout: "graph" has an arrow for each read, "trees" a line for each statement, and "overview" a row for each class or module.

        Raises:
            UsageError: if there is no such layout.
        """
        _check_is_name(layout, "drawn_as", "a layout")
        if layout not in _PICTURES:
            raise UsageError(f"a dataflow has no layout {layout!r}", hint=_choices(_PICTURES))
        return evolve(self, layout=layout)

    def svg(self) -> str:
        """Return the picture as an SVG document."""
        return _PICTURES[self._chosen_layout()](self)

    def mermaid(self) -> str:
        """Return the graph as a mermaid flowchart."""
        return text_formats.mermaid(self)

    def dot(self) -> str:
        """Return the graph in Graphviz's DOT language."""
        return text_formats.dot(self)

    def html(self) -> str:
        """Return the graph as a complete HTML page."""
        title = svg.text(self.title)
        return f"<!doctype html><meta charset='utf-8'><title>{title}</title><h1>{title}</h1>{self.svg()}"

    @fitted_to_stdout
    def __str__(self) -> str:
        if self.focus:
            heading = f"dataflow of {self.subject}: {counted(len(self.statements), 'statement')}"
            return "\n".join([heading, *map(_statement_line, self.statements)])
        lines = [f"{arrow.start} {arrow.operator}{arrow.marks and ' ' + arrow.marks} → {arrow.end}" for arrow in self.arrows]
        return "\n".join([f"dataflow of {self.name}: {len(self.vertices)} collections, {len(self.arrows)} arrows", *lines])

    def _repr_svg_(self) -> str:
        return self.svg()

    def _repr_mimebundle_(self, **options: object) -> dict[str, str]:
        # JupyterLab prefers mermaid to SVG, and HTML to both. Only a picture inside HTML can follow the notebook's theme.
        picture = self.svg()
        return {"text/plain": str(self), "text/html": scrollable(picture), "image/svg+xml": picture, "text/vnd.mermaid": self.mermaid()}

    def _chosen_layout(self) -> str:
        if not self.statements:
            return "graph"  # Only the graph shows collections that no statement uses.
        if self.layout:
            return self.layout
        # Selections are never graphs, so that the notation stays the same while the reader explores a program.
        if not self.selection and drawing.is_readable(self):
            return "graph"
        return "overview" if overview_drawing.is_needed(self) else "trees"

    def _selectors(self) -> set[str]:
        return {selector for statement in self.statements for selector in statement.selectors}

    def _collection_names(self) -> list[str]:
        return sorted({vertex.name for vertex in self.vertices}.union(*(statement.names for statement in self.statements)))


def _statement_line(statement: DataflowStatement) -> str:
    """Return a line such as "Cart.keep: held <= add, ¬remove"."""
    sources = ", ".join(source.marks + source.vertex.label for source in statement.sources)
    return f"{statement.dotted_class_name}.{statement.method}: {statement.target.label} {statement.operator} {sources or 'constant rows'}"


def _first_sentence(docstring: str) -> str:
    paragraph = " ".join(docstring.strip().partition("\n\n")[0].split())
    return re.split(r"(?<=\.) (?=[A-Z])", paragraph)[0]


def _ends(arrows: Iterable[DataflowEdge]) -> set[str]:
    return {vertex_id for arrow in arrows for vertex_id in (arrow.start, arrow.end)}


def _arrows_between(arrows: Iterable[DataflowEdge], vertex_ids: set[str]) -> tuple[DataflowEdge, ...]:
    return tuple(arrow for arrow in arrows if arrow.start in vertex_ids and arrow.end in vertex_ids)


def _drawn_vertices(program: Program, vertices: Iterable[Vertex], used: set[str]) -> Iterable[Vertex]:
    """Yield the vertices of a program's graph. `used` holds the ids of all vertices that an arrow touches."""
    rule_heads = {rule.head for rule in program.rules}
    for vertex in vertices:
        # A collection that no rule mentions is drawn too, except for `dead_letter` and stdio.
        if vertex.id in used or (vertex.name != "dead_letter" and vertex.name not in rule_heads and vertex.kind != "stdio"):
            yield vertex
        written = written_side(vertex)
        if written.id != vertex.id and written.id in used:
            yield written


def _statements_around(statements: Sequence[DataflowStatement], name: str, steps: int) -> tuple[DataflowStatement, ...]:
    """Return the statements on all paths of at most `steps` arrows from the collection `name`, in either direction."""
    near = {name}
    selected: tuple[DataflowStatement, ...] = ()
    for _ in range(steps):
        selected = tuple(statement for statement in statements if near & statement.names)
        sources = {source.vertex.name for statement in selected if statement.target.name in near for source in statement.sources}
        near |= sources | {statement.target.name for statement in selected}
    return selected


def _check_is_name(name: object, method: str, expected: str) -> None:
    if not isinstance(name, str):
        raise UsageError(f"{method}() takes the name of {expected}, but got a value of type {type(name).__name__}", hint="pass a string")


def _name_hint(name: str, known: Iterable[str], choices: Iterable[str]) -> str:
    """Suggest the known names that contain the wrong `name` or resemble it. If there are none, list `choices`."""
    candidates = sorted(known)
    containing = sorted((candidate for candidate in candidates if name and name.lower() in candidate.lower()), key=len)
    near = list(dict.fromkeys([*containing[:3], *get_close_matches(name, candidates)]))
    if not near:
        return _choices(choices)
    return f"did you mean {near[0]}?" + (f" Also similar: {', '.join(near[1:])}" if near[1:] else "")


def _choices(names: Iterable[str]) -> str:
    distinct = list(dict.fromkeys(names))
    if not distinct:
        return "there is nothing to select in this dataflow"
    omitted = len(distinct) - _MAX_LISTED_NAMES
    return f"choose from {', '.join(distinct[:_MAX_LISTED_NAMES])}" + (f" and {omitted} more" if omitted > 0 else "")

"""Builds the dataflow graph of a program: collections are vertices, rules are arrows, and points of order are red.

A point of order is a place where the result can depend on the order in which messages arrive. The graph can be rendered as SVG, as mermaid,
or as DOT for Graphviz. The notation follows Bud's plots (Alvaro et al., CIDR 2011). A solid arrow takes effect within the tick, a dashed
arrow at the next tick, and a dotted arrow when the message arrives. A sign marks a read that is not monotone: ¬ for negation, Σ for
aggregation, and ? for a read that also gives a result if the row is missing.
"""

from __future__ import annotations

from collections.abc import Iterable

from attrs import evolve, frozen

from bloompy.analysis.dataflow import drawing, text_formats
from bloompy.analysis.dataflow.graph_types import DataflowEdge, DataflowGraph, Vertex
from bloompy.analysis.dependencies import references
from bloompy.analysis.generated_collections import SourceProgram
from bloompy.analysis.nonmonotone_reasons import obstacles
from bloompy.analysis.order import Point, order
from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.markup import svg
from bloompy.errors import UsageError
from bloompy.ir.migration_rules import without_migration_bookkeeping
from bloompy.ir.nodes import Program, Rule

_SENT_KINDS = ("channel", "loopback", "stdio")
"""The kinds of collections whose rows are sent. The graph has a separate vertex for their sending side."""
_MARKS = {"negation": "¬", "aggregation": "Σ", "get": "?", "value": "?", "lattice": "⊔"}
"""The sign on an arrow for each kind of read that is not monotone."""


@frozen
class Dataflow(DataflowGraph):
    """The dataflow graph of a program. Notebooks display it as a picture."""

    @classmethod
    def of(cls, program: Program, points: Iterable[Point] | None = None) -> Dataflow:
        """Build the dataflow graph of a program.

        Args:
            program: the compiled program.
            points: the points of order to mark. By default, mark all points that the analysis finds.
        """
        source = SourceProgram.of(program)
        program = without_migration_bookkeeping(source.program)
        marked = tuple(order(program, remote=source.remote).points if points is None else points)
        arrows = tuple(_arrows(program, marked))
        used = {vertex_id for arrow in arrows for vertex_id in (arrow.start, arrow.end)}
        return cls(program.name, tuple(_vertices(program, used, marked)), arrows)

    def around(self, name: str, steps: int = 1) -> Dataflow:
        """Return the subgraph that is at most `steps` arrows away from the collection `name`.

        Raises:
            UsageError: if the graph has no such collection.
        """
        near = {vertex.id for vertex in self.vertices if vertex.name == name}
        if not near:
            hint = did_you_mean(name, [vertex.name for vertex in self.vertices], "name one of its collections")
            raise UsageError(f"{self.name} has no collection {name!r} in its dataflow", hint=hint)
        for _ in range(steps):
            near |= {vertex_id for arrow in self.arrows if near & {arrow.start, arrow.end} for vertex_id in (arrow.start, arrow.end)}
        arrows = tuple(arrow for arrow in self.arrows if arrow.start in near and arrow.end in near)
        return evolve(self, vertices=tuple(vertex for vertex in self.vertices if vertex.id in near), arrows=arrows)

    def svg(self) -> str:
        """Return the graph as an SVG document."""
        return drawing.picture(self)

    def mermaid(self) -> str:
        """Return the graph as a mermaid flowchart."""
        return text_formats.mermaid(self)

    def dot(self) -> str:
        """Return the graph in Graphviz's DOT language."""
        return text_formats.dot(self)

    def html(self) -> str:
        """Return the graph as a complete HTML page."""
        title = svg.text(f"Dataflow of {self.name}")
        return f"<!doctype html><meta charset='utf-8'><title>{title}</title><h1>{title}</h1>{self.svg()}"

    def __str__(self) -> str:
        lines = [f"{arrow.start} {arrow.operator}{arrow.marks and ' ' + arrow.marks} → {arrow.end}" for arrow in self.arrows]
        return "\n".join([f"dataflow of {self.name}: {len(self.vertices)} collections, {len(self.arrows)} arrows", *lines])

    def _repr_svg_(self) -> str:
        return self.svg()

    def _repr_mimebundle_(self, **options: object) -> dict[str, str]:
        return {"text/plain": str(self), "image/svg+xml": self.svg(), "text/vnd.mermaid": self.mermaid()}


# --- the graph --------------------------------------------------------------------------------------------------


def _arrows(program: Program, points: tuple[Point, ...]) -> Iterable[DataflowEdge]:
    """Return the arrows of a program. Rules with the same source, target and operator share one arrow."""
    arrows: dict[tuple[str, str, str], DataflowEdge] = {}
    for rule in program.rules:
        if not rule.head or rule.statement < 0:
            continue
        rule_points = [point for point in points if point.rule == rule and point.rule.span == rule.span]
        for name in dict.fromkeys(reference.collection for reference in references(rule, program.schemas)):
            arrow = _arrow(program, rule, name, rule_points)
            existing = arrows.get((arrow.start, arrow.end, arrow.operator))
            if existing is not None:
                marks = existing.marks + "".join(mark for mark in arrow.marks if mark not in existing.marks)
                rules = existing.rules + tuple(place for place in arrow.rules if place not in existing.rules)
                arrow = evolve(arrow, marks=marks, rules=rules, points=(*existing.points, *arrow.points))
            arrows[arrow.start, arrow.end, arrow.operator] = arrow
    return arrows.values()


def _arrow(program: Program, rule: Rule, name: str, points: Iterable[Point]) -> DataflowEdge:
    """Return the arrow from the collection `name` to the head of `rule`. `points` are that rule's points of order."""
    kinds = [obstacle.kind for obstacle in obstacles(rule, program) if obstacle.collection == name and obstacle.kind in _MARKS]
    point_kinds = [
        point.kind
        for point in points
        if point.collection == name or (point.kind in ("deletion", "replacement", "key", "clock", "remote") and point.collection != name)
    ]
    end = _sent_id(rule.head) if program.by_name[rule.head].kind in _SENT_KINDS else rule.head
    marks = "".join(dict.fromkeys(_MARKS[kind] for kind in kinds))
    return DataflowEdge(name, end, "<=" if rule.operator == "=" else rule.operator, marks, (rule.place,), tuple(point_kinds))


def _sent_id(name: str) -> str:
    """Return the id of the vertex for the sending side of a channel."""
    return f"{name} (sent)"


def _vertices(program: Program, used: set[str], points: tuple[Point, ...]) -> Iterable[Vertex]:
    """Yield the vertices of a program. `used` holds the ids of all vertices that an arrow touches."""
    rule_heads = {rule.head for rule in program.rules}
    for collection in program.collections:
        name = collection.name
        point_count = sum(point.collection == name for point in points)
        dotted_name = name.partition(":")[0] if collection.kind == "temporary" else name
        module = dotted_name.rpartition(".")[0]
        vertex = Vertex(name, name, collection.kind, str(collection.schema), module, point_count)
        # A collection that no rule mentions is drawn too, except for `dead_letter` and stdio.
        if name in used or (name != "dead_letter" and name not in rule_heads and collection.kind != "stdio"):
            yield vertex
        if _sent_id(name) in used:
            yield evolve(vertex, id=_sent_id(name), points=0)

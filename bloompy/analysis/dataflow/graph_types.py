"""The data types of a dataflow graph.

`graph.py` builds the graph, and `drawing.py` and `text_formats.py` render it. A point of order is a place where a
program's result can depend on the order in which messages arrive.
"""

from __future__ import annotations

from attrs import frozen

from bloompy.base.markup import svg
from bloompy.ir.program import plain_name


@frozen
class Vertex:
    """A collection in the graph. A channel has two vertices if the program both sends and receives on it.

    Attributes:
        id: the collection's name, followed by " (sent)" for the sending side of a channel.
        name: the collection's name.
        kind: the collection's kind, such as "table".
        columns: the schema, as text.
        module: the dotted name of the module that declares the collection, or "" for the program itself.
        points: how many points of order concern the collection.
    """

    id: str
    name: str
    kind: str
    columns: str
    module: str
    points: int = 0

    @property
    def short(self) -> str:
        """The name without its module, cut to 40 characters."""
        return svg.clip(plain_name(self.name).removeprefix(f"{self.module}." if self.module else ""), 40)


@frozen
class DataflowEdge:
    """An arrow between two collections: rules read from `start` and write to `end`.

    Attributes:
        start, end: the ids of the two vertices.
        operator: the operator of the rules. Two vertices have a separate arrow for each operator.
        marks: the signs for reads that are not monotone, such as ¬. Empty if all reads are monotone.
        rules: the label and source location of each rule.
        points: the kinds of the points of order on this arrow.
    """

    start: str
    end: str
    operator: str
    marks: str
    rules: tuple[str, ...]
    points: tuple[str, ...] = ()


@frozen
class DataflowGraph:
    """The collections of the program `name`, and the arrows between them."""

    name: str
    vertices: tuple[Vertex, ...]
    arrows: tuple[DataflowEdge, ...]

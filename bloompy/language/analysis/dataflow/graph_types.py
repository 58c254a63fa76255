"""The data types of a dataflow graph.

`graph.py` builds the graph, and the drawing modules and `text_formats.py` render it. A point of order is a place where a
program's result can depend on the order in which messages arrive.
"""

from __future__ import annotations

from collections.abc import Mapping
from html import escape

from attrs import field, frozen

from bloompy.base.markup import svg
from bloompy.base.markup.html_markup import framed, scrollable
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.language.ir.program import plain_name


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

    @property
    def label(self) -> str:
        """The name with its module. A temporary has only the name of its variable."""
        return svg.plain(plain_name(self.name))

    @property
    def is_subquery(self) -> bool:
        """Whether the compiler made this collection for an expression such as `len(…)`."""
        return self.kind == "temporary" and not plain_name(self.name).isidentifier()

    @property
    def is_event(self) -> bool:
        """Whether the rows arrive from outside the rules that read them, as messages, inputs and timers do."""
        return self.kind in ("channel", "loopback", "stdio", "input", "periodic", "expired")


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
class DataflowSource:
    """A collection that a statement reads, with the signs for reads that are not monotone."""

    vertex: Vertex
    marks: str


@frozen
class DataflowStatement:
    """One statement of a rule method.

    Attributes:
        label: "Class.method".
        module: the dotted name of the module that has the statement, or "" for the program itself.
        place: the label and source location.
        is_bootstrap: whether the statement runs only at the start.
        target: the collection that the statement writes.
        operator: the Bloom operator.
        sources: the collections that the statement reads. The first is its trigger: a message or another event, if it reads one.
        arrows: the statement's arrows in the graph, including those of its subqueries.
    """

    label: str
    module: str
    place: str
    is_bootstrap: bool
    target: Vertex
    operator: str
    sources: tuple[DataflowSource, ...]
    arrows: tuple[DataflowEdge, ...]

    @property
    def class_name(self) -> str:
        """The name of the class that defines the method."""
        return self.label.partition(".")[0]

    @property
    def dotted_class_name(self) -> str:
        """The name of the class after that of the module, such as "log.Proposer"."""
        return f"{self.module}.{self.class_name}" if self.module else self.class_name

    @property
    def method(self) -> str:
        """The name of the method."""
        return self.label.rpartition(".")[2]

    @property
    def part(self) -> str:
        """The name of the statement's module, or else of its class."""
        return self.module or self.class_name

    @property
    def selectors(self) -> set[str]:
        """All names by which `Dataflow.part` selects the statement."""
        path = self.module.split(".") if self.module else []
        modules = (".".join(path[: index + 1]) for index in range(len(path)))
        return {self.class_name, self.dotted_class_name, self.method, self.label, f"{self.part}.{self.method}", *modules}

    @property
    def names(self) -> set[str]:
        """The names of the collections that the statement reads or writes."""
        return {self.target.name, *(source.vertex.name for source in self.sources)}

    @property
    def points(self) -> tuple[str, ...]:
        """The kinds of the statement's points of order."""
        return tuple(dict.fromkeys(kind for arrow in self.arrows for kind in arrow.points))


@frozen
class DataflowGraph:
    """The collections of a program, and the arrows between them.

    Attributes:
        name: the name of the program.
        vertices, arrows: the graph.
        statements: the statements behind the arrows.
        summaries: the first sentence of each class's docstring, by the name of the class.
        selection: the steps that selected this part of the program, in words.
        focus: the name of the collection around which this part was selected, or "".
    """

    name: str
    vertices: tuple[Vertex, ...]
    arrows: tuple[DataflowEdge, ...]
    statements: tuple[DataflowStatement, ...] = field(default=(), eq=False, repr=False)
    summaries: Mapping[str, str] = field(factory=dict, eq=False, repr=False)
    selection: tuple[str, ...] = field(default=(), eq=False, repr=False)
    focus: str = field(default="", eq=False, repr=False)

    @property
    def subject(self) -> str:
        """The name of the program and the selected part, such as "Raft (around log)"."""
        return f"{self.name} ({', '.join(self.selection)})" if self.selection else self.name

    @property
    def title(self) -> str:
        """The title of a picture."""
        return f"Dataflow of {self.subject}"


@frozen(repr=False)
class Outline:
    """The result of `Dataflow.outline`, which you can print or display in a notebook.

    Attributes:
        text: what `bloompy outline` prints.
        picture: for the outline of a whole program, its parts as an SVG document. Otherwise it is empty.
    """

    text: str
    picture: str

    @fitted_to_stdout
    def __repr__(self) -> str:
        return self.text

    def _repr_html_(self) -> str:
        return scrollable(self.picture) if self.picture else framed(f"<pre>{escape(self.text)}</pre>")

"""Draws why a row exists, or why it is missing.

The answer of `why` is drawn as a graph. The row that you asked about (the root) is at the bottom, its causes are above, and each node of
the cluster has a column. Each box shows a fact, which is a row at one node and tick, together with the rule that derived the row.
The box also names any rows that had to be absent for the rule to fire. An arrow leads from each cause (premise) to its result.
An arrow between two columns is a message. Dashed arrows show other ways to derive the same row.

The answer of `why_not` is drawn as a tree. It shows the missing row, the rules that could derive it, and which of their conditions were
met.
"""

from __future__ import annotations

import heapq
import textwrap
from collections.abc import Iterator
from typing import TYPE_CHECKING

from attrs import define, evolve, frozen

from bloompy.base.human_readable_text import counted, time_text
from bloompy.base.markup import html_markup, theme
from bloompy.base.markup.svg import document, element, text, text_width, title
from bloompy.base.markup.value_format import cut, one_line
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.inspection.pictures.spacetime import page
from bloompy.inspection.pictures.spacetime_svg import FONT, head

if TYPE_CHECKING:
    from bloompy.engine.provenance.answers import Attempt, Derivation, Fact, Why, WhyNot

SHOWN_FACTS = 60
"""How many rows a picture shows by default. It shows the rows nearest to the root."""

_CHARACTERS = 64  # the longest line in a box
_LINE = 15.0  # the height of a line of text; all lengths are in pixels
_PAD = 6.0  # the padding inside a box
_BETWEEN = 14.0  # the vertical gap between boxes
_GUTTER = 58.0  # the space left of each column, for arrows
_MARGIN = 12.0
_TOP = 40.0  # the space above the first box, for the names of the nodes
_ALTERNATIVES = 3  # how many derivations of one row are shown
_ABSENCES = 3  # how many missing rows of one derivation are shown
_STEP = 22.0  # the indentation of one level of the `why_not` tree


@define(eq=False)
class FactBox:
    """The box that shows one row in the picture.

    Attributes:
        lines: the lines of text, as pairs (CSS class, text).
        x, y: the upper left corner.
        width: the width in pixels. The height follows from the number of lines.
    """

    fact: Fact
    lines: list[tuple[str, str]]
    x: float = 0.0
    y: float = 0.0
    width: float = 0.0

    @property
    def height(self) -> float:
        """The height of the box in pixels."""
        return _LINE * len(self.lines) + 2 * _PAD


class DerivationPicture:
    """A picture that shows why a row exists. Notebooks display it.

    Args:
        why: the answer of `why(…)`.
        limit: how many rows to show.
    """

    def __init__(self, why: Why, limit: int = SHOWN_FACTS) -> None:
        from bloompy.engine.provenance.folding import folded_why

        self._answer = why
        self.why = why = folded_why(why)
        self._subject = one_line(why.with_server_names(why.root.label))
        self.shown = _nearest(why, limit)
        self.nodes = list(dict.fromkeys(sorted(fact.node for fact in self.shown)))
        self.boxes = {fact: FactBox(fact, self._lines(fact)) for fact in _topological_order(why, self.shown)}
        self._place()

    def svg(self) -> str:
        """Return the picture as an SVG document."""
        children = [
            element("rect", class_="sheet", x=0.0, y=0.0, width=self.width, height=self.height),
            *self._names(),
            *(edge for fact in self.boxes for edge in self._edges(fact)),
            *(self._box(box) for box in self.boxes.values()),
            *self._left_out(),
        ]
        about = f"Derivation of {self._subject}"
        return document(self.width, self.height, children, style=theme.picture(), about=about, class_="bloompy")

    def page(self) -> str:
        """Return the picture as a complete HTML page."""
        return page(f"Why {self._subject}", self.svg(), counted(len(self.why.facts), "fact"))

    @fitted_to_stdout
    def text(self) -> str:
        """Return the tree that `why` prints."""
        return str(self._answer)

    def __str__(self) -> str:
        return self.text()

    def __repr__(self) -> str:
        return f"<DerivationPicture of {self._subject}: {counted(len(self.why.facts), 'fact')}>"

    def _repr_html_(self) -> str:
        return html_markup.scrollable(self.svg())

    # -- layout

    def _lines(self, fact: Fact) -> list[tuple[str, str]]:
        """Return the lines of a fact's box as pairs (CSS class, text): the row, its meaning, its node and time, and its derivations."""
        lines = [("ink name", fact.label), ("ink", fact.comment), ("dim", fact.where + f", {time_text(fact.time)}")]
        derivations = self.why.derivations.get(fact, ())
        for i, derivation in enumerate(derivations[:_ALTERNATIVES]):
            lines.append(("dim", ("or " if i else "") + derivation.summary))
            lines += [("wrong", absence.text) for absence in derivation.absences[:_ABSENCES]]
        if len(derivations) > _ALTERNATIVES:
            from bloompy.engine.provenance.answers import at_least

            lines.append(("dim", f"and in {at_least(derivations)}{counted(len(derivations) - _ALTERNATIVES, 'other way')}"))
        if fact not in self.why.derivations:
            lines.append(("dim", "… (not traced further)"))
        return [(style, part) for style, line in lines for part in _wrapped(self.why.with_server_names(line))]

    def _place(self) -> None:
        """Position the boxes, and set the size of the picture. Each node has a column, and no two boxes are side by side."""
        widths = dict.fromkeys(self.nodes, 120.0)
        for box in self.boxes.values():
            widths[box.fact.node] = max([widths[box.fact.node], *(text_width(line, FONT) + 2 * _PAD for _, line in box.lines)])
        x = _MARGIN
        self.columns = {}
        for node in self.nodes:
            x += _GUTTER
            self.columns[node] = (x, widths[node])
            x += widths[node]
        y = _TOP
        for box in self.boxes.values():
            box.x, box.width = self.columns[box.fact.node]
            box.y = y
            y += box.height + _BETWEEN
        left_out = len(self.why.facts) > len(self.boxes)
        self.width = x + _MARGIN
        self.height = y + (_LINE + _PAD if left_out else 0)

    # -- drawing

    def _names(self) -> Iterator[str]:
        """Draw the name of each node above its column."""
        for node in self.nodes:
            x, width = self.columns[node]
            shown = cut(self.why.with_server_names(node), int(width / (0.602 * FONT)))
            place = {"x": x + width / 2, "y": _TOP - 16, "text_anchor": "middle"}
            yield element("text", title(one_line(self.why.with_server_names(node))), text(shown), class_="ink name", **place)

    def _box(self, box: FactBox) -> str:
        """Draw a fact's box. The root has a thick frame, and a fact without premises has a coloured frame."""
        root = box.fact == self.why.root
        has_no_premises = any(not derivation.premises for derivation in self.why.derivations.get(box.fact, ()))
        if root:
            frame = "ink-line"
        elif has_no_premises:
            frame = "ask-line"
        else:
            frame = "life-line"
        rows = [
            element("text", text(line), class_=style, x=box.x + _PAD, y=box.y + _PAD + _LINE * (i + 0.75))
            for i, (style, line) in enumerate(box.lines)
        ]
        place = {"x": box.x, "y": box.y, "width": box.width, "height": box.height, "rx": 5}
        return element(
            "g",
            title(self._tooltip(box.fact)),
            element("rect", class_="sheet", **place),
            element("rect", class_=frame, stroke_width=2 if root else 1.3, **place),
            *rows,
        )

    def _tooltip(self, fact: Fact) -> str:
        """Return a fact's tooltip: its columns, and the rule and variable bindings of each derivation."""
        named = [f"{one_line(name)} = {one_line(value)}" for name, value in zip(fact.columns, map(repr_of, fact.row), strict=False)]
        lines = [fact.label, fact.where, *named]
        for derivation in self.why.derivations.get(fact, ()):
            lines.append(derivation.summary)
            if derivation.rule is not None:
                lines += [f"  {line}" for line in derivation.rule.text.splitlines()]
            lines += [f"  {name} = {repr_of(value)}" for name, value in derivation.bindings]
        return self.why.with_server_names("\n".join(one_line(line) for line in lines))

    def _edges(self, fact: Fact) -> Iterator[str]:
        """Draw the arrows from a fact's visible premises to the fact."""
        for i, derivation in enumerate(self.why.derivations.get(fact, ())[:_ALTERNATIVES]):
            for premise in derivation.premises:
                if premise in self.boxes:
                    yield from self._edge(self.boxes[premise], self.boxes[fact], derivation, i)

    def _edge(self, start: FactBox, end: FactBox, derivation: Derivation, alternative: int) -> Iterator[str]:
        """Draw an arrow from a premise to its result: curved within one node's column, and straight between columns.

        `alternative` is the index of the derivation. The arrows of all derivations but the first are dashed.
        """
        style = "ask-line" if derivation.message is not None else "dim-line"
        dash = "4 3" if alternative else None
        if start.x == end.x:
            x = start.x
            y1 = start.y + start.height / 2
            y2 = end.y + _PAD + _LINE / 2 + 5 * alternative
            bend = x - min(_GUTTER - 8, 14 + abs(y2 - y1) / 8)
            path = f"M{x:g} {y1:g}C{bend:g} {y1:g} {bend:g} {y2:g} {x - 1:g} {y2:g}"
            tail = (bend, y2)
            tip = (x - 1, y2)
        else:
            right = end.x > start.x
            x1 = start.x + (start.width if right else 0)
            x2 = end.x - 1 if right else end.x + end.width + 1
            y1 = start.y + start.height / 2
            y2 = end.y + _PAD + _LINE / 2 + 5 * alternative
            path = f"M{x1:g} {y1:g}L{x2:g} {y2:g}"
            tail = (x1, y1)
            tip = (x2, y2)
        tooltip = derivation.rule.text if derivation.rule is not None else derivation.summary
        tooltip = "\n".join(one_line(line) for line in [derivation.summary, *tooltip.splitlines()])
        yield element("path", title(self.why.with_server_names(tooltip)), class_=style, d=path, stroke_width=1.3, stroke_dasharray=dash)
        yield head(tail, tip, style.removesuffix("-line"))

    def _left_out(self) -> Iterator[str]:
        """Draw a note that says how many facts the picture omits, if it omits any."""
        omitted = len(self.why.facts) - len(self.boxes)
        if omitted:
            yield element("text", text(f"… {counted(omitted, 'fact')} left out"), class_="dim", x=_MARGIN, y=self.height - _PAD)


def _wrapped(line: str) -> list[str]:
    """Break a text into at most three lines that fit into a box. An empty text gives none."""
    return textwrap.wrap(one_line(line), _CHARACTERS, subsequent_indent="  ", break_on_hyphens=False, max_lines=3, placeholder="…")


def repr_of(value: object) -> str:
    """Return a value as short text for a tooltip."""
    from bloompy.engine.provenance.answers import value_text

    return value_text(value)


def _nearest(why: Why, limit: int) -> dict[Fact, None]:
    """Return the `limit` facts nearest to the root, in breadth-first order. The dict serves as an ordered set."""
    shown: dict[Fact, None] = {why.root: None}
    waiting = [why.root]
    for fact in waiting:
        for derivation in why.derivations.get(fact, ()):
            for premise in derivation.premises:
                if premise not in shown and len(shown) < limit:
                    shown[premise] = None
                    waiting.append(premise)
    return shown


def _topological_order(why: Why, shown: dict[Fact, None]) -> Iterator[Fact]:
    """Yield the facts in topological order, premises first. Facts that do not depend on each other are ordered by time."""
    tie_breakers = {fact: i for i, fact in enumerate(reversed(shown))}
    needs = {
        fact: {premise for derivation in why.derivations.get(fact, ()) for premise in derivation.premises if premise in shown}
        for fact in shown
    }
    consequences: dict[Fact, list[Fact]] = {fact: [] for fact in shown}
    for fact, premises in needs.items():
        for premise in premises:
            consequences[premise].append(fact)
    ready = [(fact.time, tie_breakers[fact], fact) for fact in shown if not needs[fact]]
    heapq.heapify(ready)
    while ready:
        _, _, fact = heapq.heappop(ready)
        yield fact
        for consequence in sorted(consequences[fact], key=tie_breakers.__getitem__):
            needs[consequence].discard(fact)
            if not needs[consequence]:
                heapq.heappush(ready, (consequence.time, tie_breakers[consequence], consequence))


# --- why not ------------------------------------------------------------------------------------------------------


@frozen
class TreeLine:
    """A line of the tree.

    Attributes:
        depth: how far the line is indented.
        style: the CSS class.
        shown: the text.
        told: the tooltip.
    """

    depth: int
    style: str
    shown: str
    told: str = ""


@define(repr=False)
class WhyNotPicture:
    """A picture that shows why a row is missing. Notebooks display it.

    Args:
        why_not: the answer of `why_not(…)`.
        limit: how many lines to show.
    """

    why_not: WhyNot
    limit: int = 80

    @property
    def _subject(self) -> str:
        return one_line(self.why_not.with_server_names(self.why_not.label))

    @property
    def lines(self) -> list[TreeLine]:
        """The lines of the tree."""
        from bloompy.engine.provenance.folding import folded_why_not

        shown = folded_why_not(self.why_not)
        lines = [evolve(line, shown=shown.with_server_names(line.shown)) for line in _missing_row_lines(shown, 0)]
        omitted = len(lines) - self.limit
        return lines if omitted <= 0 else [*lines[: self.limit], TreeLine(0, "dim", f"… {counted(omitted, 'line')} left out")]

    def svg(self) -> str:
        """Return the picture as an SVG document."""
        lines = self.lines
        width = max((24 + _STEP * line.depth + text_width(cut(line.shown, 110), FONT) for line in lines), default=100.0) + 24
        height = 20.0 * len(lines) + 20
        children = [element("rect", class_="sheet", x=0.0, y=0.0, width=width, height=height)]
        for i, line in enumerate(lines):
            x = 12 + _STEP * line.depth
            y = 24.0 + 20 * i
            parent = next((j for j in range(i - 1, -1, -1) if lines[j].depth < line.depth), None)
            if parent is not None and line.depth:
                children.append(
                    element("path", class_="life-line", d=f"M{x - _STEP + 5:g} {30 + 20 * parent:g}V{y - 4:g}H{x - 2:g}", stroke_width=1)
                )
            children.append(element("text", title(line.told or line.shown), text(cut(line.shown, 110)), class_=line.style, x=x + 2, y=y))
        about = f"Why {self._subject} is missing"
        return document(width, height, children, style=theme.picture(), about=about, class_="bloompy")

    def page(self) -> str:
        """Return the picture as a complete HTML page."""
        return page(f"Why not {self._subject}", self.svg())

    @fitted_to_stdout
    def text(self) -> str:
        """Return the tree that `why_not` prints."""
        return str(self.why_not)

    def __str__(self) -> str:
        return self.text()

    def __repr__(self) -> str:
        return f"<WhyNotPicture of {self._subject}>"

    def _repr_html_(self) -> str:
        return html_markup.scrollable(self.svg())


def _missing_row_lines(why_not: WhyNot, depth: int) -> Iterator[TreeLine]:
    """Yield the lines for a missing row: the row, the reasons, and each rule that could have derived the row."""
    where = f"at {why_not.node}, tick {why_not.tick}"
    yield TreeLine(depth, "wrong name", one_line(f"✗ {why_not.label} {where}"), why_not.comment)
    for reason in why_not.reasons:
        yield TreeLine(depth + 1, "wrong", one_line(reason))
    for attempt in why_not.attempts:
        yield from _attempt_lines(attempt, depth + 1)


def _attempt_lines(attempt: Attempt, depth: int) -> Iterator[TreeLine]:
    """Yield the lines for one rule.

    The lines show which of the rule's conditions were met. The last lines explain the missing row that the rule needed.
    """
    rule = attempt.rule
    tooltip = "\n".join(one_line(line) for line in rule.text.splitlines())
    yield TreeLine(depth, "ink", one_line(attempt.title), tooltip)
    for step in attempt.steps:
        mark, style = ("✓", "dim") if step.met else ("✗", "wrong")
        line = f" (line {step.line})" if step.line else ""
        yield TreeLine(depth + 1, style, one_line(f"{mark} {step.text}{line}: {step.said}" if step.said else f"{mark} {step.text}{line}"))
    if attempt.below is not None:
        yield from _missing_row_lines(attempt.below, depth + 2)


def derivation_svg(answer: Why | WhyNot) -> str:
    """Draw an answer of `why` or `why_not` as SVG."""
    return picture_of(answer).svg()


def picture_of(answer: Why | WhyNot) -> DerivationPicture | WhyNotPicture:
    """Make a picture of an answer of `why` or `why_not`."""
    from bloompy.engine.provenance.answers import Why

    return DerivationPicture(answer) if isinstance(answer, Why) else WhyNotPicture(answer)

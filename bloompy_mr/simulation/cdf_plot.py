"""Plots cumulative distributions (CDFs) of durations as SVG, as papers on scheduling do.

The further left a curve lies, the shorter its durations are.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import ceil, floor, log10

from attrs import field, frozen

from bloompy.base.markup import html_markup, theme
from bloompy.base.markup.svg import document, element, label, text_width, title
from bloompy.base.markup.value_format import cut
from bloompy.errors import UsageError

# All sizes are in pixels. `_COLUMNS` is the maximum number of panels in a row.
_WIDTH = 840
_COLUMNS = 3
_PLOT_HEIGHT = 160
_PANEL_HEIGHT = 222
_LEFT = 56
_GAP = 32
_LINE = 20
_MARGIN = 16
_COLOURS = ("#8a929c", "#2f81f7", "#e06c1b", "#1f9e74", "#b062d9", "#c29a00")
"""The colours of the lines. They are visible on both light and dark backgrounds."""
_DASHES = (None, None, "7 3", "2 3", "9 3 2 3")
"""The dash patterns of the lines. They keep overlapping lines visible, and help readers who cannot tell colours apart."""


@frozen
class Picture:
    """An SVG picture that suits both light and dark backgrounds. Notebooks display it inline.

    Attributes:
        svg: the SVG source, which you can write to a file.
    """

    svg: str = field(repr=False)

    def _repr_html_(self) -> str:
        return html_markup.scrollable(self.svg)


def cdfs(panels: Mapping[str, Mapping[str, Iterable[float]]], about: str = "done, by seconds") -> Picture:
    """Plot cumulative distributions: for each time, the percentage of the durations that are at most that long.

        cdfs({"maps": {"fcfs": [20, 21, 80], "late": [20, 21, 45]}}, "tasks that are done, by seconds")

    Args:
        panels: the durations in seconds, as `{panel title: {line name: durations}}`.
        about: the caption.

    Raises:
        UsageError: there is no panel.
    """
    if not panels:
        raise UsageError("there is nothing to draw", hint='give at least one panel: {"maps": {"fcfs": [20, 21, 80]}}')
    names = list(dict.fromkeys(name for lines in panels.values() for name in lines))
    columns = min(len(panels), _COLUMNS)
    step = (_WIDTH - _LEFT) / columns
    parts: list[str] = []
    for i, (name, lines) in enumerate(panels.items()):
        drawn = _panel(name, {line: sorted(values) for line, values in lines.items()}, names, step - _GAP, first=i % columns == 0)
        parts.append(element("g", *drawn, transform=f"translate({_LEFT + step * (i % columns):.0f} {36 + _PANEL_HEIGHT * (i // columns)})"))
    below = _PANEL_HEIGHT * ceil(len(panels) / columns) + 16
    legend, bottom = _legend(names, below + _LINE + 6)
    caption = label(cut(about, 105), (_LEFT + _WIDTH - _GAP) / 2, below, class_="dim", text_anchor="middle")
    height = bottom + _MARGIN
    sheet = element("rect", width=_WIDTH, height=height, class_="sheet")
    return Picture(document(_WIDTH, height, [sheet, *parts, caption, *legend], style=theme.picture(), about=about, class_="bloompy"))


def _panel(name: str, lines: Mapping[str, Sequence[float]], names: Sequence[str], width: float, first: bool) -> Iterator[str]:
    """Yield the SVG elements of one panel: its title, grid, time axis and curves.

    `lines` holds the sorted durations of each curve. A curve's position in `names` selects its style, so styles match across panels.
    `first` is true for the first panel of a row, which also gets percent labels.
    """
    ticks = _ticks(max((values[-1] for values in lines.values() if values), default=0.0), 3 if width < 300 else 6)
    yield label(cut(name, int(width / text_width("x"))), 0, -14, class_="name")
    for percent in (0, 50, 100):
        y = _PLOT_HEIGHT * (1 - percent / 100)
        yield element("path", d=f"M0 {y:g}H{width:.0f}", class_="line-line" if percent else "life-line")
        if first:
            yield label(f"{percent} %", -8, y + 4, class_="dim", text_anchor="end")
    for tick in ticks:
        x = width * tick / ticks[-1]
        yield element("path", d=f"M{x:.0f} {_PLOT_HEIGHT}v4", class_="life-line")
        yield label(f"{tick:,.10g}", x, _PLOT_HEIGHT + 18, class_="dim", text_anchor="middle")
    for line, values in lines.items():
        yield _stroke(_steps(values, width / ticks[-1]), line, names.index(line))


def _ticks(longest: float, least: int) -> list[float]:
    """Return evenly spaced, round axis ticks from 0 to at least `longest`. There are at most `least + 1` intervals."""
    rough = max(longest, 0.01) / (least + 1)
    magnitude = 10.0 ** floor(log10(rough))
    step = next(digit * magnitude for digit in (1, 2, 5, 10) if digit * magnitude >= rough)
    return [i * step for i in range(max(ceil(longest / step), 1) + 1)]


def _steps(values: Sequence[float], pixels_a_second: float) -> str:
    """Return the SVG path of the CDF of sorted values. The path has at most one step per pixel, however many values there are."""
    heights = {round(value * pixels_a_second): _PLOT_HEIGHT * (1 - done / len(values)) for done, value in enumerate(values, 1)}
    return f"M0 {_PLOT_HEIGHT}" + "".join(f"H{x}V{round(y, 1):g}" for x, y in heights.items())


def _stroke(path: str, name: str, number: int) -> str:
    """Return an SVG line with `name` as its tooltip. `number` selects the colour and the dash pattern."""
    colour = _COLOURS[number % len(_COLOURS)]
    dashes = _DASHES[number % len(_DASHES)]
    return element("path", title(name), d=path, fill="none", stroke=colour, stroke_width=2, stroke_dasharray=dashes)


def _legend(names: Sequence[str], y: int) -> tuple[list[str], int]:
    """Lay out the legend, beginning at height `y`. Return its SVG elements and the y coordinate of its last row."""
    parts = list[str]()
    x = _LEFT
    for number, name in enumerate(names):
        width = round(34 + text_width(shown := cut(name, 90)))
        if x > _LEFT and x + width > _WIDTH - _MARGIN:
            x = _LEFT
            y = y + _LINE
        parts += [_stroke(f"M{x} {y - 4}h28", name, number), label(shown, x + 34, y)]
        x += width + 24
    return parts, y

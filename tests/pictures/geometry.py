"""What the labels of a picture cover and what crosses them, read from the SVG itself."""

from __future__ import annotations

import math
import re
from collections.abc import Collection
from itertools import combinations, pairwise
from xml.etree import ElementTree

from bloompy.base.markup.svg import text_width
from bloompy.pictures.label_collisions import LabelBox, Point

SVG = "{http://www.w3.org/2000/svg}"


def labels(svg: str) -> list[LabelBox]:
    """The texts of a picture, but for the numbers of ticks, which stand in their marks."""
    found = []
    for text in ElementTree.fromstring(svg).iter(f"{SVG}text"):
        if text.get("pointer-events") == "none":
            continue
        shown = "".join([text.text or "", *(child.tail or "" for child in text)])
        x, y, width = float(text.get("x") or 0), float(text.get("y") or 0), text_width(shown)
        turn = [float(one) for one in re.findall(r"-?[\d.]+", text.get("transform") or "0 0 0")]
        left = {"middle": -width / 2, "end": -width}.get(text.get("text-anchor") or "", 0.0) + x - (turn[1] or x)
        base = y - (turn[2] or y)
        found.append(LabelBox(shown, turn[1] or x, turn[2] or y, left, base - 9, left + width, base + 2.5, math.radians(turn[0])))
    return found


def strokes(svg: str, across: Collection[str] = ()) -> list[tuple[Point, Point]]:
    """The straight pieces of all lines that are drawn: messages, lifelines, crosses; but those of some classes."""
    found: list[tuple[Point, Point]] = []
    for line in ElementTree.fromstring(svg).iter():
        if line.get("class") in across:
            continue
        if line.tag == f"{SVG}line":
            x1, y1, x2, y2 = (float(line.get(name) or 0) for name in ("x1", "y1", "x2", "y2"))
            found.append(((x1, y1), (x2, y2)))
        for piece in re.findall(r"M[^MZ]+", line.get("d") or "") if line.tag == f"{SVG}path" else []:
            points: list[Point] = []
            for command, given in re.findall(r"([MLV])([^A-Z]+)", piece):
                numbers = [float(one) for one in given.split()]
                points.append((points[-1][0], numbers[0]) if command == "V" else (numbers[0], numbers[1]))
            found += pairwise(points)
    return found


def faults(svg: str, across: Collection[str] = ()) -> list[str]:
    """Every label that leaves the picture, covers another or is crossed by a line.

    Args:
        svg: the picture.
        across: classes of lines that stand behind boxes, and so behind the texts in them.
    """
    root, texts, lines = ElementTree.fromstring(svg), labels(svg), strokes(svg, across)
    width, height = float(root.get("width") or 0), float(root.get("height") or 0)
    outside = [f"{one.text!r} is outside" for one in texts if not all(0 <= x <= width and 0 <= y <= height for x, y in one.corners)]
    # Shapes can only touch if their heights overlap.
    heights = [(one, min(y for _, y in one.corners), max(y for _, y in one.corners)) for one in texts]
    line_heights = [((start, end), *sorted((start[1], end[1]))) for start, end in lines]
    covering = [
        f"{one.text!r} covers {other.text!r}"
        for (one, top, bottom), (other, other_top, other_bottom) in combinations(heights, 2)
        if top < other_bottom and other_top < bottom and one.meets(other)
    ]
    crossed = [
        f"{one.text!r} is crossed"
        for one, top, bottom in heights
        if any(one.crossed(*line) for line, line_top, line_bottom in line_heights if top <= line_bottom and line_top <= bottom)
    ]
    return outside + covering + crossed

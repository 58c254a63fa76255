"""Detects whether a label would overlap a line or another label. Labels are rectangles, which may be rotated along their arrows."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator

from attrs import frozen

type Point = tuple[float, float]

MARGIN = 2.0
"""Pixels that stay free around a label."""

_BAND = 40.0
"""The height of a horizontal band, in pixels. `CollisionMap` indexes its shapes by band."""


@frozen
class LabelBox:
    """The rectangle that a label covers.

    Attributes:
        text: the label's text.
        x, y: the anchor, around which the rectangle is rotated.
        left, top, right, bottom: the edges before rotation, relative to the anchor.
        rotation: the clockwise rotation in radians.
    """

    text: str
    x: float
    y: float
    left: float
    top: float
    right: float
    bottom: float
    rotation: float = 0.0

    @property
    def corners(self) -> list[Point]:
        """The four corners, in the picture's coordinates."""
        cos = math.cos(self.rotation)
        sin = math.sin(self.rotation)
        edges = ((self.left, self.top), (self.right, self.top), (self.right, self.bottom), (self.left, self.bottom))
        return [(self.x + cos * x - sin * y, self.y + sin * x + cos * y) for x, y in edges]

    def crossed(self, start: Point, end: Point, margin: float = 0.0) -> bool:
        """Return whether a line segment enters the box, enlarged by `margin`.

        This is the line clipping algorithm of Liang and Barsky (TOG 1984).
        """
        x, y = self._to_local(start)
        to_x, to_y = self._to_local(end)
        # Most segments lie wholly to the left or to the right of the box.
        if max(x, to_x) < self.left - margin or min(x, to_x) > self.right + margin:
            return False
        # `low` and `high` bound the part of the segment that is inside the box. Each axis narrows this part.
        low = 0.0
        high = 1.0
        for begin, step, near_edge, far_edge in ((x, to_x - x, self.left, self.right), (y, to_y - y, self.top, self.bottom)):
            if abs(step) < 1e-9:
                if not near_edge - margin < begin < far_edge + margin:
                    return False
                continue
            first, last = sorted(((near_edge - margin - begin) / step, (far_edge + margin - begin) / step))
            low = max(low, first)
            high = min(high, last)
        return low < high

    def meets(self, other: LabelBox, margin: float = 0.0) -> bool:
        """Return whether two boxes overlap, or are closer than `margin`."""
        corners = other.corners
        edges = zip(corners, [*corners[1:], corners[0]], strict=True)
        # If no edge of the other box enters this box, this box can still lie entirely inside the other. Testing one corner detects that.
        inside = self.corners[0]
        return any(self.crossed(start, end, margin) for start, end in edges) or other.crossed(inside, inside, margin)

    def _to_local(self, point: Point) -> Point:
        """Convert a point from the picture's coordinates to the box's coordinates."""
        x = point[0] - self.x
        y = point[1] - self.y
        cos = math.cos(self.rotation)
        sin = math.sin(self.rotation)
        return cos * x + sin * y, cos * y - sin * x


class CollisionMap:
    """The lines and boxes that occupy a picture. They are indexed by horizontal band, so a test looks only at nearby shapes."""

    def __init__(self) -> None:
        self._lines: defaultdict[int, list[tuple[Point, Point]]] = defaultdict(list)
        self._boxes: defaultdict[int, list[LabelBox]] = defaultdict(list)

    def take(self, start: Point, end: Point) -> None:
        """Mark a line segment as occupied."""
        for band in _bands(start[1], end[1]):
            self._lines[band].append((start, end))

    def take_box(self, box: LabelBox) -> None:
        """Record that a box is occupied, for example by a label."""
        heights = [y for _, y in box.corners]
        for band in _bands(min(heights), max(heights)):
            self._boxes[band].append(box)

    def free(self, box: LabelBox) -> bool:
        """Return whether a box keeps a distance of `MARGIN` from all occupied lines and boxes."""
        heights = [y for _, y in box.corners]
        for band in _bands(min(heights) - MARGIN, max(heights) + MARGIN):
            if any(box.crossed(start, end, MARGIN) for start, end in self._lines[band]):
                return False
            if any(box.meets(other, MARGIN) for other in self._boxes[band]):
                return False
        return True


def _bands(y1: float, y2: float) -> Iterator[int]:
    """Yield the numbers of the horizontal bands between two y coordinates. Shapes can only touch if they share a band."""
    yield from range(int(min(y1, y2) // _BAND), int(max(y1, y2) // _BAND) + 1)

"""Copies standing rows into overlays.

An overlay is a scratch that holds both standing rows, which persist, and transient rows, which last for one tick. Its standing rows are
maintained in a separate view, its `base`. This module applies each change of the base to the overlay.
"""

from __future__ import annotations

from bloompy.engine.rows.relation import Conflict, Relation
from bloompy.engine.views.counting import Touch


class OverlayCopier:
    """Keeps the standing rows of an overlay equal to the rows of its base.

    Args:
        head: the overlay.
        touch: must be called with the overlay whenever the overlay changes.
        conflict: builds the error for two different rows with the same key.
    """

    upkeep = "standing rows are copied when they change"

    def __init__(self, head: Relation, touch: Touch, conflict: Conflict) -> None:
        self.head = head
        self.touch = touch
        self.conflict = conflict

    def reset(self) -> None:
        """Do nothing, because a copier has no state."""

    def update(self, first: bool) -> None:
        """Apply to the overlay the deletions and insertions that this tick has made in the base."""
        head = self.head
        base = self.head.base
        assert base is not None
        if base.deleted:
            self.touch(head)
            # A deleted row may come back as a transient row. With this flag set, the overlay's net change is computed at the end of the
            # tick.
            head.needs_end = True
        for row in base.deleted:
            if head.rows.get(head.key(row)) == row:
                head.delete(row)
        head.place(base.inserted, self.touch, self.conflict)

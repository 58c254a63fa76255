"""Remembers what the next tick must compute from scratch, although no change of a row asks for it."""

from __future__ import annotations

from collections.abc import Iterable, Set

from bloompy.engine.incremental.update_graph import UpdateGraph
from bloompy.engine.names.change_detection import NameWatch
from bloompy.engine.names.references import classes_in_columns


class Backlog:
    """The work that the next tick must do in addition to processing its input.

    Only a tick that commits takes work away. So after a tick that fails, the next one has the same work to do.

    Attributes:
        is_empty: whether there is no such work. Only then may a tick take the fast path.
        is_first_tick: whether no tick has committed yet, so that all views must be computed.
        needs_bootstrap: whether the bootstrap rules are due. They run in the first tick of a node, and in the first tick of a leader.
        stale_components: the numbers of the components whose rows may not match their rules. It is empty before the first tick.
        was_interrupted: whether Ctrl-C is why components are stale.
        watch: detects changes of the Python functions and constants that rules use. It is None if they use none, and until `watch_names`.
    """

    def __init__(self, graph: UpdateGraph) -> None:
        self._graph = graph
        self.watch: NameWatch | None = None
        self.reset()

    def reset(self) -> None:
        """Go back to the state before the first tick. The watch stays, because a new one is expensive."""
        self.is_empty = False
        self.is_first_tick = self.needs_bootstrap = True
        self.stale_components: set[int] = set()
        self.was_interrupted = False
        self._takes_over = False  # whether the next tick is the first of a leader

    def clear(self) -> None:
        """Forget all work, because a tick has committed."""
        self.is_first_tick = self.needs_bootstrap = self._takes_over = False
        self.stale_components.clear()
        self.was_interrupted = False
        self.is_empty = True

    def inherit(self, old: Backlog) -> None:
        """Take on the work of the same program as it was compiled before. Its components had other numbers."""
        self.is_first_tick = old.is_first_tick
        self.needs_bootstrap = old.needs_bootstrap
        self._takes_over = old._takes_over
        self.is_empty = old.is_empty
        if old.stale_components:
            self.distrust_all_views()

    def watch_names(self) -> None:
        """Begin to watch the functions and constants of the rules. Call this before any rule runs. Further calls do nothing."""
        graph = self._graph
        if self.watch is None and graph.prepared.names:
            # The classes may have got subclasses since the program was prepared.
            classes = classes_in_columns(graph.program) if graph.prepared.has_classes else []
            self.watch = NameWatch(graph.prepared.names, graph.environment, classes)

    def distrust(self, components: Iterable[int]) -> bool:
        """Make the next tick recompute some components. Return False if it would recompute all of them anyway."""
        components = set(components)
        self._graph.drop_computed_indexes(components)
        added = components - self.stale_components
        if self.is_first_tick or not added:
            return False
        self.is_empty = False
        self.stale_components |= added
        return True

    def distrust_all_views(self) -> bool:
        """Make the next tick recompute all components. Return False if it would do so anyway."""
        return self.distrust(range(len(self._graph.fixpoints)))

    def note_interrupt(self) -> None:
        """Make the next tick recompute all components, because Ctrl-C may have left any of them half updated."""
        self.was_interrupted = True
        self.distrust_all_views()

    def take_over(self) -> None:
        """Make the next tick run what a follower skips: the bootstrap rules, and all rules that fill tables."""
        self.is_empty = False
        self.needs_bootstrap = self._takes_over = True

    def from_scratch(self) -> Set[int]:
        """Return the numbers of the updates that the next tick must run in full."""
        updates = self._graph.first_updates if self.is_first_tick else self.stale_components
        return updates | self._graph.prepared.table_components if self._takes_over else updates

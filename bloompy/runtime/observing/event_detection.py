"""Detects notable events in a program's collections, and writes them to the node's event log.

The events are changes of leadership, nodes that stop responding, and problems that the program reports.
A program reports a problem by having rows in a certain collection, such as a view of missing chunks.
A *story* is a period in which that collection has rows. The cluster's page shows each story with a text that the program declares.
A program declares these collections and texts in class attributes:

    ```
    __stories__ = {"lost": "chunks have no copy left", "short": "chunks have too few copies"}    # the worst first
    __unsure__ = "safe_mode"        # while this collection has rows, the collections of the stories are not reliable
    __leading__ = "log.leading"     # has a row while this node is the leader; without it, `__leader__` decides
    ```

If the program has a leader, only the leader records stories, because the rows of the other replicas may lag.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from bloompy.errors import UsageError
from bloompy.language.ir.program import Program
from bloompy.runtime.explainer.page_data import Read, leader_in, listed_nodes
from bloompy.runtime.observing.election_churn import ElectionChurnDetector
from bloompy.runtime.observing.event_log import EventLog, Note

LASTS_S = 1.0
"""A collection must have rows for this many seconds before a story is recorded."""

_HINT = 'write __stories__ = {"short": "chunks have too few copies"}, which maps each collection to what its rows mean'


def stories_of(declaring: type, program: Program) -> Mapping[str, str]:
    """Return the `__stories__` of the class `declaring`.

    The result maps the name of each collection to a text that says what its rows mean.

    Raises:
        UsageError: if the declaration is not a dict from names of the program's collections to texts.
    """
    place = f"{declaring.__qualname__}.__stories__"
    declared = getattr(declaring, "__stories__", {})
    if not isinstance(declared, Mapping):
        raise UsageError(f"{place} is {declared!r:.80}, not a dict", hint=_HINT)
    for name, text in declared.items():
        if name not in program.schemas:
            raise UsageError(f"{place}: {name!r} is not one of its collections", hint=_HINT)
        if not isinstance(text, str) or not text.strip():
            raise UsageError(f"{place}: the story of {name!r} is {text!r:.80}, not a text", hint=_HINT)
    return declared


class EventDetector:
    """Polls the collections that a program has declared, and records changes as notes in the event log.

    The node's monitor calls `detect` and `check_silent_nodes` regularly.

    Args:
        declaring: the program's class.
        program: the compiled program, for its schemas.
        me: the node's address.
        read: returns the current rows of a collection.
        event_log: the event log.
        group_leader: for the replica of a group, a function that returns the address of its leader. The program itself does not know it.

    Attributes:
        elections: detects frequent changes of the leader.
        on_leadership_change: called with True when this node becomes the leader, and with False when it stops being the leader.
        on_leader: called by each `detect` with the address of the leader, or "" if there is none.

    Raises:
        UsageError: if `__stories__` is invalid.
    """

    def __init__(
        self, declaring: type, program: Program, me: str, read: Read, event_log: EventLog, group_leader: Callable[[], str] | None = None
    ) -> None:
        self._declaring = declaring
        self._schemas = program.schemas
        self._me = me
        self._read = read
        self._event_log = event_log
        self._stories = stories_of(declaring, program)
        # Names of collections, or None where the program declares none.
        self._leader_collection = getattr(declaring, "__leader__", None)
        self._leading_collection = getattr(declaring, "__leading__", None)
        self._unsure_collection = getattr(declaring, "__unsure__", None)
        self._group_leader = group_leader
        self._has_leader = bool(self._leader_collection or self._leading_collection or group_leader)
        self._silent_collections = tuple(getattr(declaring, "__silent__", {}).values())  # the collections that list unresponsive nodes
        self._leadership_note: Note | None = None  # the open note, while this node is the leader
        self.elections = ElectionChurnDetector(me, event_log)
        self.on_leadership_change: Callable[[bool], None] = lambda leads: None
        self.on_leader: Callable[[str], None] | None = None
        self._story_progress: dict[
            str, tuple[float, int]
        ] = {}  # by story: the time when its collection first had rows, and the peak number of rows
        self._story_notes: dict[str, Note] = {}  # by story: its note, once it has lasted for `LASTS_S`
        self._missed_notes: dict[tuple[str, str], Note] = {}  # by (address, identity): the open note of an unresponsive node
        self._silent_keys: list[set[Any]] = [set() for _ in self._silent_collections]  # the keys in those collections at the last check

    @property
    def has_work(self) -> bool:
        """Whether the program declares a leader or stories, so that `detect` has something to do."""
        return self._has_leader or bool(self._stories)

    @property
    def leader(self) -> str:
        """The address of the node that the program believes to be the leader; "" if there is none."""
        if self._group_leader is not None:
            return self._group_leader()
        return leader_in(self._read(self._leader_collection)) if self._leader_collection else ""

    def detect(self, at: float, now: float) -> None:
        """Check the leader and the collections of all stories. Start, update or end their notes.

        Args:
            at: the time of the last tick, which produced the current rows.
            now: the current time.
        """
        # The leader of a group changes without a tick of the program.
        leads = not self._has_leader or self._check_leadership(at if self._group_leader is None else now)
        is_reliable = leads and not (self._unsure_collection and self._read(self._unsure_collection))
        for name in self._stories:
            row_count = len(self._read(name)) if is_reliable else 0
            if row_count:
                self._update_story(name, row_count, at, now)
            elif self._story_progress.pop(name, None) and (note := self._story_notes.pop(name, None)):
                # If the rows are no longer reliable, the note is closed, but it does not claim that the problem has ended.
                self._event_log.change(note, until=at, ended=is_reliable, **({"rows": 0} if is_reliable else {}))

    def _check_leadership(self, at: float) -> bool:
        """Record whether this node has gained or lost the leadership, and run the callbacks. Return whether it is the leader."""
        leads = (
            bool(self._read(self._leading_collection)) if self._leading_collection and not self._group_leader else self.leader == self._me
        )
        if leads and self._leadership_note is None:
            self._leadership_note = self._event_log.add("leads", at, None)
            self.on_leadership_change(True)
        elif not leads and self._leadership_note is not None:
            self._event_log.change(self._leadership_note, until=at)
            self._leadership_note = None
            self.on_leadership_change(False)
        leader = self._me if leads else self.leader
        self.elections.sees(leader, leads, at)
        if self.on_leader is not None:
            self.on_leader(leader)
        return leads

    def _update_story(self, name: str, row_count: int, at: float, now: float) -> None:
        """Update the story of a collection that has rows. Its note is created only after the rows have been there for `LASTS_S`."""
        since, peak = self._story_progress.get(name, (at, 0))
        peak = max(peak, row_count)
        self._story_progress[name] = since, peak
        if (note := self._story_notes.get(name)) is not None:
            if row_count != note["rows"]:
                self._event_log.change(note, rows=row_count, most=peak)
        elif now - since >= LASTS_S:
            story = {"collection": name, "text": self._stories[name], "rank": list(self._stories).index(name)}
            self._story_notes[name] = self._event_log.add("rows", since, None, **story, rows=row_count, most=peak, ended=False)

    def check_silent_nodes(self, at: float) -> None:
        """Update the notes about unresponsive nodes.

        The program lists these nodes in the collections that `__silent__` names. Open a note for each newly listed node, and close the note
        of each node that is no longer listed.
        """
        # Usually nothing has changed, and comparing the keys is enough to see that.
        if all(self._read(name).keys() == keys for name, keys in zip(self._silent_collections, self._silent_keys, strict=True)):
            return
        self._silent_keys = [set(self._read(name)) for name in self._silent_collections]
        silent_nodes = {
            (node.address, node.identity): node for node in listed_nodes(self._declaring, "__silent__", self._schemas, self._read)
        }
        for key in self._missed_notes.keys() - silent_nodes.keys():
            self._event_log.change(self._missed_notes.pop(key), until=at)
        for key, node in silent_nodes.items():
            if key not in self._missed_notes:
                details = {"address": node.address, "identity": node.identity, "of": node.kind, "seen": node.seen}
                self._missed_notes[key] = self._event_log.add("missed", at, None, **details)

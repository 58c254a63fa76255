"""Shows the rows of all nodes in one state, and the messages in flight: at the end of a report, and for the views of a result."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from bloompy.base.markup.overview import Excerpt, Overview
from bloompy.base.markup.row_format import row_text
from bloompy.base.markup.value_format import one_line
from bloompy.base.notebook_cells import print_overview
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.language.ir.nodes import Program
from bloompy.language.ir.program import Wording
from bloompy.runtime.recording.trace_events import shown
from bloompy.testing.model_checker.checks.state_reader import StateReader
from bloompy.testing.model_checker.description.message_numbering import ModelMessage
from bloompy.testing.model_checker.description.view import View
from bloompy.testing.model_checker.semantics.local_state import LocalState
from bloompy.testing.model_checker.semantics.state import State
from bloompy.testing.model_checker.semantics.state_space import StateSpace

_SHOWN_ROWS = 8
"""A text lists at most this many rows of each table, and as many messages of each channel."""


class ShownView(View):
    """A view that shows its rows when you print or display it.

    Predicates get plain views. The search notes what they read, and the `repr` in a failed `assert` would read everything.
    """

    __slots__ = ("_space",)

    def __init__(self, space: StateSpace, reader: StateReader, state: State) -> None:
        super().__init__(reader, state)
        self._space = space

    @fitted_to_stdout
    def __repr__(self) -> str:
        parts = [f"{label}: {', '.join(texts)}" for label, texts in state_texts(self._space, self._state)]
        return f"<View {'; '.join(parts)}>"

    _repr_pretty_ = print_overview

    def _repr_html_(self) -> str:
        return self._overview().html()

    def _overview(self) -> Overview:
        space = self._space
        labels = []
        excerpts = []
        for automaton in space.automata:
            local = space.local(self._state, automaton.number)
            labels.append(_node_label(automaton.address, local))
            for name in _shown_names(space, automaton.program, local):
                columns = automaton.program.schemas[name].names
                excerpts.append(Excerpt.of(f"{automaton.address}.{name}", "", columns, list(local.rows[name])))
        for channel in sorted(space.channels):
            if rows := self.sent(channel):
                excerpts.append(Excerpt.of(channel, _network_label(space), getattr(rows[0], "_fields", ()), rows))
        return Overview(f"a state of {', '.join(labels)}", excerpts)


def state_texts(space: StateSpace, state: State) -> Iterator[tuple[str, list[str]]]:
    """Yield a label and the texts of the rows: for each node, and for the network if it has messages."""
    for automaton in space.automata:
        local = space.local(state, automaton.number)
        texts: list[str] = []
        for name in _shown_names(space, automaton.program, local):
            columns = automaton.program.schemas[name].names
            texts += _abridged([row_text(name, columns, row) for row in sorted(local.rows[name], key=shown)], name)
        yield _node_label(automaton.address, local), texts or ["no rows"]
    by_channel: dict[str, Counter[str]] = {}
    for message in StateReader(space).messages_in_flight(state):
        text = row_text(message.channel, getattr(message.shown, "_fields", ()), message.row, wording=wording_of(space, message))
        by_channel.setdefault(message.channel, Counter())[text] += 1
    messages: list[str] = []
    for channel, copies in sorted(by_channel.items()):
        messages += _abridged([text if count == 1 else f"{count} × {text}" for text, count in sorted(copies.items())], channel)
    if messages:
        yield _network_label(space), messages


def wording_of(space: StateSpace, message: ModelMessage) -> Wording | None:
    """Return the wording of a message's channel at its receiver, if it has one."""
    declared = space.automata[message.node].program.by_name.get(message.channel) if message.node < space.node_count else None
    return None if declared is None else declared.wording


def _shown_names(space: StateSpace, program: Program, local: LocalState) -> list[str]:
    """Return the names of a node's lasting collections, and of those that the model observes."""
    from bloompy.inspection.pictures.tables import of_interest  # Most searches show no state.

    names = dict.fromkeys([*(table.name for table in of_interest(program)), *sorted(space.model.observe)])
    return [name for name in names if name in local.rows]


def _node_label(address: str, local: LocalState) -> str:
    if local.up:
        return one_line(address)
    return f"{one_line(address)} ({'down' if local.accepts else 'not started'})"


def _network_label(space: StateSpace) -> str:
    return "may still arrive" if space.network.keeps_delivered else "in flight"


def _abridged(texts: list[str], collection: str) -> list[str]:
    """Return the first texts of a collection's rows, and a remark that counts the others."""
    omitted = len(texts) - _SHOWN_ROWS
    return [*texts[:_SHOWN_ROWS], f"{omitted:,} more of {collection}"] if omitted > 0 else texts

"""Numbers the local states of one node in the order of their discovery, so that equal states get the same number."""

from __future__ import annotations

from collections.abc import Hashable

from bloompy.runtime.transports.value_forms import form_of
from bloompy.testing.model_checker.semantics.client_operations import ClientProgress
from bloompy.testing.model_checker.semantics.group_commits import GroupCommit
from bloompy.testing.model_checker.semantics.local_state import Event, LocalState
from bloompy.testing.model_checker.semantics.node_timers import NodeTime
from bloompy.testing.model_checker.semantics.program_states import ProgramState


class LocalStateNumbering:
    """The local states of one node that a search has reached so far.

    Args:
        takes_one_input: whether each tick takes one input, in which case the order of the inbox counts.
        has_ordered_links: whether the network is "fifo".

    Attributes:
        states: the local states, by number.
    """

    def __init__(self, takes_one_input: bool, has_ordered_links: bool) -> None:
        self.states: list[LocalState] = []
        self._numbers_by_key: dict[Hashable, int] = {}
        self._takes_one_input = takes_one_input
        self._has_ordered_links = has_ordered_links

    def intern(
        self,
        program_state: ProgramState,
        inbox: tuple[Event, ...],
        left: tuple[int, ...],
        time: NodeTime,
        progress: ClientProgress,
        accepts: bool = True,
        group: GroupCommit | None = None,
    ) -> int:
        """Return the number of the local state with these attributes. Add the state if it is new."""
        inbox_key: Hashable = inbox if self._takes_one_input else frozenset(inbox)
        if inbox and (form := form_of(inbox_key)):
            inbox_key = inbox_key, form
        key = program_state, inbox_key, left, time, progress, accepts, group
        local_no = self._numbers_by_key.setdefault(key, len(self.states))
        if local_no == len(self.states):
            up = program_state.origin is not None
            busy = bool(inbox) or program_state.has_pending or time.is_due
            self.states.append(
                LocalState(local_no, program_state, accepts, inbox, inbox_key, left, time, progress, group, up, busy, program_state.rows)
            )
        return local_no

    def variant(self, inbox: tuple[Event, ...], left: tuple[int, ...]) -> Hashable:
        """Return what keeps apart two program states with equal rows.

        The order of a tick's messages follows the order in which rows were inserted. If the network keeps that order, a local state
        must not borrow the ticks of another local state, in which other inputs have happened.
        """
        return (frozenset(inbox), left) if self._has_ordered_links else None

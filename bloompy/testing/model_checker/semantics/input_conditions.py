"""Decides which inputs and timers may happen in a local state of one node, and which of them may share a tick."""

from __future__ import annotations

from bloompy.testing.model_checker.description.callback_errors import CallbackError, call_back
from bloompy.testing.model_checker.description.stimuli import ClientOperation, ExternalInput, Stimuli, TimerFiring
from bloompy.testing.model_checker.description.view import NodeView, is_true_answer
from bloompy.testing.model_checker.semantics.local_state import TOGETHER, LocalState
from bloompy.testing.model_checker.semantics.node_parts import NodeParts
from bloompy.testing.model_checker.semantics.stimulus_rows import StimulusRows


class InputConditions:
    """Checks the limit and the `when=` of each input and timer of one node.

    Args:
        node: the parts of the node.
        rows: the rows behind its stimuli.
        has_wider_batches: whether this is a second search whose ticks take more stimuli than those of the model.
    """

    def __init__(self, node: NodeParts, rows: StimulusRows, has_wider_batches: bool) -> None:
        self._node = node
        self._rows = rows
        self._has_wider_batches = has_wider_batches

    def enabled(self, local: LocalState) -> tuple[Stimuli, ...]:
        """Return the inputs and timers that may happen while the node is running, each as a tuple of one stimulus."""
        possible = (stimulus for stimulus in self._node.inputs if self._node.limits.remaining(local.left, stimulus.no) != 0)
        if self._node.takes_one_input and local.inbox:
            possible = (stimulus for stimulus in possible if not self._is_still_queued(stimulus, local))
        return tuple((stimulus.no,) for stimulus in possible if self._meets_condition(stimulus, local))

    def _is_still_queued(self, stimulus: ExternalInput | TimerFiring, local: LocalState) -> bool:
        """Return whether a timer, or an input without a limit, waits in the node's queue. Repeating it could fill the queue without end."""
        if isinstance(stimulus, TimerFiring):
            return any(name == stimulus.collection for name, _ in local.inbox)
        return stimulus.times is None and any(event in local.inbox for event in self._rows.events_of(stimulus) if event != TOGETHER)

    def beside(self, local: LocalState, enabled: tuple[Stimuli, ...], taken: Stimuli) -> list[int]:
        """Return those of the `enabled` inputs and timers that may come in the same tick as the stimuli in `taken`."""
        inputs = [no for no in taken if no < 0]
        if not inputs:
            return [no for (no,) in enabled]
        left = self._node.limits.after(local.left, taken)
        beside = []
        for (no,) in enabled:
            # An input that may happen twice can do so in one tick. That matters only if it has a limit, which it then uses up.
            may_repeat = isinstance(self._node.inputs[-1 - no], ExternalInput) and self._node.limits.remaining(left, no)
            # A `when=` may be there to rule out two inputs together, as in "only if the node has not voted". A second search respects that.
            is_ruled_out = self._has_wider_batches and any(map(self.has_condition, (no, *inputs)))
            if no in self._node.limits.cycles:  # A timer with several cycles still has only one row in a tick.
                is_ruled_out |= any(self._node.inputs[-1 - other].collection == self._node.inputs[-1 - no].collection for other in inputs)
            if (no not in inputs or may_repeat) and not is_ruled_out:
                beside.append(no)
        return beside

    def has_condition(self, no: int) -> bool:
        """Return whether the input or timer with this number has a `when=`."""
        stimulus = self._node.inputs[-1 - no]
        return isinstance(stimulus, ExternalInput) and stimulus.when is not None

    def _meets_condition(self, stimulus: ExternalInput | TimerFiring, local: LocalState) -> bool:
        """Return whether the `when=` of an input is true in a local state."""
        if isinstance(stimulus, ClientOperation):
            assert self._node.script is not None
            return self._node.script.may_begin(stimulus, local.progress)
        if stimulus.no in self._node.row_timeouts:
            return self._node.timeouts.may_end(local.program_state, stimulus.collection)
        if isinstance(stimulus, TimerFiring) or stimulus.when is None:
            return True
        if self._node.is_within_atomic_step(local):
            return False
        node = self._node
        view = NodeView(node.address, node.program, local.up, local.rows, clock=lambda: node.clock_s(local), instance=node.prototype)
        title = f"the when= of the input {stimulus.collection} at {self._node.address}"
        try:
            return is_true_answer(title, call_back(title, stimulus.when, view), stimulus.when)
        except CallbackError as raised:
            raised.local = self._node.number, local.no
            raise

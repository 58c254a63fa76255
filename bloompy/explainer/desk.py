"""What the explainer answers."""

from __future__ import annotations

from bloompy.errors import UsageError
from bloompy.explainer.link import Request
from bloompy.explainer.programs import Made
from bloompy.explainer.windows import Parcels
from bloompy.recording.tape import Tape
from bloompy.runtime.questions import answered, as_json


class Desk:
    """Answers the questions about one node, and keeps what it has read and worked out for the next.

    Args:
        made: the node's program, if this process has it already.
    """

    def __init__(self, made: Made | None) -> None:
        self._made, self._parcels = made, Parcels()
        self._tape: Tape | None = None

    def answer(self, request: Request) -> bytes:
        """The answer, or what was wrong, as JSON."""
        return answered(lambda: as_json(self._answer(request)))

    def interrupted(self) -> None:
        """Forget all that an interrupted answer may have left half done."""
        self._tape = None

    def _answer(self, request: Request) -> object:
        tape = self._tape = self._tape or Tape(request.directory)
        tape.wait_for_checkpoint()
        if request.question == "window":
            return self._parcels.piece(tape, request.given)
        raise UsageError(f"the explainer cannot answer the question {request.question!r:.80}")

"""Dispatches the requests that reach the explainer's process, and encodes the answers as JSON."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from bloompy.base.json_values import json_document
from bloompy.errors import UsageError
from bloompy.runtime.explainer.observer_protocol import answer_or_error, as_json
from bloompy.runtime.explainer.program_pickling import IMPORTABLE, ProgramRecipe, unpack_program
from bloompy.runtime.explainer.socket_protocol import ExplainerRequest
from bloompy.runtime.explainer.window_transfer import WindowDownloads
from bloompy.runtime.recording.reader import RecordingReader

if TYPE_CHECKING:
    from bloompy.runtime.explainer.recording_queries import RecordingQueries


class ExplainerHandler:
    """Answers the questions about one node, and caches what it has read and computed for the next question.

    Args:
        recipe: the node's program, if this process inherited it through a fork. With None, the program comes with the requests.
    """

    def __init__(self, recipe: ProgramRecipe | None) -> None:
        self._recipe = recipe
        self._downloads = WindowDownloads()
        self._reader: RecordingReader | None = None
        self._queries: RecordingQueries | None = None

    def answer(self, request: ExplainerRequest) -> bytes:
        """Return the answer as JSON. If the question fails, the JSON describes the error."""
        return answer_or_error(partial(self._answer, request))

    def drop_caches(self) -> None:
        """Drop the caches after an answer was interrupted, because they may be half updated."""
        self._reader = self._queries = None

    def _answer(self, request: ExplainerRequest) -> bytes:
        """Return the answer as JSON, or raise an error."""
        reader = self._reader = self._reader or RecordingReader(request.directory)
        reader.wait_for_checkpoint()
        if request.question == "window":
            return as_json(self._downloads.piece(reader, request.arguments))
        answer = self._query(request)
        return json_document(answer).encode() if _has_values(request) else as_json(answer)

    def _query(self, request: ExplainerRequest) -> dict[str, Any]:
        """Answer a question that needs the program. The first such question loads the program."""
        # We import this late, so that a download (the question `window`) need not wait for the provers to load.
        from bloompy.runtime.explainer.recording_queries import RecordingQueries

        if self._queries is None:
            if self._recipe is None and not request.program:
                raise UsageError("the process that had this node's program has ended", hint=IMPORTABLE)
            recipe = self._recipe = self._recipe or unpack_program(request.program)
            self._queries = RecordingQueries(
                RecordingReader(request.directory), lambda header: recipe.instance_for(header, header.life == request.life)
            )
        return self._queries.answer(request.question, request.arguments)


def _has_values(request: ExplainerRequest) -> bool:
    """Return whether the answer to a request contains the values of rows, and not only the rows formatted as text."""
    return request.question == "rows" or request.arguments.get("form") == "data"

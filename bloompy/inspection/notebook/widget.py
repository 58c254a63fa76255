"""The notebook widget that hosts the page of `bloompy ui`. It needs anywidget, which comes with `bloompy[notebook]`."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from importlib.resources import files
from typing import Any

import traitlets
from anywidget import AnyWidget


class PageWidget(AnyWidget):
    """A widget that shows the page of a run, and relays the page's requests to Python.

    Args:
        answer: a function that returns the reply to a request of the page.
        still: the name of the static picture that the widget replaces while a kernel is running.
        obeyed: a callback that runs after each command from the page. A command may change the run, so the caller may need to redraw.
    """

    _esm = files("bloompy.inspection.notebook").joinpath("widget.js").read_text(encoding="utf-8")
    still = traitlets.Unicode().tag(sync=True)
    height = traitlets.Int(520).tag(sync=True)

    def __init__(self, answer: Callable[[Mapping[str, Any]], dict[str, Any]], still: str, obeyed: Callable[[], object]) -> None:
        super().__init__(still=still)
        self._answer = answer
        self._after_command = obeyed
        self.on_msg(self._handle_request)

    def __repr__(self) -> str:
        # Without a kernel, a notebook shows this text in place of the widget.
        return "Run the cell to step through it here."

    def changed(self) -> None:
        """Notify the page that the run has changed, so that the page reloads its data."""
        self.send({"changed": True})

    def _handle_request(self, widget: object, request: dict[str, Any], buffers: object) -> None:
        self.send(self._answer(request))
        if request.get("order") is not None:
            self._after_command()

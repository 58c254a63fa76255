"""Handles the page's HTTP requests. "/" returns the page, and "/api/VIEW/QUESTION" goes to the view of that name."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Protocol, runtime_checkable

from attrs import define
from msgspec import Struct, to_builtins

from bloompy.errors import BloomError
from bloompy.inspection.ui.page import page
from bloompy.runtime.web.messages import HttpRequest, HttpResponse, as_json


class PageView(Protocol):
    """One view of the page, usually a tab. Its methods run in a worker thread, so they may block. Their results are sent as JSON.

    If an answer has the form `{"busy": "replaying tick 300 of 2,000"}`, the page asks again.
    """

    def answer(self, question: str, params: Mapping[str, str]) -> Any:
        """Answer a question with its query parameters, such as "story" with {"run": "1"}. Raise BloomError if it is invalid."""


@runtime_checkable
class ControllableView(Protocol):
    """A view that also accepts orders, which are POST requests. Views of simulations accept orders, and views of real clusters never do."""

    def obey(self, order: str, params: Mapping[str, Any]) -> Any:
        """Execute an order with its parameters, such as "crash" with {"node": "a"}. Raise BloomError if that is not possible."""


class EmptyView(Struct, frozen=True, omit_defaults=True):
    """A placeholder for a view that has nothing to show.

    The view gets no tab. Its text appears only if the user follows a link to the view.

    Attributes:
        text: a sentence that says why the view is empty.
        command: a shell command that helps to fill the view, or "".
    """

    text: str
    command: str = ""


class About(Struct, omit_defaults=True):
    """The answer to "about", which is the first question of the page.

    Attributes:
        title, state, live: the page's title, a short status, and whether the page must keep polling.
        views: an entry for each view, by name, in the order of the tabs. It is True if the view has something to show.
            Otherwise it is an `EmptyView` with the reason.
        waits: True while no node of the cluster answers.
        downloads: whether the user can download the files of the cluster.
    """

    title: str
    state: str
    live: bool
    views: dict[str, bool | EmptyView]
    waits: bool = False
    downloads: bool = False


@define
class PageSite:
    """Serves the page of one run or cluster. Pass an instance to a `WebServer` as its `answer`.

    Attributes:
        title: the title of the page.
        state: a short status, such as "live, 127.0.0.1:7070".
        live: whether the data changes, so that the page must keep polling.
        views: the views by name, such as "run" or "nodes", in the order of their tabs. The page opens with the first one that has something
            to show. A live page reads the list of views twice a second, so a tab appears when a view replaces its `EmptyView`.
    """

    title: str
    state: str
    live: bool
    views: Mapping[str, PageView | EmptyView]

    def about(self) -> About:
        """Return the answer to the first question of the page."""
        views = {name: view if isinstance(view, EmptyView) else True for name, view in self.views.items()}
        return About(self.title, self.state, self.live, views)

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Return the page for "/", and answer any other request in a worker thread."""
        from anyio import to_thread  # Imported here, because a saved page and a page in a notebook or in the playground have no server.

        if request.path == "/":
            return HttpResponse(page().encode(), type="text/html; charset=utf-8")
        return await to_thread.run_sync(self.respond, request, await request.body.whole())

    def respond(self, request: HttpRequest, body: bytes = b"") -> HttpResponse:
        """Answer an API request in the calling thread. This may block, even for "about". A BloomError becomes status 400."""
        try:
            if request.path == "/api/about":
                return as_json(to_builtins(self.about()))
            view_name, _, question = request.path.removeprefix("/api/").partition("/")
            view = self.views.get(view_name)
            if not request.path.startswith("/api/") or view is None or isinstance(view, EmptyView):
                return as_json({"error": f"there is no {request.path}"}, 404)
            return as_json(_answer(view, question, request, body))
        except BloomError as error:
            return as_json({"error": str(error), "hint": error.hint}, 400)


def _answer(view: PageView, question: str, request: HttpRequest, body: bytes) -> Any:
    """Pass a POST request to the view as an order, and any other request as a question."""
    if request.method != "POST":
        return view.answer(question, request.query)
    if not isinstance(view, ControllableView):
        raise BloomError("you can only look at this page")
    return view.obey(question, json.loads(body))

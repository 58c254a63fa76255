"""Runs an HTTP server in a background thread, for notebooks and for programs without an event loop."""

from __future__ import annotations

from bloompy.errors import BloomError, ClientClosed
from bloompy.runtime.clients.blocking_client import BlockingClient
from bloompy.runtime.web.server import WebServer


class BackgroundServer(BlockingClient[WebServer]):
    """A `WebServer` in a thread of its own.

    It starts when you enter it with `with`, or first read `url`. It runs until `close()`, or until the process ends.
    """

    _if_dropped = "keep running"  # A notebook shows the page, but needn't keep the server in a variable.

    @property
    def url(self) -> str:
        """The address for a browser. Reading it starts the server if necessary."""
        self._opened()
        return self._client.url

    @property
    def is_closed(self) -> bool:
        """Whether `close` was called."""
        return self._closed

    def wait(self) -> None:
        """Start the server if necessary, and wait until another thread closes it. If an error ends the server, raise that error."""
        self._opened().wait()

    def _closed_error(self) -> BloomError:
        return ClientClosed("the HTTP server is closed", hint="use it only inside its `with` block and before close(), or create a new one")

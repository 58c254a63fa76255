"""Assembles the views of a real cluster into a site, which is the object that answers the web page's requests."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from attrs import define, field

from bloompy.inspection.ui.cluster.file_download import download
from bloompy.inspection.ui.cluster.incident_export import IncidentExport
from bloompy.inspection.ui.cluster.poller import ClusterPoller, LiveClusterSource
from bloompy.inspection.ui.cluster.views import ClusterSource, NodesView, ProgramView
from bloompy.inspection.ui.request.page_query_handlers import RequestView
from bloompy.inspection.ui.request_routing import About, EmptyView, PageSite, PageView
from bloompy.program import Bloom
from bloompy.runtime.transports.credentials import Secret
from bloompy.runtime.web.messages import HttpRequest, HttpResponse

_EMPTY = {"files": "No node here has a file system.", "jobs": "No node here runs jobs."}
_COMMANDS = {"files": "bloompy fs namenode --help", "jobs": "bloompy mr jobtracker --help"}

_NO_RUN = EmptyView(
    "No incident is open. In the view Nodes, select a story or a moment. Or save the last seconds of all servers:",
    "bloompy incident save --connect HOST:PORT incident.run",
)


class ClusterViews(Mapping[str, PageView | EmptyView]):
    """The views of a cluster by name. A view that a program declares is empty until a node with that program is found.

    Args:
        source: provides the cluster's data.
        run: the view for the "Run" tab.
        commands: maps the name of a view to the command to suggest while that view is empty.
    """

    def __init__(self, source: ClusterSource, run: PageView | EmptyView, commands: Mapping[str, str] | None = None) -> None:
        self._source = source
        self._commands = commands or {}
        self._always: dict[str, PageView | EmptyView] = {"run": run, "nodes": NodesView(source)}

    def __setitem__(self, name: str, view: PageView) -> None:
        """Add a view, or replace one."""
        self._always = {**self._always, name: view}

    def __getitem__(self, name: str) -> PageView | EmptyView:
        if name in self._always:
            return self._always[name]
        if name in _EMPTY and not self._source.has_view(name):
            return EmptyView(_EMPTY[name], self._commands.get(name, ""))
        return ProgramView(self._source, name)

    def __iter__(self) -> Iterator[str]:
        yield from (*self._always, *_EMPTY)

    def __len__(self) -> int:
        return len(self._always) + len(_EMPTY)


@define
class ClusterSite(PageSite):
    """The site of a real cluster. Call `close()` when you are done. `cluster_site` explains `secret` and `downloads`."""

    cluster: LiveClusterSource
    secret: Secret = field(default=None, repr=False)
    downloads: bool = False

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        """Answer a request. Only a download differs from those of other sites, because its response is a stream."""
        if not (self.downloads and request.path == "/api/download"):
            return await super().__call__(request)
        from anyio import to_thread  # Imported here, because the playground uses this module without a server.

        return await download(request, await to_thread.run_sync(self.cluster.providers, "files"), self.secret)

    def about(self) -> About:
        """Return the answer to the page's first question. If no node responds, the answer says so, and has `waits` set."""
        answers = self.cluster.answers()
        about = super().about()
        about.downloads = self.downloads
        if not answers:
            about.state = "no node answers, trying again"
            about.waits = True
            about.views |= {name: EmptyView("No node has answered yet.") for name in _EMPTY if about.views[name] is not True}
        return about

    def close(self) -> None:
        """Close the connections to the cluster."""
        self.cluster.close()


def cluster_site(
    addresses: Sequence[str], secret: Secret = None, *, opens: bool = False, downloads: bool = False, programs: Sequence[type[Bloom]] = ()
) -> ClusterSite:
    """Return the site of a real cluster, for use as the `answer` of a `WebServer`. It polls the cluster only while a page is open.

    Args:
        addresses: "host:port" of one or more nodes. The site learns the other nodes from them.
        secret: the cluster's secret.
        opens: whether the page can open and save incidents, and trace requests. That work takes seconds, so do not enable it in a server
            of the cluster.
        downloads: whether the page can download files. Enable it only if all users of the page may read all files.
        programs: the user's classes that the nodes run. They are needed to explain recordings.

    Raises:
        UsageError: `addresses` is empty.
    """
    live = LiveClusterSource(ClusterPoller(addresses, secret, programs))
    views = ClusterViews(live, _NO_RUN, _COMMANDS)
    if opens:
        views["incident"] = IncidentExport(live.incident, partial(views.__setitem__, "run"))
        views["request"] = RequestView(live.incident_at)
    return ClusterSite(addresses[0], f"live, {', '.join(addresses)}", True, views, live, secret, downloads)

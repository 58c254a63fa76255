"""Serves the page of a run to a browser or a notebook cell.

The module also builds the page of a simulation or program that is still running.

This module must not import the fault searches, because that would be an import cycle. The searches import `Simulation`, and `Simulation.ui`
imports this module. So the pages for search results are in `fault_search/pages/showing.py`.
"""

from __future__ import annotations

import html
import sys
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Any

from bloompy.inspection.pictures.spacetime import spacetime_html
from bloompy.inspection.pictures.tables import tables_of
from bloompy.inspection.ui.browser_launcher import has_screen, open_in_browser
from bloompy.inspection.ui.cluster.simulation_source import SimulationSource
from bloompy.inspection.ui.cluster.site import ClusterViews
from bloompy.inspection.ui.notebook_requests import answer
from bloompy.inspection.ui.request_routing import EmptyView, PageSite
from bloompy.inspection.ui.run.controls import ControlledRunView, ProgramControls, SimulationControls
from bloompy.inspection.ui.run.network_map import ViewsWithMap
from bloompy.inspection.ui.run.run_history import RunHistory
from bloompy.inspection.ui.run.run_outcome import live_case
from bloompy.inspection.ui.run.view import RunView
from bloompy.program import Bloom
from bloompy.runtime.recording.incident import Incident
from bloompy.sim.core.simulation import SimulationCore
from bloompy.sim.provenance import SimulationProvenance

_ALONE = "This is a single program, not a cluster."


def show_simulation(sim: SimulationCore, *, without: Iterable[str] = (), title: str = "") -> Shown:
    """Show a simulation while it runs. `bloompy.inspection.ui.show` explains the arguments."""
    return announce(Shown(live_site(sim, without, title), sim))


def announce(shown: Shown) -> Shown:
    """Tell the user where a page is, and return the page.

    In a script, this prints the address, and opens a browser if there is a screen. At an interactive prompt it does neither, because the
    prompt displays the returned page.
    """
    if not _is_prompt():
        print(f"the run is at {shown.url} until this program ends; add .wait() to keep it until Ctrl-C", file=sys.stderr, flush=True)
        if has_screen():
            open_in_browser(shown._server.one_time_url())
    return shown


def _is_prompt() -> bool:
    """Return whether Python displays the value of each expression, as in notebooks and at Python's prompt."""
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    return hasattr(sys, "ps1") or bool(sys.flags.interactive) or shell is not None


def live_site(run: SimulationCore | Bloom, without: Iterable[str] = (), title: str = "", again: str = "") -> PageSite:
    """Return a site that follows a running simulation or program, and can step it. `bloompy.inspection.ui.save` explains the arguments."""
    fields: dict[str, Any] = {name: value for name, value in (("title", title), ("again", again)) if value}
    # The page has its own provenance, because other threads may call `sim.why` meanwhile.
    cluster = SimulationProvenance(run) if isinstance(run, SimulationCore) else None
    case = live_case(run, cluster, **fields)
    view = RunView(lambda: live_case(run, cluster, **fields), None, without, lambda: str(_length(run)))
    if isinstance(run, Bloom):
        run_view = ControlledRunView(view, ProgramControls(run))
        empty_views = {name: EmptyView(_ALONE) for name in ("nodes", "files", "jobs")}
        return PageSite(case.title, "live", True, {"run": run_view, **empty_views})
    run_view = ControlledRunView(view, SimulationControls(run))
    views = ClusterViews(SimulationSource(run), run_view)
    return PageSite(case.title, "live", True, ViewsWithMap(views, run))


def _length(run: SimulationCore | Bloom) -> int:
    """Return a number that grows whenever the run advances."""
    return len(run.trace) if isinstance(run, SimulationCore) else run.step


class Shown:
    """A page in the browser.

    A background thread starts serving it when you first read `url`. The thread stops when you call `close()`, or when the process ends.
    """

    def __init__(self, site: PageSite, run: SimulationCore | Bloom | Incident | RunHistory) -> None:
        # Imported here, because the server needs httptools. Python in a browser lacks that, and uses only `live_site`.
        from bloompy.inspection.ui.authentication import PageServer

        self._site = site
        self._run = run
        self._server = PageServer(site)

    @property
    def url(self) -> str:
        """The address for the browser. Only your own account can open it on Linux, and elsewhere it includes a key."""
        return self._server.url

    def wait(self) -> None:
        """Serve the page until Ctrl-C or `close()`. Call this at the end of a script, since the page ends with the script."""
        with self._server, suppress(KeyboardInterrupt):
            machines = self._run.machines if isinstance(self._run, SimulationCore) else None
            if machines is not None and machines.home_thread.is_calling:
                machines.home_thread.serve(lambda: self._server.is_closed)
            else:
                self._server.wait()

    def close(self) -> None:
        """Stop serving the page."""
        self._server.close()

    def __enter__(self) -> Shown:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return "<page, closed>" if self._server.is_closed else f"<page at {self.url}>"

    def _ipython_display_(self) -> None:
        """Display the page in the cell of a notebook."""
        from IPython import get_ipython

        from bloompy.inspection.notebook.inline_run_display import NotebookCell  # only in notebooks

        shell = get_ipython()
        if shell is not None and "text/html" not in shell.display_formatter.active_types:
            raise NotImplementedError  # a terminal cannot show HTML; this exception makes IPython fall back to `repr`
        run = self._run
        cell = NotebookCell(
            partial(answer, self._site), lambda: _picture(run), lambda: 0 if isinstance(run, Incident | RunHistory) else _length(run)
        )
        cell.display()


def _picture(run: SimulationCore | Bloom | Incident | RunHistory) -> str:
    """Return static HTML for the run, which a notebook can show after its kernel has stopped."""
    if isinstance(run, Incident):
        return html.escape(repr(run))
    if isinstance(run, RunHistory):
        return spacetime_html(run.events, programs=run.programs)
    return run._repr_html_() if isinstance(run, SimulationCore) else tables_of(run).html()

"""The command `bloompy ui`, which serves the web page of a simulated run, a running cluster or an incident."""

from __future__ import annotations

import os
import webbrowser
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from pkgutil import resolve_name
from typing import TYPE_CHECKING

import click

from bloompy.base.human_readable_text import printable
from bloompy.base.os_compat.paths import shell_quoted
from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.credential_options import secret_option
from bloompy.commands.serving.log_setup import ServerLog
from bloompy.commands.serving.stop_signals import StopSignal

if TYPE_CHECKING:
    from bloompy.inspection.ui.request_routing import PageSite
    from bloompy.runtime.transports.credentials import Secret

_SERVERS_IN = "bloompy_paxos.operating.discovery:servers_in"
"""Finds the addresses and the secret in the directory of a local group. That package is built on this one, so we only name it."""
_NO_TARGET_MESSAGE = """name a test, a cluster or an incident:
  bloompy ui FILE.py:TEST          shows the run in which a test fails
  bloompy ui --connect HOST:PORT   shows a running cluster; name any of its nodes
  bloompy ui FILE.run              shows what `bloompy incident save` saved
To try it without either: bloompy tour network"""


@click.command(cls=ConfigurableCommand)
@click.argument("target", metavar="[FILE.py:TEST | FILE.run]", required=False)
@click.option("--replay", metavar="TOKEN", help="Show the run with this replay token, from a failure report.")
@click.option(
    "--connect",
    "addresses",
    multiple=True,
    metavar="HOST:PORT",
    help="A node of a cluster, or the directory of a local group. Can be repeated.",
)
@click.option("--program", "programs", multiple=True, metavar="MODULE:CLASS", help="One of your own classes that the recorded nodes run.")
@click.option(
    "--listen",
    default="127.0.0.1:0",
    show_default=True,
    metavar="HOST:PORT",
    help="Address to serve the page on. Port 0 picks a free port.",
)
@click.option("--no-browser", is_flag=True, help="Print the address without opening a browser.")
@secret_option
def ui(
    target: str | None,
    replay: str | None,
    addresses: tuple[str, ...],
    programs: tuple[str, ...],
    listen: str,
    no_browser: bool,
    secret: Secret,
) -> None:
    """Show a simulated run, a running cluster or an incident in the browser.

    FILE.py:TEST names a test that uses a simulation. The page shows the failing run and explains each row, and you can change the run to
    see what would have happened. TEST may also name a simulation or a program. bloompy imports the file, which runs its code.

    For a running cluster (--connect), the page is read-only, and shows the leader, the nodes that are down, and each node's tables. If the
    cluster has a secret, open the printed address, which contains an access key. With --listen 0.0.0.0:8080 and --tls, other machines can
    open the page too, if they have that key.

    FILE.run is an incident, which is a recording of a real cluster. Opening it never runs code from the file, so to explain the rows of
    your own programs, bloompy needs their classes. Name each one with --program, as MODULE:CLASS or FILE.py:CLASS. With --connect, bloompy
    needs the same classes to show the path of a request.
    """
    if bool(addresses) == (target is not None):
        raise click.UsageError(_NO_TARGET_MESSAGE)
    is_incident = target is not None and (target.endswith(".run") or os.path.exists(target) and not target.endswith(".py"))
    if programs and not (is_incident or addresses):
        raise click.UsageError("--program needs an incident or --connect: bloompy ui FILE.run --program MODULE:CLASS")
    if replay is not None and (target is None or is_incident):
        raise click.UsageError("--replay needs a test: bloompy ui FILE.py:TEST --replay=TOKEN")
    if target is not None and is_incident:
        _show_incident(target, programs, listen, secret, not no_browser)
    elif target is not None:
        show_run(target, replay, listen, secret, not no_browser)
    else:
        _show_cluster(addresses, programs, listen, secret, not no_browser)


def _show_cluster(places: tuple[str, ...], programs: Sequence[str], listen: str, secret: Secret, opens: bool) -> None:
    """Serve the page of a running cluster until Ctrl-C or SIGTERM. `opens` says whether to open a browser."""
    from bloompy.commands.program_loader import load_class
    from bloompy.inspection.ui.cluster.site import cluster_site
    from bloompy.runtime.groups.addresses import members_of
    from bloompy.runtime.transports.addresses import split_address  # Slow imports are deferred, so that --help is fast.

    # The constructor configures logging.
    ServerLog()
    addresses: list[str] = []
    for place in places:
        if os.path.isdir(place):
            servers = resolve_name(_SERVERS_IN)(Path(place), secret, "--connect")
            addresses += [member for members in servers.layout for member in members]
            secret = servers.secret
        else:
            addresses.append(place)
    # Reject malformed addresses early.
    for address in addresses:
        for member in members_of(address):
            split_address(member)
    site = cluster_site(addresses, secret, opens=True, downloads=True, programs=[*map(load_class, programs)])
    with closing(site):
        # Report unreachable nodes in the terminal as soon as the page is being served.
        _serve(site, listen, secret, opens, lambda: _report_unreachable(site.cluster.silent()))


def _show_incident(path: str, programs: Sequence[str], listen: str, secret: Secret, opens: bool) -> None:
    """Serve the page of an incident.

    The page always requires the access key in the printed URL, because an incident's file is private to its owner.
    """
    from bloompy.commands.program_loader import load_class
    from bloompy.inspection.ui.incident.site import incident_site
    from bloompy.runtime.recording.incident import Incident

    site = incident_site(Incident.read(path, [*map(load_class, programs)]), title=os.path.basename(path))
    _serve(site, listen, secret, opens, locked=True)


def _report_unreachable(silent: Sequence[tuple[str, str]]) -> None:
    """Print the nodes that do not respond, given as pairs (address, reason). This is not an error, because the cluster may start later."""
    for address, why in silent:
        click.echo(printable(f"{address} does not answer{f': {why}' if why else '.'} The page keeps trying."), err=True)


def show_run(target: str, word: str | None, listen: str, secret: Secret, opens: bool) -> None:
    """Serve the page of a test's run, a simulation or a program, until Ctrl-C or SIGTERM.

    `word` is the replay token of the run to show, if any. `opens` says whether to open a browser.
    """
    from bloompy.commands.program_loader import load
    from bloompy.testing.fault_search.pages.showing import site_of
    from bloompy.testing.fault_search.shrinking import Shrunk
    from bloompy.testing.ui_run_selection import run_for_inspection

    loaded = load(target)
    if not callable(loaded):
        _serve(site_of(loaded, title=target), listen, secret, opens)
        return
    test, run = run_for_inspection(loaded, word)
    outcome = run.outcome if isinstance(run, Shrunk) else run
    replay_command = f"bloompy ui {shell_quoted(target)} --replay={outcome.word}"
    _serve(site_of(run, test, title=target, again=replay_command), listen, secret, opens)


def _serve(
    site: PageSite, listen: str, secret: Secret, opens: bool, first: Callable[[], object] = lambda: None, *, locked: bool = False
) -> None:
    """Serve a page and print its URL, until Ctrl-C or SIGTERM.

    Args:
        listen: the address to serve at. If other machines can reach it, the page requires TLS and the key in the printed URL.
        opens: whether to open a browser.
        first: called once the server is listening, before the URL is printed.
        locked: whether a page at a loopback address requires the key in the printed URL even without a secret.
    """
    from bloompy.inspection.ui.authentication import PageServer

    with StopSignal() as stop, PageServer(site, listen, secret, locked=locked or bool(secret)) as server:
        first()
        click.echo(server.url)
        if opens:
            webbrowser.open(server.one_time_url())
        stop.wait()

"""The options that all server commands share: the server's name, its limit of connections, its monitoring port and its log.

This module also tells systemd when a server is ready.
"""

from __future__ import annotations

import functools
import logging
import os
import socket
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from attrs import frozen

from bloompy.commands.credential_options import read_secret
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import export, typed
from bloompy.commands.serving.log_setup import FORMS, LEVELS, Form, ServerLog

if TYPE_CHECKING:  # Slow imports are deferred, so that --help is fast.
    from bloompy.commands.serving.member_web_ports import MemberWebPorts
    from bloompy.inspection.monitoring.metrics import Metric
    from bloompy.runtime.node import Node
    from bloompy.runtime.observing.health import Health
    from bloompy.runtime.transports.credentials import Secret

_LOG = logging.getLogger("bloompy.server")
_CONNECTIONS_HELP = "Maximum number of clients and other servers connected to each port.  [default: 1000]"
_NAME_HELP = "Name of this server on the cluster's page. If the command starts several servers, this is their prefix."


def _check_name(context: click.Context, option: click.Parameter, name: str) -> str:
    from bloompy.runtime.observing.server_info import checked_name

    return checked_name(name)


def _export_max_connections(max_connections: int) -> None:
    """Make the option the default of all ports that the command opens, also in its child processes."""
    from bloompy.base.limits import MAX_CONNECTIONS
    from bloompy.commands.serving.connection_limit import connection_limits

    export(click.get_current_context(), MAX_CONNECTIONS, connection_limits(max_connections).connections)


def serving_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options --name, --max-connections, --web, --web-secret-file, --log-format and --log-level to a server command.

    The command receives them as one argument `serving`, a `ServerOptions`. Logging is set up before the command runs.
    """

    @functools.wraps(command)
    def run(
        *arguments: Any, name: str, web: str | None, web_secret_file: Path | None, log_format: Form, log_level: str, **options: Any
    ) -> Any:
        from bloompy.base.os_compat import raise_open_files_limit  # `--help` and the completion of a shell do not need them.
        from bloompy.runtime.machine.unix_only import require_unix

        require_unix("a server command")
        raise_open_files_limit()
        log = ServerLog(log_format, log_level)
        with log.ending():
            if (max_connections := options.pop("max_connections")) is not None:
                _export_max_connections(max_connections)
            return command(*arguments, serving=ServerOptions(web, web_secret_file, log, name), **options)

    path = ExistingPath(dir_okay=False)
    # Decorators apply from last to first, so reversing keeps the options in order in the help.
    for option in reversed([
        # An option's environment variable is named after its first flag. "--server-name" is first, because "--name" would give
        # BLOOMPY_NAME, which `fs find` already uses.
        click.option("--server-name", "--name", "name", default="", callback=_check_name, help=_NAME_HELP),
        click.option("--max-connections", type=click.IntRange(1), metavar="N", help=_CONNECTIONS_HELP),
        click.option("--web", metavar="HOST:PORT", help="Serve /metrics, /health, the cluster's page, web calls and WebHDFS here."),
        click.option("--web-secret-file", type=path, help="A file with the password for --web.  [default: the secret, on loopback only]"),
        click.option("--log-format", type=click.Choice(FORMS), default="text", show_default=True, help="Log as plain text or as JSON."),
        click.option("--log-level", type=click.Choice(LEVELS), default="warning", show_default=True, help="Log this level and above."),
    ]):  # fmt: skip
        run = option(run)
    return run


@frozen
class ServerOptions:
    """The values of a server's common options.

    Attributes:
        web: the "host:port" of the monitoring server, or None for no monitoring.
        web_secret_file: the file with the monitoring password. If it is None, the cluster's secret is the password on loopback.
        log: the log of this process.
        name: the name of the server, or "" for none.
    """

    web: str | None
    web_secret_file: Path | None
    log: ServerLog
    name: str = ""

    def check(self) -> None:
        """Raise UsageError if the user typed --web-secret-file without --web."""
        if self.web is None and typed("web_secret_file"):
            raise click.UsageError("--web-secret-file needs --web HOST:PORT")

    def member_ports(self) -> MemberWebPorts | None:
        """Return the ports for the members of `--local`, or None unless the user typed --web. A configuration is for single servers."""
        from bloompy.commands.serving.member_web_ports import MemberWebPorts

        if self.web is not None and typed("web"):
            return MemberWebPorts(self.web, self.web_secret_file)
        if typed("web_secret_file"):
            raise click.UsageError("--web-secret-file needs --web HOST:PORT")
        return None

    def password(self) -> bytes | None:
        """Return the monitoring password, or None if the user has set none."""
        return read_secret(self.web_secret_file) if self.web_secret_file else None

    @contextmanager
    def shown(
        self, node: Node[Any], secret: Secret, metrics: Callable[[], Iterable[Metric]], health: Callable[[], Health]
    ) -> Iterator[None]:
        """Serve a node's metrics, health and web page at --web during the block. Without --web, do nothing."""
        self.check()
        if self.web is None:
            yield
            return
        from bloompy.inspection.monitoring.http_endpoints import Monitor

        with Monitor(node, self.web, secret=secret, password=self.password(), metrics=metrics, health=health):
            yield

    def begin(self, message: str, address: str) -> None:
        """Announce on standard output and to systemd that the server is listening."""
        self.log.begin(message, address)
        notify_systemd("READY=1")


def notify_systemd(state: str) -> None:
    """Send a state to systemd if NOTIFY_SOCKET is set, as sd_notify(3) does. A failure only logs a warning."""
    path = os.environ.get("NOTIFY_SOCKET")
    if path:
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify_socket:
                # A leading "@" denotes an abstract socket, whose real name begins with a null byte.
                notify_socket.sendto(state.encode(), f"\0{path[1:]}" if path.startswith("@") else path)
        except OSError as error:  # NOTIFY_SOCKET may be inherited from a service that has exited.
            _LOG.warning("cannot report %s to systemd at NOTIFY_SOCKET=%s: %s", state, path, error)


address_option = click.option(
    "--address", metavar="HOST:PORT", help="Address to advertise to others, if --listen is 0.0.0.0 or a forwarded port."
)
data_listen_option = click.option(
    "--data-listen", metavar="HOST:PORT", help="Address of the data port.  [default: a free port on the host in --listen]"
)
data_address_option = click.option(
    "--data-address", metavar="HOST:PORT", help="Address to advertise to others, if the data port is forwarded."
)

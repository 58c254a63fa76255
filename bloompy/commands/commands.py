"""The entry point of the command line `bloompy`, and the table of its commands. A command's module is imported only when needed.

To add a command, define it with `@click.command(cls=ConfigurableCommand)` or `@click.group(cls=CommandGroup)`, and list it in `_COMMANDS`.
Both classes are in `command_base.py`. Keep slow imports inside the command's function.
This matters because shell completion and the validation of `bloompy.toml` may import the modules of all commands.
"""

from __future__ import annotations

import importlib
import os
from typing import Any

import click

from bloompy.commands.command_base import CommandGroup

_COMMANDS = {
    "call": ("bloompy.commands.call_command:call", "Call an operation of a running service, or read or watch its tables."),
    "cert": ("bloompy.commands.cert_command:cert", "Create TLS certificates for an authority, servers and users."),
    "check": ("bloompy.commands.check_command:check", "Find likely mistakes, and places where the order of messages matters."),
    "completion": ("bloompy.commands.completion_command:completion", "Print a script that completes bloompy's commands in your shell."),
    "config": ("bloompy.commands.config_command:config", "Show which options are set, and where."),
    "count": ("bloompy.commands.rule_count_command:count", "Count the rules and lines of a program."),
    "demo": ("bloompy.commands.demo.command:demo", "Start a small cluster, kill a server, and still count every word of a text."),
    "explain": ("bloompy.commands.explain_command:explain", "Show how a program is evaluated, or what a node did and why."),
    "fs": ("bloompy_fs.commands:fs", "Store and read files, or run the file system's servers."),
    "group": ("bloompy_paxos.operating.commands:group", "Inspect, change and back up any replicated system."),
    "incident": ("bloompy.commands.incident_command:incident", "Save the last seconds of a cluster as a file that bloompy ui opens."),
    "mr": ("bloompy_mr.commands:mr", "Run MapReduce jobs and servers."),
    "outline": ("bloompy.commands.outline_command:outline", "List the parts of a program, or the rules that use a collection."),
    "paxos": ("bloompy_paxos.commands:paxos", "Use or run a replicated key-value store."),
    "plot": ("bloompy.commands.plot_command:plot", "Draw how data flows through a program."),
    "run": ("bloompy.commands.run_command:run", "Run a program as a server: alone, replicated or partitioned."),
    "store": ("bloompy.commands.store_command:store", "Check or back up the durable tables of a node."),
    "top": ("bloompy.commands.top_command:top", "Show which rules keep a running node busy."),
    "tour": ("bloompy.commands.tour.command:tour", "Start here: see a protocol break, see why, and fix it."),
    "ui": ("bloompy.commands.ui_command:ui", "Show a test run, a running cluster or an incident in the browser."),
    "why": ("bloompy.commands.why_command:why", "Explain why a row exists, or why it is missing."),
}
"""For each command: where it is defined, as "module:attribute", and its line in `bloompy --help`."""


class _LazyCommandGroup(CommandGroup):
    """A group whose commands are imported when they are used, so that `bloompy --help` stays quick."""

    def list_commands(self, context: click.Context) -> list[str]:
        return sorted(_COMMANDS)

    def get_command(self, context: click.Context, name: str) -> click.Command | None:
        if name not in _COMMANDS:
            return None
        module, _, attribute = _COMMANDS[name][0].partition(":")
        command = getattr(importlib.import_module(module), attribute)
        assert isinstance(command, click.Command)
        return command

    def invoke(self, context: click.Context) -> Any:
        """Validate the environment variables that set the limits of a node, and run the command."""
        # Importing a command's module creates `Limits`, which reads these variables. No option validates them.
        # Check them first, so that a bad value gives a message and not a traceback.
        if any(map(os.environ.get, ("BLOOMPY_RECORDED_BYTES", "BLOOMPY_RECORDED_SHARE", "BLOOMPY_MAX_CONNECTIONS"))):
            try:
                importlib.import_module("bloompy.base.limits").Limits()
            except ValueError as error:
                raise click.ClickException(str(error)) from None
        return super().invoke(context)

    def format_commands(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl([(name, summary) for name, (_, summary) in sorted(_COMMANDS.items())])


def _show_version(context: click.Context, _option: click.Parameter, is_given: bool) -> None:
    """Answer `--version`. Click's own option would need the version at import, or the metadata that a source tree lacks."""
    if is_given and not context.resilient_parsing:
        from bloompy.base.version import version

        click.echo(f"{context.find_root().info_name}, version {version()}")
        context.exit()


@click.group("bloompy", cls=_LazyCommandGroup)
@click.option("--version", is_flag=True, expose_value=False, is_eager=True, callback=_show_version, help="Show the version and exit.")
def main() -> None:
    """Write distributed protocols as rules, test them, and run them."""

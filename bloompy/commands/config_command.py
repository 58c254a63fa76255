"""The command `bloompy config`, which shows the value of each option and where the value comes from."""

from __future__ import annotations

import os
from collections.abc import Iterator

import click
from attrs import asdict, frozen

from bloompy.base.human_readable_text import closest, printable
from bloompy.base.limits import RECORDED_BYTES, RECORDED_SHARE
from bloompy.commands.command_base import ConfigurableCommand, configuration_of
from bloompy.commands.config_file import (
    ConfigEntry,
    Configuration,
    ConfigurationError,
    faults,
    is_secret,
    name_of,
    options_of,
    places,
    variable_of,
    walk_commands,
)
from bloompy.commands.output import json_option, write_json, write_out, write_table

_HIDDEN = "(not shown)"
_EXTRA_VARIABLES = {"BLOOMPY_CONFIG", "BLOOMPY_CACHE_DIR", "BLOOMPY_CAMPAIGN_PROCESSES"}
"""The environment variables that bloompy reads, but that belong to no configurable option."""


@frozen
class ResolvedOption:
    """The effective value of an option, and its source.

    Attributes:
        command: the command that the value applies to, such as "fs ls", or "" for all commands.
        option: the option's name in `bloompy.toml`.
        value: the value as text.
        source: the name of a variable, a file and line, or "default".
    """

    command: str
    option: str
    value: str
    source: str


@click.command(cls=ConfigurableCommand)
@click.argument("command", nargs=-1)
@json_option
@click.pass_context
def config(context: click.Context, command: tuple[str, ...], as_json: bool) -> None:
    """Show the options that are set by environment variables or in bloompy.toml.

    If you pass a COMMAND, such as `fs ls`, all options of that command are shown.

    The command line takes precedence, followed by the option's environment variable, bloompy.toml in the working directory, and finally
    your personal bloompy.toml. Here is an example file:

    \b
        timeout_s = 10                   # for all commands
        namenode = "h1:8001"
        [fs.datanode]                    # for bloompy fs datanode
        data_dir = "/var/lib/chunks"

    Your personal file is in ~/.config/bloompy/ on Linux, and in ~/Library/Application Support/bloompy/ on macOS. --config FILE or
    BLOOMPY_CONFIG replaces both files, so you can pass /dev/null to use neither. If the file in the working directory belongs to another
    account than yours or root, commands refuse to run unless you name it in one of these ways.

    Write a flag as true or false, a repeatable option as a list, and --set NAME=VALUE as a section such as [fs.datanode.set]. Paths are
    relative to the file, and ~ is your home directory. Addresses such as `namenode` belong at the top level, because [fs.namenode] is the
    section for the server. Prefer `secret_file` to `secret`; bloompy warns you if a file that contains a secret is readable by others. A
    server reads `program` only from its own section or its own variable, such as BLOOMPY_NAMENODE_PROGRAM. The file may be in UTF-8 or
    UTF-16, and may have a byte-order mark or Windows line endings.

    Servers started by `demo`, `paxos serve --local` or LocalCluster ignore the file and the environment, except for BLOOMPY_LOG_FORMAT,
    BLOOMPY_LOG_LEVEL, BLOOMPY_MAX_CONNECTIONS, BLOOMPY_RECORDED_BYTES and BLOOMPY_CACHE_DIR. `paxos serve --local` passes its own secret on
    to its replicas.

    The exit status is 2 if the file is invalid.
    """
    from bloompy.commands.commands import main

    configuration = configuration_of(context)
    _check(configuration, main)
    options = list(_command_options(configuration, main, command) if command else _configured_options(configuration, main))
    if as_json:
        write_json([asdict(option) for option in options])
        return
    write_out(_files_line(configuration))
    rows = []
    for option in options:
        label = f"{option.command}: {option.option}" if option.command and not command else option.option
        rows.append((label, option.value, option.source))
    write_table(rows)
    if not command:
        _warn_of_unknown_variables(main)


def _check(configuration: Configuration, main: click.Command) -> None:
    """Check the whole configuration, and raise one ConfigurationError that lists all mistakes.

    Other commands check only the sections that apply to them.
    """
    commands = dict(walk_commands(main))
    mistakes = [str(fault.message) for file in configuration.files for path in commands for fault in faults(file, main, path)]
    for path, command in commands.items():
        for option in options_of(command):
            if entry := configuration.entry(path, option):
                try:
                    entry.for_option(option)
                except click.ClickException as error:
                    mistakes.append(error.message)
    if mistakes:
        raise ConfigurationError("\n".join(dict.fromkeys(mistakes)))


# --- effective values -------------------------------------------------------------------------------------------


def _configured_options(configuration: Configuration, main: click.Command) -> Iterator[ResolvedOption]:
    """Yield every value that an environment variable or a configuration file sets, for any command."""
    for variable in sorted(set(os.environ) & _variables(main)):
        yield ResolvedOption("", variable.removeprefix("BLOOMPY_").lower(), _format_value(variable, os.environ[variable]), variable)
    commands = dict(walk_commands(main))
    for file in configuration.files:
        for path in commands:
            for name, value in file.section(path).items():
                is_section = (*path, name) in commands and isinstance(value, dict)
                if not is_section:
                    yield ResolvedOption(" ".join(path), name, _format_value(name, value), ConfigEntry(file, path, name, value).place)


def _command_options(configuration: Configuration, main: click.Command, path: tuple[str, ...]) -> Iterator[ResolvedOption]:
    """Yield all options of the command at `path`, with their configured or default values."""
    commands = dict(walk_commands(main, first=path))
    if path not in commands:
        close = closest(" ".join(path), [" ".join(other_path) for other_path in commands])
        raise click.UsageError(f"there is no command {' '.join(path)!r}" + (f"; did you mean {close!r}?" if close else ""))
    for option in options_of(commands[path]):
        name = name_of(option)
        variable = variable_of(option)
        entry = configuration.entry(path, option)
        default: object
        if option.is_flag:
            default = option.default is True
        elif isinstance(option.default, str | int | float):
            default = option.default
        else:
            default = "-"
        value, source = (entry.value, entry.place) if entry else (default, "default")
        if os.environ.get(variable):
            value = os.environ[variable]
            source = variable
        yield ResolvedOption(" ".join(path), name, _format_value(name, value), source)


def _variables(main: click.Command) -> set[str]:
    return {variable_of(option) for _, command in walk_commands(main) for option in options_of(command)} | _EXTRA_VARIABLES


def _format_value(name: str, value: object) -> str:
    """Format the value of the option `name` for display, and hide it if it is a secret."""
    if is_secret(name) and value != "-":
        return _HIDDEN
    if isinstance(value, dict):
        value = [f"{name}={item}" for name, item in value.items()]
    parts = value if isinstance(value, list | tuple) else [value]
    return ", ".join(printable(str(item).lower() if isinstance(item, bool) else str(item)) for item in parts)


# --- as text ----------------------------------------------------------------------------------------------------


def _files_line(configuration: Configuration) -> str:
    """Return a line that names the configuration files that were read, or the places where bloompy looked for them."""
    read = [str(file.path) for file in configuration.files]
    return f"read: {', '.join(read)}" if read else f"there is no configuration file. bloompy looks for {' or '.join(map(str, places()))}"


def _warn_of_unknown_variables(main: click.Command) -> None:
    """Warn about environment variables that begin with BLOOMPY_ but that bloompy does not know."""
    known = _variables(main) | {RECORDED_BYTES, RECORDED_SHARE}
    for name in sorted(os.environ):
        if name.startswith("BLOOMPY_") and name not in known:
            close = closest(name, known)
            click.echo(f"warning: {printable(name)} is not a variable of bloompy" + (f"; did you mean {close}?" if close else ""), err=True)

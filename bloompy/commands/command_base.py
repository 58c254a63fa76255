"""Base classes for all commands. They read options from the environment and `bloompy.toml`, suggest fixes for typos, and report errors.

The exit status of a command is:

- 0 on success;
- 1 if the command failed, or found a problem in what it checked;
- 2 for a usage error;
- 130 after Ctrl-C, and 143 after SIGTERM.
"""

from __future__ import annotations

import gc
import os
import sys
from collections.abc import Iterator
from typing import Any

import click
from click.core import ParameterSource

from bloompy.base.human_readable_text import closest
from bloompy.commands.config_file import PROGRAM, Configuration, options_of, path_of, variable_of, walk_commands
from bloompy.commands.output import as_click_error, discard_stdout, use_utf8_output
from bloompy.commands.serving.stop_signals import Terminated
from bloompy.errors import BloomError

_KEY = "bloompy.configuration"
"""The key under which `click.Context.meta` holds the `Configuration`."""
_GC_THRESHOLD = 10_000
"""In the process of a command, the garbage collector runs after this many new objects.

A command begins by importing modules, which are never garbage. At Python's own pace, scanning them takes a tenth of a server's start.
"""


class ConfigurableCommand(click.Command):
    """A command whose options can also be set by environment variables and in `bloompy.toml`.

    `-h` shows the help, unless the command has an option `-h` of its own.
    """

    def __init__(self, *arguments: Any, **settings: Any) -> None:
        super().__init__(*arguments, **settings)
        self.context_settings.setdefault("help_option_names", ["--help", "-h"])
        for option in options_of(self):
            option.envvar = variable_of(option)
        self.params.append(click.Option(
            ["--config"], envvar="BLOOMPY_CONFIG", metavar="FILE", is_eager=True, expose_value=False, hidden=self.name != PROGRAM,
            callback=_configure, help="Read this file instead of bloompy.toml (variable: BLOOMPY_CONFIG).",
        ))  # fmt: skip

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments. Errors suggest the intended option, or name the variable or file that a wrong value came from."""
        # click looks up a subcommand's defaults under its name in the group's defaults. `fs` has both an option and a subcommand named
        # `namenode`, so without this reset the subcommand would get the option's value as its default map.
        context.default_map = None
        try:
            rest = super().parse_args(context, args)
        except click.NoSuchOption as error:
            option_names = [
                name for param in self.get_params(context) if isinstance(param, click.Option) and not param.hidden for name in _names(param)
            ]
            close = closest(error.option_name, [*option_names, "--config"])
            message = None
            if any("NAME=VALUE" in (param.metavar or "") for param in self.params if isinstance(param, click.Argument)):
                message = f"No such option {error.option_name!r}. For a file or a param, write {error.option_name.lstrip('-')}=VALUE."
            raise click.NoSuchOption(error.option_name, message, [close] if close else None, context) from None
        except click.BadParameter as error:
            place = source_of(context, error.param) if isinstance(error.param, click.Option) else ""
            if not place:
                raise
            raise click.BadParameter(f"{error.message} (from {place})", context, error.param) from None
        if _KEY in context.meta and not isinstance(self, click.Group):
            unset = [option for option in options_of(self) if context.get_parameter_source(str(option.name)) is ParameterSource.DEFAULT]
            context.meta[_KEY].check_none_is_ignored(path_of(context), unset)
        return rest

    def format_epilog(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        """End the help with the names of the options' environment variables."""
        super().format_epilog(context, formatter)
        variables = [variable_of(option) for option in options_of(self) if not option.is_flag and not option.hidden]
        if variables:
            with formatter.section("Environment variables (or set them in bloompy.toml: see bloompy config)"):
                formatter.write_text(", ".join(variables))


class CommandGroup(ConfigurableCommand, click.Group):
    """A group of configurable commands. It reports errors as short messages, without tracebacks."""

    command_class = ConfigurableCommand
    group_class = type

    def __call__(self, *arguments: Any, **settings: Any) -> Any:
        """Run the group as the main program of a process."""
        thresholds = gc.get_threshold()
        gc.set_threshold(_GC_THRESHOLD)
        try:
            # On Windows, click would replace each "*" by local file names, also in a key, a row or a path of the file system.
            return super().__call__(*arguments, windows_expand_args=False, **settings)
        finally:
            gc.set_threshold(*thresholds)

    def main(self, *arguments: Any, **settings: Any) -> Any:
        """Parse the command line and run the command, with all output in UTF-8, including the help."""
        use_utf8_output()
        return super().main(*arguments, **settings)

    def resolve_command(self, context: click.Context, args: list[str]) -> tuple[str | None, click.Command | None, list[str]]:
        """Return the command that `args` names. If there is no such command, fail with a suggestion."""
        if not context.resilient_parsing and not args[0].startswith("-") and self.get_command(context, args[0]) is None:
            context.fail(f"No such command {args[0]!r}.{self._command_suggestion(context, args[0])}")
        return super().resolve_command(context, args)

    def _command_suggestion(self, context: click.Context, name: str) -> str:
        """Return a suggestion for an unknown command, or "". The user may have omitted a group or an option's dashes, or made a typo."""
        if any(f"--{name}" in param.opts for param in self.get_params(context)):
            return f" Did you mean --{name}?"
        start = " ".join((PROGRAM, *path_of(context)))
        elsewhere = [f"{start} {' '.join(path)}" for path, _ in walk_commands(self) if path[1:] and path[-1] == name]
        close = closest(name, self.list_commands(context))
        suggestions = elsewhere or ([close] if close else [])
        return f" Did you mean {' or '.join(suggestions)}?" if suggestions else ""

    def invoke(self, context: click.Context) -> Any:
        """Run the subcommand, and turn its errors and interrupts into a message and an exit status."""
        try:
            return super().invoke(context)
        except BrokenPipeError:
            discard_stdout()
            context.exit(0)
        except (BloomError, OSError) as error:
            raise as_click_error(error) from None
        except KeyboardInterrupt as error:
            status, message = (143, "terminated") if isinstance(error, Terminated) else (130, "interrupted")
            click.echo(message, err=True)
            sys.stdout.flush()
            # A normal exit would wait for other threads, and one of them may be blocked on standard input.
            os._exit(status)


class DefaultListGroup(CommandGroup):
    """A group that runs its command `list` if the user names no command."""

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and prepend `list` unless they name a command or ask for help."""
        has_command_or_help = args and not args[0].startswith("-") or {"-h", "--help"} & set(args)
        is_completing = context.resilient_parsing  # Shell completion must see all commands.
        return super().parse_args(context, args if has_command_or_help or is_completing else ["list", *args])


def _names(option: click.Option) -> Iterator[str]:
    """Return the names of an option that appear in the help. Hadoop's spellings are left out."""
    record = option.get_help_record(click.Context(click.Command("")))
    return (part for part in (record[0] if record else "").replace("/", " ").replace(",", " ").split() if part.startswith("-"))


# --- the configuration ------------------------------------------------------------------------------------------


def _configure(context: click.Context, option: click.Parameter, value: str | None) -> None:
    """Load the configuration, and install its values as the defaults of the current command.

    This function is the callback of the eager option --config, so it runs before the other options are parsed.
    A subcommand reuses the configuration that its group loaded, unless the user passes --config to the subcommand.
    """
    if context.resilient_parsing:
        return
    if _KEY not in context.meta or context.get_parameter_source("config") is ParameterSource.COMMANDLINE:
        context.meta[_KEY] = Configuration.read(value)
    configuration = context.meta[_KEY]
    if not isinstance(context.command, click.Group):  # After a group, --config may still follow.
        configuration.check_trusted()
    path = path_of(context)
    if not configuration.files:
        return
    if not isinstance(context.command, click.Group):
        # Imported here to avoid a cycle: `commands` imports this module.
        from bloompy.commands.commands import main

        configuration.check(main, path)
    entries = configuration.entries(path, context.command)
    context.default_map = {
        str(option.name): entries[str(option.name)].for_option(option) for option in options_of(context.command) if option.name in entries
    }


def configuration_of(context: click.Context) -> Configuration:
    """Return the configuration that was loaded for this invocation, or an empty one."""
    configuration: Configuration = context.meta.get(_KEY, Configuration())
    return configuration


def source_of(context: click.Context, option: click.Option) -> str:
    """Return where an option's value came from: an environment variable, or a file and line.

    Return "" if the value came from the command line or is the default.
    """
    source = context.get_parameter_source(str(option.name))
    if source is ParameterSource.ENVIRONMENT:
        return variable_of(option)
    if source is ParameterSource.DEFAULT_MAP and (entry := configuration_of(context).entry(path_of(context), option)):
        return entry.place
    return ""

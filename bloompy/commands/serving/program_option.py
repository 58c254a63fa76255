"""The option `--program file.py:Class`, with which a server runs a user's subclass, and the way back from a class to that option.

Commands import this module to show their help, so it imports the language only inside its functions.
"""

from __future__ import annotations

import ast
import os
import sys
import threading
import traceback
from collections.abc import Mapping
from pathlib import Path
from pkgutil import resolve_name
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.commands.command_base import configuration_of
from bloompy.commands.config_file import options_of, variable_of
from bloompy.commands.options import Decorator, ProgramTargetParam, ServerOption, setting_texts
from bloompy.errors import ParameterError, UsageError

if TYPE_CHECKING:
    from bloompy.program import Bloom


def program_option(server: str, base: str, *, section: str = "", about: str = "", name: str = "--program", also: str = "") -> Decorator:
    """Return the option --program. The command receives `program`: the loaded and checked class, or None.

    Args:
        server: the kind of server, such as "NameNode". It names the variable, here BLOOMPY_NAMENODE_PROGRAM.
        base: the class that the program must inherit, by its public name, such as "bloompy_fs:NameNode".
        section: for a command that works on a server's data, that server's section of `bloompy.toml`, such as "fs.namenode".
            The command takes the program from there, unless its own section names one. Spaces separate several sections.
        about: the help text, if the command does not run the program as a server.
        name: the name of the option, for the second program of a command that runs two kinds of servers.
        also: a function that returns True for further classes that fit, by its name, as "module:function".
    """

    def load(context: click.Context, option: click.Parameter, target: str | None) -> type[Bloom] | None:
        if not target or context.resilient_parsing:
            return None
        from bloompy.commands.program_loader import load_class

        try:
            loaded = load_class(target)
            return loaded if also and resolve_name(also)(loaded) else checked_program(loaded, resolve_name(base))
        except ParameterError as error:
            raise click.BadParameter(f"{error.message}; {error.hint}") from None
        except click.ClickException as error:
            raise click.BadParameter(error.message) from None

    program = click.option(
        name, cls=ServerOption, section=section, type=ProgramTargetParam(), callback=load, metavar="FILE.py:CLASS",
        envvar=f"BLOOMPY_{server.upper()}_PROGRAM",
        help=about or f"Run your subclass of {base.rpartition(':')[2]} (MODULE:CLASS also works). Pass its params with --set.",
    )  # fmt: skip
    if name != "--program":
        return program
    import_path = click.option("--import-path", hidden=True, is_eager=True, expose_value=False, callback=_extend_import_path)
    return lambda command: program(import_path(command))


def program_of_command(command: click.Command, path: tuple[str, ...], target: str | None) -> Any:
    """Return the class that another command would get from its --program, or None. The current command does that command's work.

    Args:
        command: a command with `program_option`.
        path: its place among the commands, such as ("fs", "backup").
        target: the value for the option. Without one, that command's environment variable and its sections of `bloompy.toml` count.
    """
    context = click.get_current_context()
    option = next(option for option in options_of(command) if option.name == "program")
    target = target or os.environ.get(variable_of(option))
    if not target and (entry := configuration_of(context).entry(path, option)):
        target = entry.for_option(option)
    assert option.callback is not None
    return option.callback(context, option, target)


def _extend_import_path(context: click.Context, option: click.Parameter, folders: str | None) -> None:
    """Let a child process find the modules that its parent finds."""
    if folders:
        sys.path[:0] = folders.split(os.pathsep)


def checked_program[Base](program: object, base: type[Base]) -> type[Base]:
    """Return `program` if it is `base` or a subclass of it. Otherwise raise a ParameterError."""
    if isinstance(program, type):
        if issubclass(program, base):
            return program
        hint = f"write `class {program.__name__}({base.__name__})`, or give the class to the server that it extends"
        raise ParameterError(f"the program {program.__name__} is not a subclass of {base.__name__}", hint=hint)
    if isinstance(program, base):
        name = type(program).__name__
        raise ParameterError(f"the program is an instance of {name}, not a class", hint=f"write program={name}, with its params beside it")
    hint = f"import your subclass of {base.__name__}, and give the class itself"
    raise ParameterError(f"program={program!r:.200} is not a class", hint=hint)


# --- params -----------------------------------------------------------------------------------------------------


def own_defaults(program: type[Bloom] | None) -> dict[str, Any]:
    """Return the default of each param that a program adds to those of bloompy's classes."""
    if program is None:
        return {}
    from bloompy.program.param_values import param_defaults

    inherited = {name for base in program.__mro__ if base.__module__.partition(".")[0] in OUR_PACKAGES for name in vars(base)}
    return {name: default for name, default in param_defaults(program).items() if name not in inherited}


def typed_settings(program: type[Bloom] | None, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the current command's `settings`, with the program's own params converted to the types of their defaults."""
    from bloompy.commands.setting_values import converted_setting

    defaults = own_defaults(program)
    own_texts = {name: text for name, text in setting_texts().items() if name in defaults and name in settings}
    return {**settings, **{name: converted_setting(name, text, defaults[name]) for name, text in own_texts.items()}}


# --- child processes --------------------------------------------------------------------------------------------


def program_arguments(program: type[Bloom] | None, parameters: Mapping[str, Any]) -> list[str]:
    """Return the arguments that give a server's process this program, if there is one, and these params.

    Raises:
        UsageError: another process cannot import the class, or a command line cannot hold the value of one of its params.
    """
    arguments = []
    if program is not None:
        arguments += [f"--program={target_of(program)}", f"--import-path={os.pathsep.join(map(os.path.abspath, sys.path))}"]
    defaults = own_defaults(program)
    for name, value in parameters.items():
        text = _setting_text(name, value, defaults[name]) if name in defaults else value
        arguments += ["--set", f"{name}={text}"]
    return arguments


def _setting_text(name: str, value: Any, default: Any) -> str:
    """Return the text that --set reads as `value`."""
    from bloompy.commands.setting_values import converted_setting

    if isinstance(value, bytes) and isinstance(default, bytes):
        text = value.decode(errors="replace")
    elif isinstance(value, str) and isinstance(default, str):
        text = value
    elif isinstance(value, frozenset):
        text = repr(set(value))
    else:
        text = repr(dict(value) if isinstance(value, Mapping) else value)
    expected = tuple(value) if isinstance(value, list) and isinstance(default, tuple) else value
    if "\0" in text or converted_setting(name, text, default) != expected:
        hint = "make it the default of the param in your class, or run the servers as threads, with processes=False"
        raise UsageError(f"another process cannot get the param {name}={value!r:.200} on its command line", hint=hint)
    return text


def target_of(program: type[Bloom]) -> str:
    """Return the name by which another process loads a class: "file.py:Class", or "module:Class" for a module in a package.

    Raises:
        UsageError: the class is defined in a function, in a notebook, or in a script that cannot be imported without running it.
    """
    from bloompy.runtime.recording.program_origin import is_importable

    module = sys.modules.get(program.__module__)
    file = getattr(module, "__file__", None) or ""
    problem = f"another process cannot import {program.__name__}"
    hint = "define the class at the top level of a file and import it, or run the servers as threads, with processes=False"
    if not os.path.isfile(file):
        raise UsageError(f"{problem}, because it is not defined in a file", hint=hint)
    if not is_importable(program):
        raise UsageError(f"{problem}, because it is not at the top level of {file}", hint=hint)
    if program.__module__ == "__main__" and not _can_import_script(file, program):
        hint = 'start the cluster under `if __name__ == "__main__":`, and define the class above that line; or give it a file of its own'
        raise UsageError(f"{problem} without running the script {file} again", hint=hint)
    module_name = getattr(getattr(module, "__spec__", None), "name", "")
    place = module_name if getattr(module, "__package__", "") else os.path.abspath(file)
    return f"{place}:{program.__qualname__}"


def _can_import_script(file: str, program: type[Bloom]) -> bool:
    """Return whether importing the running script would define `program`, and would skip the statement that is running now."""
    if not file.endswith(".py"):
        return False

    statements = ast.parse(Path(file).read_bytes()).body
    if not any(isinstance(statement, ast.ClassDef) and statement.name == program.__qualname__ for statement in statements):
        return False
    stack = traceback.walk_stack(sys._current_frames()[threading.main_thread().ident or 0])
    running_lines = [line for frame, line in stack if frame.f_globals is vars(sys.modules["__main__"])]
    conditions = [statement for statement in statements if isinstance(statement, ast.If)]
    guards = [condition for condition in conditions if ast.unparse(condition.test) == "__name__ == '__main__'"]
    return any(guard.lineno <= line <= (guard.end_lineno or 0) for guard in guards for line in running_lines)

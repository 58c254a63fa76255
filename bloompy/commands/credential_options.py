"""The options that give a command its credentials: --secret, --secret-file and --tls, and a second secret for servers."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from bloompy.commands.existing_path import ExistingPath

if TYPE_CHECKING:  # Slow imports are deferred, so that --help is fast.
    from bloompy.runtime.transports.credentials import Secret

_FILE = ExistingPath(dir_okay=False)
_DIRECTORY = ExistingPath(file_okay=False)

_FOR_ALL = [
    click.option(
        "--secret",
        type=click.UNPROCESSED,
        help="The cluster's secret. Other users can see your command line, so prefer a file or an environment variable.",
    ),
    click.option("--secret-file", type=_FILE, help="A file that contains the secret."),
    click.option("--tls", type=_DIRECTORY, metavar="DIRECTORY", help="Use TLS, with ca.pem, cert.pem and key.pem from this directory."),
]
_FOR_SERVERS = [
    click.option("--second-secret", type=click.UNPROCESSED, help="A second secret to accept while you rotate the secret."),
    click.option("--second-secret-file", type=_FILE, help="A file that contains the second secret."),
]


def secret_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options --secret, --secret-file and --tls to a command. The command receives `secret`: None, bytes, or `Credentials`."""
    return _with_options(command, _FOR_ALL)


def server_secret_option(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the same options as `secret_option`, and also --second-secret and --second-secret-file."""
    return _with_options(command, _FOR_ALL + _FOR_SERVERS)


def _with_options(command: Callable[..., Any], options: list[Callable[[Any], Any]]) -> Callable[..., Any]:
    """Add `options` to a command, and wrap the command so that it receives their values combined in the argument `secret`."""

    @functools.wraps(command)
    def run(*arguments: Any, **values: Any) -> Any:
        for name in ("secret", "secret_file", "tls", "second_secret", "second_secret_file"):
            values.pop(name, None)
        context = click.get_current_context()
        # A group gets no credentials. If the user gives these options to the group, its subcommand looks them up there.
        credentials = None if isinstance(context.command, click.Group) else _credentials(context)
        return command(*arguments, secret=credentials, **values)

    # Decorators apply from last to first, so reversing keeps the options in order in the help.
    for option in reversed(options):
        run = option(run)
    return run


def _credentials(context: click.Context) -> Secret:
    """Return the command's credentials: `Credentials` if there is TLS or a second secret, and otherwise the plain secret or None."""
    from bloompy.commands.text_file_decoding import warn_if_others_read

    secret = _secret(context, "secret")
    second = _secret(context, "second_secret")
    directory = _from_first_source(context, "tls").get("tls")
    if second is None and directory is None:
        return secret
    if second is not None and secret is None:
        raise click.UsageError("a second secret needs a first one: give --secret-file as well", context)
    from bloompy.runtime.transports.credentials import credentials_of
    from bloompy.runtime.transports.tls import KEY

    credentials = credentials_of([value for value in (secret, second) if value is not None] or None, directory)
    if directory is not None:
        warn_if_others_read(directory / KEY)
    return credentials


def _secret(context: click.Context, name: str) -> bytes | None:
    """Return the secret from the option `name` or from its "-file" variant, or None if neither is set."""
    from bloompy.commands.text_file_decoding import warn_if_others_read

    values = _from_first_source(context, name, f"{name}_file")
    if len(values) > 1:
        option = "--" + name.replace("_", "-")
        raise click.UsageError(f"give {option} or {option}-file, not both", context)
    if path := values.get(f"{name}_file"):
        warn_if_others_read(path)
        return read_secret(path)
    if text := values.get(name):
        from bloompy.runtime.transports.credentials import encoded_secret

        return encoded_secret(text)
    return None


def _from_first_source(context: click.Context, *names: str) -> dict[str, Any]:
    """Return the values of the options `names` from the first source that sets any of them.

    The command line comes first: the command's own options, and then those of its groups. The environment is next, and `bloompy.toml` is
    last.
    """
    typed = [(level, ParameterSource.COMMANDLINE) for level in context_chain(context)]
    for place, source in [*typed, (context, ParameterSource.ENVIRONMENT), (context, ParameterSource.DEFAULT_MAP)]:
        values = {name: place.params[name] for name in names if place.get_parameter_source(name) is source}
        if len(values) > 1 or any(values.values()):
            return values
    return {}


def context_chain(context: click.Context) -> Iterator[click.Context]:
    """Yield a command's context, and then the contexts of its enclosing groups."""
    yield context
    if context.parent is not None:
        yield from context_chain(context.parent)


def read_secret(path: Path) -> bytes:
    """Read a secret from a file, without surrounding whitespace. The file may hold any bytes, or text in UTF-8 or UTF-16.

    Raises:
        click.UsageError: if the file is empty. Without this error, a server would silently start without a secret.
    """
    from bloompy.base.file_errors import read_file  # Deferred, so that completion and --help start faster.
    from bloompy.commands.text_file_decoding import decoded

    data = read_file(path)
    # Text is converted to plain UTF-8, so the secret does not depend on the editor that saved it. Binary data stays as it is.
    with suppress(UnicodeDecodeError):
        text = decoded(data)
        data = text.encode() if text.strip().isprintable() else data
    if not data.strip():
        raise click.UsageError(f"the secret file {path} is empty; write a secret into it, for example with `openssl rand -hex 32`")
    return data.strip()

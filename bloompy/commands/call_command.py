"""The command `bloompy call`, which calls an operation of a running service, or reads or watches one of its public collections."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.credential_options import secret_option
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import prints_to_stderr

if TYPE_CHECKING:  # Slow imports are deferred, so that --help is fast.
    from bloompy.runtime.gateway.json_forms import JsonForm
    from bloompy.runtime.gateway.problems import Problem
    from bloompy.runtime.transports.credentials import Secret


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), metavar="FILE:CLASS")
@click.argument("address", metavar="ADDRESS")
@click.argument("name", metavar="OPERATION")
@click.argument("pairs", nargs=-1, metavar="[NAME=VALUE]...")
@click.option("--arguments-file", type=click.File("rb"), help="A JSON object with further arguments, or - for standard input.")
@click.option("--watch", "watches", is_flag=True, help="Print the selected rows, and then a line for each change, until Ctrl-C.")
@click.option("--idempotency-key", "key", metavar="KEY", help="Calls with the same key and arguments take effect only once.")
@click.option(
    "--timeout-s", type=click.FloatRange(0, min_open=True), default=30.0, show_default=True, metavar="SECONDS",
    help="How long to wait for the answer.",
)  # fmt: skip
@secret_option
def call(
    target: str,
    address: str,
    name: str,
    pairs: tuple[str, ...],
    arguments_file: BinaryIO | None,
    watches: bool,
    key: str | None,
    timeout_s: float,
    secret: Secret,
) -> None:
    """Call an operation of a running service, or read or watch its tables.

    \b
    bloompy call seats.py:Office 127.0.0.1:4001 book show=Hamlet seat=7 buyer=ann
    bloompy call seats.py:Office 127.0.0.1:4001 sold show=Hamlet --watch

    ADDRESS is that of the node or group, not its --web address, or else the directory of a local group. In place of an OPERATION you can
    name a public collection, and the values then select its rows. The result is printed as one line of JSON.

    Write each VALUE in JSON, but leave out the quotes around a string. Other users can see your command line, so pass private values with
    --arguments-file.
    """
    from bloompy.base.limits import Limits
    from bloompy.commands.program_loader import load_class
    from bloompy.runtime.gateway.endpoints import JsonCall, OperationEndpoint, endpoint_of, json_object
    from bloompy.runtime.gateway.json_forms import JsonForms
    from bloompy.runtime.gateway.problems import Problem
    from bloompy.runtime.services.connection import connect

    with prints_to_stderr():
        service = load_class(target)
    try:
        endpoint = endpoint_of(service, name, JsonForms())
        if watches and isinstance(endpoint, OperationEndpoint):
            raise click.UsageError(f"{name} is an operation, but --watch needs a public collection")
        json = {} if arguments_file is None else json_object(arguments_file.read(), "--arguments-file")
        for number, pair in enumerate(pairs, 1):
            argument, equals, text = pair.partition("=")
            if not equals:
                raise click.UsageError(f"value {number} has no name: write NAME=VALUE, with one of {', '.join(endpoint.parameters.forms)}")
            if argument in json:
                raise click.UsageError(f"{argument} has two values")
            json[argument] = _json_of(text, endpoint.parameters.forms.get(argument))

        connection = connect(service, _address_of(address), timeout_s=timeout_s, secret=secret, limits=Limits(recorded_bytes=0))
        exchanges = connection.exchanges
        with connection:
            if isinstance(endpoint, OperationEndpoint):
                _print(exchanges.run(JsonCall(endpoint, exchanges, json, key).exchange(timeout_s)))
            elif watches:
                with endpoint.watch(exchanges, json) as watch:
                    while True:
                        _print(exchanges.run(endpoint.next_change(watch)))
            else:
                _print(exchanges.run(endpoint.read(exchanges, json)))
    except Problem as problem:
        raise _click_error(problem) from None


def _json_of(text: str, form: JsonForm | None) -> Any:
    """Return the JSON for a VALUE. It is a string, unless it is some other JSON that the argument can be, such as null or a number."""
    import msgspec

    from bloompy.runtime.gateway.json_forms import kind_of

    with suppress(msgspec.DecodeError, UnicodeError, RecursionError):
        json = msgspec.json.decode(text)
        if form is not None and kind_of(json) in form.kinds - {"string"}:
            return json
    return text


def _address_of(where: str) -> str:
    """Return the address of the group in a directory, or check an address."""
    from bloompy.commands.serving.group_directory import GROUP_FILE, GroupDirectory, checked_layout

    if where.rpartition(":")[2].isdigit() and ":" in where:
        checked_layout(where)
        return where
    if (group := GroupDirectory.read(Path(where))) is None:
        raise click.UsageError(f"{where} is neither an address such as a:4001,b:4001,c:4001, nor a directory with a {GROUP_FILE}")
    return group.address


def _print(json: Any) -> None:
    """Print a line of JSON. It is ASCII, so the service's data can't control the terminal. A closed pipe ends the command."""
    from json import dumps

    click.echo(dumps(json))


def _click_error(problem: Problem) -> click.ClickException:
    from bloompy.base.human_readable_text import printable

    json = problem.json
    if json["error"] == "refused":
        return click.ClickException(printable(f"{json['exception']}: {json['message']}", "\n\t"))
    hint = json["hint"]
    if key := json.get("idempotency_key"):
        hint += f": --idempotency-key={key}"
    text = printable(f"{json['message']}\nhint: {hint}", "\n\t")
    return click.UsageError(text) if json["error"] in ("invalid", "unknown") else click.ClickException(text)

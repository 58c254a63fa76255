"""The command `bloompy top`, which shows how many rows each rule of a running node derives."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.credential_options import secret_option
from bloompy.commands.output import as_click_error, json_option, write_json, write_table
from bloompy.errors import BloomError

if TYPE_CHECKING:
    from bloompy.runtime.transports.credentials import Secret

_COLUMNS = ("place", "operator", "rule", "rows")
"""The fields of each entry in a node's counts."""


@click.command(cls=ConfigurableCommand)
@click.argument("address", metavar="HOST:PORT")
@click.option("--for-s", type=click.FloatRange(0, 86_400), default=2.0, show_default=True, metavar="SECONDS", help="How long to watch.")
@click.option("--most", type=click.IntRange(1), default=20, show_default=True, metavar="N", help="Maximum number of busy rules to show.")
@click.option("--total", is_flag=True, help="Show the totals since the node started counting.")
@click.option("--silent", is_flag=True, help="List the rules that have derived nothing since the node started counting.")
@json_option
@secret_option
def top(address: str, for_s: float, most: int, total: bool, silent: bool, as_json: bool, secret: Secret) -> None:
    """Show which rules keep a running node busy.

    HOST:PORT is the address at which the node receives messages, not its --web address. bloompy watches the node for a few seconds, and
    then prints each rule's source location, operator and name, along with the number of new rows that it derived. For a rule with <~, this
    is the number of messages.

    You don't need to restart the node. It starts counting rows the first time that you run this command, and keeps counting until it stops.
    """
    import asyncio  # Slow imports are deferred, so that --help is fast.

    try:
        first, last = asyncio.run(_sample_twice(address, secret, for_s))
    except BloomError as error:
        raise as_click_error(error) from None
    # If `since` has changed, the node restarted and counts from 0 again, so a difference would be meaningless.
    since_start = total or silent or first["since"] != last["since"]
    rules = last["rules"] if since_start else _increases(first["rules"], last["rules"])
    idle_rules = [[*names, rows] for *names, rows in rules if not rows]
    busy_rules = [[*names, rows] for *names, rows in rules if rows]
    shown = idle_rules if silent else busy_rules[:most]
    if as_json:
        write_json([dict(zip(_COLUMNS, entry, strict=True)) for entry in shown])
    elif shown:
        # The first entry has the largest count.
        width = len(str(shown[0][-1]))
        write_table([names if silent else [*names, f"{rows:>{width}}"] for *names, rows in shown])
    else:
        click.echo("Every rule has found rows." if silent else "No rule has found a new row. To watch longer, use --for-s.", err=True)


async def _sample_twice(address: str, secret: Secret, for_s: float) -> tuple[Any, Any]:
    """Fetch a node's counts twice, `for_s` seconds apart, and return both answers."""
    import asyncio

    from bloompy.inspection.ui.cluster.poller import ClusterPoller
    from bloompy.runtime.transports.addresses import check_single_address

    check_single_address(address)
    async with ClusterPoller([address], secret) as nodes:
        first = await nodes.ask(address, "counts", {})
        await asyncio.sleep(for_s)
        return first, await nodes.ask(address, "counts", {})


def _increases(first: list[Any], last: list[Any]) -> list[Any]:
    """Return how many rows each rule derived between two samples, busiest rule first. Each entry has the fields `_COLUMNS`."""
    before = {tuple(names): rows for *names, rows in first}
    increases = ([*names, rows - before.get(tuple(names), 0)] for *names, rows in last)
    return sorted(increases, key=lambda entry: -entry[-1])

"""The command `bloompy mr jobtracker`, which runs a JobTracker server: alone, or as one member of a group with standbys."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from bloompy.commands.credential_options import server_secret_option
from bloompy.commands.options import typed
from bloompy.commands.serving.options import ServerOptions, address_option, serving_options
from bloompy_mr.commands.command_group import mr, require_secret
from bloompy_mr.commands.scheduler_options import scheduling_options
from bloompy_mr.credentials import ClusterSecret, tls_in


@mr.command("jobtracker")
@click.option(
    "--listen", default="127.0.0.1:9001", show_default=True, metavar="HOST:PORT", help="Address to listen on. Port 0 takes any free port."
)
@click.option("--store", type=click.Path(dir_okay=False), help="File that keeps jobs across restarts.  [default: memory only]")
@click.option(
    "--group-address", "--group", "group", metavar="ADDRESS", help="For standbys: all initial members, such as h1:9001,h2:9001,h3:9001."
)
@address_option
@click.option("--joins", "--join", "joins", is_flag=True, help="With --group: start as a new member, and wait for `bloompy group add`.")
@click.option(
    "--adopt", is_flag=True, help="Accept a store that had another --program, or a log that an earlier release wrote with other options."
)
@click.option("--deploy", is_flag=True, help="With --group: start although the others have other values for your params.")
@click.option("--expiry-s", default=10.0, show_default=True, help="Consider a TaskTracker lost after this long without a heartbeat.")
@click.option(
    "--submitter", "submitters", multiple=True, metavar="NAME",
    help="With --tls: a user or @GROUP that may submit jobs. Such a user can act as a server and read all files. Can be repeated.",
)  # fmt: skip
@scheduling_options
@server_secret_option
@serving_options
def jobtracker_command(
    listen: str,
    store: str | None,
    group: str | None,
    address: str | None,
    joins: bool,
    adopt: bool,
    deploy: bool,
    expiry_s: float,
    submitters: tuple[str, ...],
    scheduling: dict[str, Any],
    secret: ClusterSecret | None,
    serving: ServerOptions,
) -> None:
    """Run a JobTracker, which schedules tasks.

    \b
    bloompy mr jobtracker --listen h1:9001 --store jobs.db
    bloompy mr jobtracker --listen h1:9001 --store jobs.db \\
        --group h1:9001,h2:9001,h3:9001

    With --group, one member is the leader and the others are hot standbys. Pass the group's address to TaskTrackers and clients as
    --jobtracker. Press Ctrl-C to stop the server.
    """
    from bloompy.commands.run_command import check_member_options
    from bloompy.commands.serving.private_directories import with_privacy_warning
    from bloompy.program.user_params import chosen_defaults
    from bloompy.runtime.observing.health import Health
    from bloompy.runtime.stores import EmbeddedStore
    from bloompy.runtime.transports.addresses import is_unspecified, split_address
    from bloompy.runtime.transports.side_ports import told_host
    from bloompy_mr.boom_options import is_small
    from bloompy_mr.jobs.boom_limits import lacks
    from bloompy_mr.node import jobtracker_node
    from bloompy_mr.policies import make_jobtracker
    from bloompy_mr.ui.metrics import jobtracker_health, jobtracker_metrics

    if submitters and is_small(scheduling.get("program")):
        raise click.UsageError(lacks("users with permissions, so it takes no --submitter"))
    if submitters and tls_in(require_secret(secret)) is None:
        raise click.UsageError("--submitter needs --tls: without certificates, everybody who has the secret may submit jobs")
    parameters = {**scheduling, "secret": require_secret(secret)}
    # The default of an option must not overrule that of the user's program or policy.
    chosen = {name for choice in scheduling.values() if isinstance(choice, type) for name in chosen_defaults(choice)}
    for name, value in (("submitters", submitters), ("expiry_s", expiry_s)):
        if name not in chosen or click.get_current_context().get_parameter_source(name) is not ParameterSource.DEFAULT:
            parameters[name] = value
    place: dict[str, Any] = {}
    if group is None:
        if typed("joins"):
            raise click.UsageError("--joins is for a JobTracker with standbys: add --group ADDRESS")
        # An address in the configuration may belong to another server. Only a JobTracker that listens on all interfaces must have one.
        if address and (typed("address") or is_unspecified(split_address(listen)[0])):
            parameters["me"] = address
            told_host(listen, address)
        # Derive the first job id from the clock, so that a restart does not reuse ids. TaskTrackers may still know the jobs of the previous
        # JobTracker.
        if "first_job" not in chosen:
            parameters["first_job"] = int(time.time()) * 20
        program = make_jobtracker(**parameters)
    else:
        if "/" in group or ";" in group:
            raise click.UsageError(f"--group {group} has several partitions, but a JobTracker has one: separate its members by commas")
        # All members must have the same params, so none can come from the clock. Their stores keep job ids from repeating.
        program = make_jobtracker(**parameters, group_address=group)
        place = {"member": address, "joins": 1 if joins else None, "adopt": adopt, "deploy": deploy}
        check_member_options(type(program), "a JobTracker", group, address or listen, Path(store) if store else None, place["joins"])
    own_store = None if store is None else EmbeddedStore(store, adopt=adopt)
    node = jobtracker_node(program, listen, secret=secret, store=own_store, name=serving.name, **place)

    def health() -> Health:
        return with_privacy_warning(jobtracker_health(program), Path(store)) if store else jobtracker_health(program)

    with serving.shown(node, secret, lambda: jobtracker_metrics(program), health):
        node.run(lambda node: serving.begin(f"jobtracker {node.address}", node.address))

"""The commands `bloompy mr flow`, which runs rules over files, and `bloompy mr columns`, which infers the columns of files."""

from __future__ import annotations

from contextlib import ExitStack

import click

from bloompy.base.human_readable_text import printable
from bloompy.commands.credential_options import secret_option
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import data_of, json_option, prints_to_stderr, write_json, write_out
from bloompy_mr.commands.command_group import connection_options, mr, require_secret, user_option, values_option
from bloompy_mr.commands.job_progress import progress_display
from bloompy_mr.credentials import ClusterSecret


@mr.command()
@click.argument("target", type=ProgramTargetParam(), metavar="MODULE:CLASS")
@click.argument("given", nargs=-1, metavar="[NAME=VALUE]...")
@click.option("--ticks", default=1, show_default=True, type=click.IntRange(1), help="Number of ticks, for rules with <+, <- and <+-.")
@click.option(
    "--work", help="Directory for the results of finished steps, local or fs://host:port/path. An interrupted run resumes from them."
)
@click.option("--workers", type=click.IntRange(1), help="Without --jobtracker: number of tasks that run at once.  [default: all cores]")
@click.option(
    "--small-mb",
    type=click.FloatRange(0),
    default=16.0,
    show_default=True,
    help="Evaluate the flow without a job if its inputs total at most this many MiB.",
)
@user_option
@values_option
@click.option(
    "--escape-formulas/--no-escape-formulas",
    default=None,
    help="In CSV and TSV output, put ' before strings that a spreadsheet would treat as formulas, or write them unchanged."
    "  [default: refuse them]",
)
@click.option(
    "--encoding",
    help="Encoding of the data sets' files without a byte-order mark, such as cp1252 or utf-8:replace.  [default: as declared]",
)
@click.option("--explain", "explains", is_flag=True, help="Show which jobs are needed, without running them.")
@click.option("--quiet", is_flag=True, help="Show only the result, not the progress.")
@json_option
@connection_options
def flow(
    target: str,
    given: tuple[str, ...],
    jobtracker: str | None,
    ticks: int,
    work: str | None,
    workers: int | None,
    small_mb: float,
    user: str | None,
    values: dict[str, str],
    escape_formulas: bool | None,
    encoding: str | None,
    explains: bool,
    quiet: bool,
    as_json: bool,
    secret: ClusterSecret | None,
    timeout_s: float,
) -> None:
    """Run a Flow, which applies rules to files.

    Example: bloompy mr flow reports.py:TopUrls visits='2026-03/*.csv' top=top.csv

    NAME is a data set, an output or a param of the class. Outputs without a path are printed. Without --jobtracker, everything runs on this
    machine.
    """
    from bloompy_mr.flows.command_helpers import concise_user_errors, flow_of, is_in_file_system, rows_as_dicts, shown, summary

    with progress_display(quiet) as bar, ExitStack() as stack:
        with prints_to_stderr():
            program, outputs = flow_of(target, given, encoding)
        client = None
        if jobtracker:
            from bloompy_mr.client import Client

            client = stack.enter_context(Client(jobtracker, secret=require_secret(secret), timeout_s=timeout_s, user=user, values=values))
        elif secret and is_in_file_system(program, given):
            from bloompy_mr.cluster import LocalCluster

            # Some files are in the distributed file system. Start the local cluster here, so that it gets the secret that it needs to
            # access them.
            client = stack.enter_context(LocalCluster(1, map_slots=workers, reduce_slots=workers, fs_secret=secret)).client
        small = int(small_mb * (1 << 20))
        if explains:
            with prints_to_stderr(), concise_user_errors():
                explanation = program.explain(on=client, small=small)
            write_json(data_of(explanation)) if as_json else write_out(str(explanation))
            return
        with prints_to_stderr(), concise_user_errors():
            result = program.run(
                on=client, workers=workers, work=work, small=small, ticks=ticks, progress=bar.show_step, escape_formulas=escape_formulas
            )
    if as_json:
        steps = [data_of(step, seconds="time_s") for step in result.steps]
        bad = {name: bad_records.count for name, bad_records in result.bad.items()}
        rows = {name: rows_as_dicts(program, name) for name in outputs}
        write_json({"outputs": rows, "steps": steps, "bad": bad, "time_s": result.seconds})
        return
    for name in outputs:
        write_out("\n".join(shown(program, name)))
    if not quiet:
        click.echo(summary(program), err=True)


@mr.command()
@click.argument("path")
@click.option(
    "--format", type=click.Choice(["csv", "tsv", "jsonl", "parquet", "lines"]), help="Format of the files.  [default: from their names]"
)
@click.option("--encoding", help="Encoding of files without a byte-order mark, such as cp1252.  [default: utf-8]")
@secret_option
def columns(path: str, format: str | None, encoding: str | None, secret: ClusterSecret | None) -> None:
    """Print the code of a Flow that reads the given files.

    PATH is a file, a directory or a glob. From the first records, the command infers the column types and how the files represent missing
    values, numbers and dates.

    Comments in the output point out lines that hold totals or units. Remove those lines from your files, because a run refuses the totals
    that it recognizes, and treats any other line as a record if it fits the declared types.

    Phone numbers, codes such as 007, and ambiguous columns remain strings, and numbers that a float would round become Decimal. A column
    that is missing from some files gets `| None`. Columns with duplicate names are left out, with a warning.

    The command examines at most 500,000 fields, 50,000 JSON lines and 100 files, plus the last line of an uncompressed CSV file. It then
    reads those records with the declaration that it generated, and prints any error that would stop a run.
    """
    from bloompy_mr.flows.flow import Flow
    from bloompy_mr.flows.formats.schema_inference import infer_schema

    schema = infer_schema(path, secret or b"", encoding, format)
    click.echo(schema.declaration(path, reserved=dir(Flow)))
    if schema.left_out:
        click.echo(f"columns left out, because a Flow cannot declare them: {', '.join(map(printable, schema.left_out))}", err=True)
    if error := schema.first_error(path, secret or b""):
        click.echo(printable(f"a run with this declaration would stop: {error}", "\n"), err=True)
        if error.hint:
            click.echo(printable(f"hint: {error.hint}"), err=True)

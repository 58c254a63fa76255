"""The command `bloompy check`, which reports a program's points of order and likely mistakes.

A point of order is a place where the order of messages can change the result.
"""

from __future__ import annotations

import html
from pathlib import Path
from textwrap import fill
from typing import TYPE_CHECKING, Any

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import json_option, prints_to_stderr, write_json, write_out, write_page
from bloompy.commands.text_file_decoding import read_text
from bloompy.errors import BloomError

if TYPE_CHECKING:  # Slow imports are deferred, so that --help is fast.
    from bloompy.language.analysis.partitioning.choices import PartitionChoices
    from bloompy.program import Bloom

_WIDTH = 120


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), metavar="MODULE:CLASS")
@click.option(
    "--allow",
    "allowed",
    multiple=True,
    metavar="NAME",
    help="Accept the points of order that match a collection, a rule, or collection@rule.",
)
@click.option(
    "--allow-file",
    type=ExistingPath(dir_okay=False),
    help="A file of accepted points of order, one per line, each followed by `# reason`.",
)
@click.option("--changing", multiple=True, metavar="TABLE", help="A table that your Python code also modifies while the program runs.")
@click.option("--inherited", is_flag=True, help="Also report what is inherited from bloompy's classes, as --json always does.")
@json_option
@click.option("--html", "as_html", is_flag=True, help="Print the report as a web page, with a dataflow diagram.")
def check(
    target: str, allowed: tuple[str, ...], allow_file: Path | None, changing: tuple[str, ...], inherited: bool, as_json: bool, as_html: bool
) -> None:
    """Check a program for points of order and likely mistakes.

    A point of order is a place where the result can depend on the order in which messages arrive. If you have reviewed one and found it
    harmless, accept it with --allow or --allow-file. The report ends with the columns by which the program can be partitioned.

    MODULE:CLASS names the class to check, such as routes.py:Routes or bloompy_fs.namenode:NameNode. bloompy imports the module, which runs
    its code.

    If you subclass one of bloompy's classes, the report covers only what your subclass adds or causes. Servers such as the NameNode already
    put their requests in order, so for a subclass of a server, the report lists points of order only for your own channels and inputs, and
    gives no advice on partitioning.

    The exit status is 0 if there is nothing to report, and 2 if the program can't be checked. It is 1 if there is a warning, a point of
    order that you haven't accepted, or an accepted point that no longer exists.
    """
    if as_json and as_html:
        raise click.UsageError("pass either --json or --html, but not both")
    from bloompy.language.analysis.checking import check as analyse
    from bloompy.language.analysis.own_rules import without_inherited
    from bloompy.language.analysis.partitioning.choices import partition_choices
    from bloompy.program.services import unserved
    from bloompy.runtime.groups.shape import single_node_class

    accepted = {name: "" for argument in allowed for name in argument.split(",") if name}
    accepted |= _read_allow_file(allow_file) if allow_file is not None else {}
    with prints_to_stderr():
        program = _load_or_exit(target)
        try:
            report = analyse(single_node_class(program), accepted, changing)
            if not (inherited or as_json):
                report = without_inherited(report, single_node_class(program))
        except BloomError as error:
            raise click.UsageError(str(error)) from None
    written = single_node_class(program)
    choices = partition_choices(unserved(written, written.program_ir))
    if as_json:
        write_json(report.data() | {"partitioning": _choices_data(choices)})
    elif as_html:
        from bloompy.language.analysis.dataflow.graph import Dataflow

        partitioning = "" if report.extends_server else f"<h2>Partitioning</h2><pre>{html.escape(_choices_text(choices))}</pre>"
        picture = Dataflow.of(program.program_ir, report.points, classes=program.__mro__).svg()
        write_page(
            report.program.name, f"<body style='font-family:sans-serif'>{report._repr_html_()}{partitioning}<h2>Dataflow</h2>{picture}"
        )
    elif report.extends_server:
        write_out(str(report))
    else:
        write_out(f"{report}\n\nPartitioning\n{_choices_text(choices)}")
    raise SystemExit(0 if report.ok else 1)


def _choices_text(choices: PartitionChoices) -> str:
    """Return indented lines with the arguments that `partitioned` accepts, or with the reason why it accepts none."""
    from bloompy.language.analysis.partitioning.choices import choices_text

    refusal = choices.refusal
    if refusal is None:
        introduction = "partitioned(…) accepts" + (" one choice from each line:" if len(choices_text(choices)) > 1 else ":")
        paragraphs = [introduction, *(f"  {line}" for line in choices_text(choices))]
        if choices.everywhere:
            paragraphs.append(f"You must then insert the rows of {' and '.join(choices.everywhere)} at each partition.")
    else:
        place = f"{Path(refusal.span.file).name}:{refusal.span.line}: " if refusal.span is not None and refusal.span.line else ""
        paragraphs = [f"not possible: {place}{refusal.message.rpartition('cannot be partitioned: ')[2]}", f"hint: {refusal.hint}"]
    return "\n".join(fill(text, _WIDTH, initial_indent="  ", subsequent_indent="      ", break_long_words=False) for text in paragraphs)


def _choices_data(choices: PartitionChoices) -> dict[str, Any]:
    """Return the same as `_choices_text`, as values that JSON can encode."""
    refusal = choices.refusal
    reason = None
    if refusal is not None:
        span = refusal.span
        reason = {"message": refusal.message, "hint": refusal.hint, "file": span and span.file, "line": span and span.line}
    return {"choices": choices.parts, "everywhere": choices.everywhere, "refusal": reason}


def _load_or_exit(target: str) -> type[Bloom]:
    """Load the class that `target` names. Exit with status 2 if that fails, because status 1 means that the check found something."""
    from bloompy.commands.program_loader import load_class

    try:
        return load_class(target)
    except click.ClickException as error:
        error.show()
        raise SystemExit(2) from None


def _read_allow_file(path: Path) -> dict[str, str]:
    """Read a file of accepted points of order, and return the reason for each name. Each line has the form `name  # reason`."""
    reasons = {}
    for line in read_text(path).splitlines():
        name, _, reason = line.partition("#")
        if name.strip():
            reasons[name.strip()] = reason.strip()
    return reasons

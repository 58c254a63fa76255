"""The command `bloompy plot`, which draws the dataflow graph of a program."""

from __future__ import annotations

import click

from bloompy.errors import BloomError
from bloompy.tools.command_base import ConfigurableCommand
from bloompy.tools.options import ProgramTargetParam
from bloompy.tools.output import as_click_error, prints_to_stderr, write_out


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), metavar="MODULE:CLASS")
@click.option("--format", "shown_as", type=click.Choice(["svg", "dot", "mermaid", "html", "text"]), default="svg", help="Output format.")
@click.option("--around", metavar="COLLECTION", help="Draw only what is near this collection.")
@click.option("--steps", default=1, show_default=True, help="With --around: how many arrows away.")
def plot(target: str, shown_as: str, around: str | None, steps: int) -> None:
    """Draw how data flows through a program. Places where the order of messages matters are red.

    MODULE:CLASS names a class, such as bloompy_fs.namenode:NameNode or routes.py:Routes. bloompy imports the module, which runs its code.
    """
    from bloompy.analysis.dataflow.graph import Dataflow  # Slow imports are deferred, so that --help is fast.
    from bloompy.tools.program_loader import load_class

    with prints_to_stderr():
        flow = Dataflow.of(load_class(target).program_ir)
    try:
        flow = flow.around(around, steps) if around is not None else flow
    except BloomError as error:
        raise click.UsageError(as_click_error(error).message) from None
    writers = {"svg": flow.svg, "dot": flow.dot, "mermaid": flow.mermaid, "html": flow.html, "text": flow.__str__}
    write_out(writers[shown_as]())

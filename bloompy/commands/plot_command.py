"""The command `bloompy plot`, which draws the dataflow graph of a program."""

from __future__ import annotations

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import as_click_error, prints_to_stderr, write_out
from bloompy.errors import BloomError


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), metavar="MODULE:CLASS")
@click.option("--format", "shown_as", type=click.Choice(["svg", "dot", "mermaid", "html", "text"]), default="svg", help="Output format.")
@click.option("--part", metavar="NAME", help="Draw only the rules of this class, module or method.")
@click.option("--around", metavar="COLLECTION", help="Draw only the neighbourhood of this collection.")
@click.option("--steps", default=1, show_default=True, help="With --around: how many arrows to follow.")
@click.option(
    "--layout",
    type=click.Choice(["graph", "trees", "overview"]),
    help="The kind of picture. The default depends on the size of the program.",
)
def plot(target: str, shown_as: str, around: str | None, steps: int, part: str | None, layout: str | None) -> None:
    """Draw how data flows through a program.

    Places where the order of messages matters are drawn in red.

    MODULE:CLASS names a class, such as routes.py:Routes or bloompy_fs.namenode:NameNode. bloompy imports the module, which runs its code.
    """
    from bloompy.commands.program_loader import load_class
    from bloompy.language.analysis.dataflow.graph import Dataflow  # Slow imports are deferred, so that --help is fast.

    with prints_to_stderr():
        program = load_class(target)
        flow = Dataflow.of(program.program_ir, classes=program.__mro__)
    try:
        flow = flow.drawn_as(layout) if layout is not None else flow
        flow = flow.part(part) if part is not None else flow
        flow = flow.around(around, steps) if around is not None else flow
    except BloomError as error:
        raise click.UsageError(as_click_error(error).message) from None
    writers = {"svg": flow.svg, "dot": flow.dot, "mermaid": flow.mermaid, "html": flow.html, "text": flow.__str__}
    write_out(writers[shown_as]())

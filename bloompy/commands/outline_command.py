"""The command `bloompy outline`, which describes a program in parts."""

from __future__ import annotations

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import as_click_error, prints_to_stderr, write_out
from bloompy.errors import BloomError


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), metavar="MODULE:CLASS")
@click.argument("name", required=False)
@click.option("--svg", "as_svg", is_flag=True, help="Draw the parts and how much they use each other, instead of listing them.")
def outline(target: str, name: str | None, as_svg: bool) -> None:
    """List the parts of a program in reading order, or describe one part, class, collection or method.

    For a part or class, this shows the collections that it offers, its hooks (the collections that others write), and what it uses from
    others. For a collection, it shows the comment and every rule that writes or reads it, and for a method, the source.
    If nothing is called NAME, the error suggests names that contain it.

    MODULE:CLASS names a class, such as routes.py:Routes or bloompy_fs:NameNode. bloompy imports the module, which runs its code.
    """
    from bloompy.commands.program_loader import load_class
    from bloompy.program.outline.report import outline_of  # Slow imports are deferred, so that --help is fast.

    if as_svg and name is not None:
        raise click.UsageError("--svg draws all parts, so leave out the name. To draw the rules of a class or collection, use bloompy plot")
    try:
        with prints_to_stderr():
            result = outline_of(load_class(target), name)
    except BloomError as error:
        raise as_click_error(error) from None
    if as_svg:
        write_out(result.picture)
    else:
        write_out(result.text)

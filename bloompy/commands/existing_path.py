"""`ExistingPath`: the type of a command's argument that must name an existing file or directory."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import click

from bloompy.base.file_errors import status_of


class ExistingPath(click.Path):
    """Like `click.Path(exists=True)`, except that a failing disk is reported as such. click would say that the path doesn't exist."""

    def __init__(self, *, file_okay: bool = True, dir_okay: bool = True) -> None:
        super().__init__(exists=True, file_okay=file_okay, dir_okay=dir_okay, path_type=Path)

    def convert(self, value: str | os.PathLike[str], param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path. Raise OSError if its status can't be read, and a usage error if it is missing or of the wrong kind."""
        status = status_of(value)
        if status is None:
            problem = "does not exist"
        elif stat.S_ISDIR(status.st_mode) and not self.dir_okay:
            problem = "is a directory"
        elif stat.S_ISREG(status.st_mode) and not self.file_okay:
            problem = "is a file"
        elif not os.access(value, os.R_OK):
            problem = "is not readable"
        else:
            return Path(value)
        self.fail(f"{self.name.title()} {click.format_filename(value)!r} {problem}.", param, ctx)

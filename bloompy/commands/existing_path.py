"""`ExistingPath`: the type of a command's argument that must name an existing file or directory."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import click


class ExistingPath(click.Path):
    """Like `click.Path(exists=True)`, except that a failing disk is reported as such. click would say that the path doesn't exist."""

    def __init__(self, *, file_okay: bool = True, dir_okay: bool = True) -> None:
        super().__init__(exists=True, file_okay=file_okay, dir_okay=dir_okay, path_type=Path)

    def convert(self, value: str | os.PathLike[str], param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path. Raise OSError if its status can't be read, and a usage error if it is missing or of the wrong kind."""
        from bloompy.base.file_errors import status_of  # Deferred, so that completion and --help start faster.

        status = status_of(value)
        shown = f"{self.name.title()} {click.format_filename(value)!r}"
        if status is None:
            self.fail(f"{shown} does not exist.", param, ctx)
        if stat.S_ISDIR(status.st_mode) and not self.dir_okay:
            self.fail(f"{shown} is a directory.", param, ctx)
        if stat.S_ISREG(status.st_mode) and not self.file_okay:
            self.fail(f"{shown} is a file.", param, ctx)
        if not os.access(value, os.R_OK):
            self.fail(f"{shown} is not readable.", param, ctx)
        return Path(value)

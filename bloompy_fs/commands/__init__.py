"""The `bloompy fs` command line.

Begin with `command_group.py`, which finds the command and gives it a client. Most other modules hold one family of commands, and are
imported only when the user runs one of their commands.
Commands use the blocking `Client`, so a Python program can do everything that a command can.
Shared helpers:

- `path_arguments.py`: turns URLs, relative paths and glob patterns into absolute paths.
- `error_reports.py`: reports the error for one path, and continues with the others.
- `byte_sizes.py`: parses and prints sizes such as 1.5 MiB.
"""

from __future__ import annotations

from bloompy_fs.commands.command_group import fs as fs

"""`Surroundings`: the working directory and the output of a child process, which runs the user's code in the test's interpreter."""

from __future__ import annotations

import io
import logging
import os
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TextIO

from bloompy.base.os_compat import portable_os, remember_working_directory
from bloompy.base.our_packages import OUR_PACKAGES


class Surroundings:
    """The state that a real process has for itself. It is in force inside `with`, and keeps the changes that the process makes there.

    That state is the working directory, the environment variables, `sys.stdout`, `sys.stderr`, `sys.path`, and the level and handlers of
    the root logger.

    Args:
        output: the file to which the process prints and logs.
    """

    def __init__(self, output: Path) -> None:
        file = io.FileIO(output, "ab", opener=partial(portable_os.open, mode=0o666))
        self._output = io.TextIOWrapper(file, "utf-8", "backslashreplace", newline="\n", write_through=True)
        handler = logging.StreamHandler(self._output)
        handler.setFormatter(logging.Formatter(logging.BASIC_FORMAT))
        # A search hides our own warnings, and a replay shows them. The parent reads this file, and must find the same in both.
        handler.addFilter(lambda record: record.name.partition(".")[0] not in OUR_PACKAGES)
        self._directory = os.curdir
        # Inside `with`, these attributes hold the values of the test.
        self._stdout: TextIO = self._output
        self._stderr: TextIO = self._output
        self._import_path = list(sys.path)
        self._environment = dict(os.environ)
        self._handlers: list[logging.Handler] = [handler]
        self._level = logging.WARNING

    def __enter__(self) -> None:
        self._restore_directory = remember_working_directory()
        with suppress(OSError):  # Another process may have removed it.
            os.chdir(self._directory)
        self._exchange()

    def __exit__(self, *exception: object) -> None:
        self._exchange()
        with suppress(OSError):
            self._directory = os.getcwd()
        self._restore_directory()

    def _exchange(self) -> None:
        sys.stdout, self._stdout = self._stdout, sys.stdout
        sys.stderr, self._stderr = self._stderr, sys.stderr
        sys.path, self._import_path = self._import_path, sys.path
        self._environment = _replace_environment(self._environment)
        logging.root.handlers, self._handlers = self._handlers, logging.root.handlers
        level, self._level = self._level, logging.root.level
        if level != self._level:  # Setting a level visits every logger of the interpreter.
            logging.root.setLevel(level)

    def close(self) -> None:
        """Close the file of the output."""
        with suppress(ValueError):  # The process may have detached the stream from its file.
            self._output.close()


def _replace_environment(variables: dict[str, str]) -> dict[str, str]:
    """Make these the only environment variables, and return the previous ones."""
    previous = dict(os.environ)
    for name in previous.keys() - variables.keys():
        del os.environ[name]
    os.environ.update(variables.items() - previous.items())
    return previous

"""Finds the files and packages of loaded modules. A process may have thousands of modules, and each job searches them."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Set
from functools import lru_cache
from types import ModuleType


def file_of(module: ModuleType) -> str:
    """Return the absolute path of a module's file, or "" if it has none."""
    return os.path.abspath(file) if isinstance(file := getattr(module, "__file__", None), str) else ""


def with_packages(module: ModuleType) -> Iterator[ModuleType]:
    """Yield a module, and then the loaded packages that contain it."""
    yield module
    name = getattr(module, "__name__", "")
    while name := name.rpartition(".")[0]:
        if (package := sys.modules.get(name)) is not None:
            yield package


def modules_in(directories: Set[str]) -> list[ModuleType]:
    """Return the loaded modules whose files are directly in these directories, which are absolute paths."""
    return [
        module
        for module in list(sys.modules.values())
        if isinstance(file := getattr(module, "__file__", None), str)
        and (_fixed_directory(file) or os.path.dirname(os.path.abspath(file))) in directories
    ]


@lru_cache(maxsize=1 << 15)
def _fixed_directory(file: str) -> str | None:
    """Return the directory of a file. Return None for a relative path, because its meaning depends on the current directory."""
    return os.path.dirname(os.path.normpath(file)) if os.path.isabs(file) else None

"""Tells whether the rules of our servers have changed since a replay token was made.

A token names each fault by the number of a frame or a tick. Servers with other rules send other frames, so the same token gives another
run. If that run passes, the user could believe that a bug is mended. So the token of a run with our servers has checksums of their rules.
"""

from __future__ import annotations

import ast
import zlib
from collections.abc import Iterable, Mapping
from functools import cache
from importlib.resources import files
from pathlib import Path
from warnings import warn

from bloompy.base.our_packages import OUR_PACKAGES
from bloompy.base.syntax_trees import portable_text
from bloompy.sim.simulation import Simulation


def server_checksums(sim: Simulation) -> dict[str, int]:
    """Return a checksum for each of our systems that has a node in a run, by its package. The user's own rules do not count."""
    packages = {base.__module__.partition(".")[0] for host in sim.hosts.values() for base in type(host.program).__mro__}
    return {package: _checksum_of(package) for package in OUR_PACKAGES if package in packages and package != "bloompy"}


def warn_if_servers_changed(sim: Simulation, recorded: Mapping[str, int] | None) -> None:
    """Warn if a replay has passed with other servers than the recorded ones. `recorded` is None if the run is no replay of a token."""
    if recorded is None:
        return
    # Tokens of 0.3.0 have no checksums, and all servers have changed since. A later token lacks only servers that its run did not reach.
    changed = [
        package for package, checksum in server_checksums(sim).items() if not recorded or recorded.get(package, checksum) != checksum
    ]
    if changed:
        message = f"the replay has passed, but the rules of {' and '.join(changed)} have changed since its token was made"
        warn(f"{message}, so its faults may have hit other events. Search for a new failing run, and drop this token", stacklevel=2)


@cache
def _checksum_of(package: str) -> int:
    """Return a checksum of the code in a system's `rules` folder, which is the same under every version of Python.

    Comments, docstrings, imports, `__parts__`, layout and the division into files do not count, because none of them changes a run.
    """
    sources = (path.read_text(encoding="utf-8") for path in Path(str(files(package)), "rules").rglob("*.py"))
    return checksum_of_code(sources)


def checksum_of_code(sources: Iterable[str]) -> int:
    """Return a checksum of the top-level statements in some Python files, without their docstrings and imports."""
    statements = (statement for source in sources for statement in _effective_statements(ast.parse(source).body))
    return zlib.crc32("\n".join(sorted(map(portable_text, statements))).encode("utf-8", "surrogatepass"))


def _effective_statements(block: list[ast.stmt]) -> list[ast.stmt]:
    """Return a block without its imports, docstrings and `__parts__`. The blocks inside its statements are changed in place."""
    kept = []
    for statement in block:
        for field in ("body", "orelse", "finalbody"):
            if inner_block := getattr(statement, field, None):
                setattr(statement, field, _effective_statements(inner_block))
        is_docstring = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
        is_emptied = isinstance(statement, ast.If) and not statement.body and not statement.orelse  # such as `if TYPE_CHECKING:`
        is_outline = isinstance(statement, ast.Assign) and getattr(statement.targets[0], "id", "") == "__parts__"
        if not (is_docstring or is_emptied or is_outline or isinstance(statement, ast.Import | ast.ImportFrom)):
            kept.append(statement)
    return kept

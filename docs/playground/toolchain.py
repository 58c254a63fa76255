"""Fetches what the playground takes from others, in fixed versions: Pyodide and the editor from npm, and wheels for Pyodide from PyPI."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
TOOLS = ROOT / "build" / "playground" / "tools"
NODE_MODULES = TOOLS / "node_modules"
WHEELS = TOOLS / "wheels"
"""The folder into which the wheels are unpacked."""

_VERSION_FILES = [HERE / name for name in ("package.json", "package-lock.json", "requirements.txt")]
_STAMP = ".made-from"


class BuildError(Exception):
    """The playground cannot be built. The message says why, and what to do."""


def has_node() -> bool:
    """Return whether Node.js and npm are installed."""
    return shutil.which("node") is not None and shutil.which("npm") is not None


def fetch_tools() -> None:
    """Install the packages into `TOOLS`, unless they are there in the right versions.

    Raises:
        BuildError: Node.js is missing, or a download fails.
    """
    if not has_node():
        raise BuildError("the build needs Node.js, but `node` or `npm` is not on the PATH: install Node.js 26 or later")
    if is_current(TOOLS, _VERSION_FILES):
        return
    with remaking(TOOLS, _VERSION_FILES):
        for path in _VERSION_FILES:
            shutil.copy(path, TOOLS)
        run_tool("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
        pyodide = json.loads((NODE_MODULES / "pyodide" / "pyodide-lock.json").read_text(encoding="utf-8"))["info"]
        platform = ["--platform", f"pyemscripten_{pyodide['abi_version']}_wasm32", "--python-version", pyodide["python"]]
        options = ["--only-binary", ":all:", "--no-deps", "--no-compile", "--target", str(WHEELS)]
        run_tool(sys.executable, "-m", "pip", "install", *platform, *options, "--requirement", "requirements.txt")


def run_tool(*command: str | Path, stdin: str = "") -> str:
    """Run a command in `TOOLS`, and return what it prints.

    Raises:
        BuildError: the command fails.
    """
    done = subprocess.run(command, cwd=TOOLS, input=stdin, capture_output=True, encoding="utf-8", check=False)
    if done.returncode != 0:
        raise BuildError(f"`{' '.join(map(str, command))}` failed in {TOOLS}:\n{done.stderr[-4000:]}")
    return done.stdout


def run_pyodide_script(script: str, *arguments: str | Path, stdin: str = "") -> str:
    """Run a script of this folder with Node.js, and return what it prints.

    Raises:
        BuildError: the script fails.
    """
    # Pyodide lives for a few seconds here, so optimising pays only for its hottest functions.
    return run_tool("node", "--wasm-tiering-budget=200000000", HERE / script, *arguments, stdin=stdin)


def is_current(folder: Path, sources: Iterable[Path]) -> bool:
    """Return whether `remaking` has completed this folder from files with the same content."""
    stamp = folder / _STAMP
    return stamp.exists() and stamp.read_text(encoding="utf-8") == _digest(sources)


@contextmanager
def remaking(folder: Path, sources: Iterable[Path]) -> Iterator[None]:
    """Empty a folder, which the block then fills. Only if the block succeeds does the folder count as current."""
    digest = _digest(sources)  # It is taken first, so that an edit during the build causes another build.
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    yield
    (folder / _STAMP).write_text(digest, encoding="utf-8")


def _digest(sources: Iterable[Path]) -> str:
    digest = sha256()
    for path in sorted(sources):
        digest.update(f"{path.relative_to(ROOT)}\0".encode() + path.read_bytes())
    return digest.hexdigest()

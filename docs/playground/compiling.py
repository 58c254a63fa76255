"""Packs the Python libraries of the playground as bytecode. Compiling them in the browser would take longer than all else together.

This script runs inside Pyodide, in which `compile.js` has mounted the folders. It writes three archives, which `page/interpreter.js` loads:

- `bloompy.zip.gz` has bloompy and the runner. Python imports from the zip file without unpacking it. The whole file is compressed at
  once, which is smaller than compressing each module, and which the browser can undo faster than Python.
- `dependencies.zip` has the wheels. It is unpacked, because Python cannot load msgspec's native code from a zip file.
- `python_stdlib.zip` is Pyodide's standard library. Bytecode is larger than source, so only the modules that the runner imports are
  compiled.

To keep the download small, the bytecode has no docstrings, and knows only the line of each instruction, not its columns.
"""

from __future__ import annotations

import ast
import gc
import gzip
import marshal
import sys
import sysconfig
from collections.abc import Iterator
from importlib import import_module
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZIP_STORED, ZipFile, ZipInfo

_REPOSITORY = Path("/repository")
_WHEELS = Path("/wheels")
_OUTPUT = Path("/output")
_SITE_PACKAGES = Path(sysconfig.get_path("purelib"))
_STANDARD_LIBRARY = Path(f"/lib/python{sys.version_info.major}{sys.version_info.minor}.zip")

_PACKED = ("bloompy/**/*.py", "bloompy/base/markup/*.css", "docs/playground/__init__.py", "docs/playground/runner/*.py")
_LEFT_OUT = (
    "bloompy/base/os_compat/windows/",
    "bloompy/commands/",
    "bloompy/inspection/monitoring/",
    "bloompy/runtime/certificates/",
    "bloompy/sim/machines/",
    "bloompy/runtime/node.py",
)
"""Commands and the parts of real servers are of no use in a browser. A `Node` that opens a port would even crash Pyodide."""
_NEEDED_TOOLS = ("bloompy/commands/__init__.py", *(f"bloompy/commands/tour/{name}.py" for name in ("__init__", "fault_trial", "narration")))

_WITH_RULES = ("bloompy/std/", "bloompy/stages/catalog.py")
"""bloompy reads rules from their source, so these modules are not compiled."""
_WITH_DOCSTRINGS = ("_pyodide/", "pyodide/")
"""Pyodide reads some of its own docstrings when it starts."""

_UNCHECKED_HEADER = MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)
"""The header of a bytecode file that Python uses without comparing it with a source (PEP 552)."""

type Members = Iterator[tuple[str, bytes]]
"""The files of an archive: their names and their content."""


def main() -> None:
    """Write the three archives."""
    sys.dont_write_bytecode = True
    gc.disable()  # Syntax trees have many objects, but no cycles.
    library = _SITE_PACKAGES / "bloompy.zip"
    _write_zip(library, _library_members(library), ZIP_STORED)
    (_OUTPUT / "bloompy.zip.gz").write_bytes(gzip.compress(library.read_bytes(), mtime=0))
    _write_zip(_OUTPUT / "dependencies.zip", _dependency_members(), ZIP_DEFLATED)

    sys.path += [str(library), str(_WHEELS)]
    import_module("docs.playground.runner.bridge")
    _write_zip(_OUTPUT / "python_stdlib.zip", _standard_library_members(), ZIP_DEFLATED)


def is_left_out(name: str) -> bool:
    """Return whether the playground lacks the module of bloompy with this path in the repository."""
    return name.startswith(_LEFT_OUT) and name not in _NEEDED_TOOLS


def _library_members(archive: Path) -> Members:
    """Yield the files of bloompy and of the runner. `archive` is the path that their zip file has in the browser."""
    yield _compiled(archive, "docs/__init__.py", b"")  # The repository has no such file, but in a zip file each package needs one.
    for path in sorted(path for pattern in _PACKED for path in _REPOSITORY.glob(pattern)):
        name = path.relative_to(_REPOSITORY).as_posix()
        if is_left_out(name):
            continue
        content = path.read_bytes()
        is_compiled = path.suffix == ".py" and not name.startswith(_WITH_RULES)
        yield _compiled(archive, name, content) if is_compiled else (name, content)


def _dependency_members() -> Members:
    for path in sorted(_WHEELS.rglob("*")):
        name = path.relative_to(_WHEELS).as_posix()
        if path.suffix == ".py":
            yield _compiled(_SITE_PACKAGES, name, path.read_bytes())
        elif path.suffix == ".so":
            yield name, path.read_bytes()


def _standard_library_members() -> Members:
    """Yield all files of the standard library. Those that this process has imported come as bytecode."""
    imported = {getattr(module, "__file__", None) for module in list(sys.modules.values())}
    with ZipFile(_STANDARD_LIBRARY) as archive:
        for name in archive.namelist():
            content = archive.read(name)
            yield _compiled(_STANDARD_LIBRARY, name, content) if str(_STANDARD_LIBRARY / name) in imported else (name, content)


def _compiled(folder: Path, name: str, source: bytes) -> tuple[str, bytes]:
    """Return the name and the content of the bytecode file for a module, which will be in `folder` in the browser."""
    tree = ast.parse(source)
    if not name.startswith(_WITH_DOCSTRINGS):
        _empty_docstrings(tree)
    code = compile(tree, str(folder / name), "exec", dont_inherit=True)
    return f"{name}c", _UNCHECKED_HEADER + marshal.dumps(code)


def _empty_docstrings(node: ast.AST) -> None:
    """Make every docstring empty. Python's option -OO would remove them, but also every `assert`."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str):
        node.value.value = ""
    # Only these fields lead to statements. Most nodes are in expressions, and visiting them would take longer than compiling.
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for child in getattr(node, field, ()):
            _empty_docstrings(child)


def _write_zip(path: Path, members: Members, compression: int) -> None:
    with ZipFile(path, "w") as archive:
        for name, content in members:
            archive.writestr(ZipInfo(name), content, compression, compresslevel=9)


if __name__ == "__main__":
    main()

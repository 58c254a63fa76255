"""Lets a package import its exported names on first use (PEP 562), since most users of a package need only a few of them.

The package lists these names once, as imports under `if TYPE_CHECKING:`. Its `__getattr__` calls `import_lazy_name`, which reads that
block from the package's source. The block ends at the first empty line. A frozen or compiled application has no source, so there the
imports are read from the bytecode.
"""

from __future__ import annotations

import gc
import linecache
import re
import sys
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType

_IMPORT = re.compile(r"^    from (\S+) import (?:\(([^)]*)\)|([^#\n]*))", re.MULTILINE)
"""Matches one indented import.

Group 1 is the module. The imported names are in group 2 if they are in parentheses, and otherwise in group 3.
"""


def import_lazy_name(package: str, name: str) -> object:
    """Import and return the object that the `if TYPE_CHECKING:` block of `package` imports as `name`.

    The object also becomes an attribute of the package, so Python does not call `__getattr__` for this name again.

    Raises:
        AttributeError: the block does not import this name.
    """
    if name not in _origins(package):
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    module, original_name = _origins(package)[name]
    gc_was_enabled = gc.isenabled()
    gc.disable()  # The collector would find no garbage in the new modules, and would take a tenth of the import time.
    is_submodule = module == package  # The import reads `from package import submodule`.
    try:
        value: object = import_module(f"{package}.{original_name}") if is_submodule else getattr(import_module(module), original_name)
    finally:
        if gc_was_enabled:
            gc.enable()
    setattr(sys.modules[package], name, value)
    return value


def import_lazy_name_or_module(package: str, name: str) -> object:
    """Work like `import_lazy_name`, but also import the modules of the package.

    After `import bloompy.sim`, a program may use these as attributes, as in `bloompy.sim.faults`.
    """
    if name.isidentifier() and not name.startswith("_") and name not in _origins(package) and find_spec(f"{package}.{name}"):
        return import_module(f"{package}.{name}")
    return import_lazy_name(package, name)


@cache
def _origins(package: str) -> dict[str, tuple[str, str]]:
    """Map each lazy name of a package to a pair: the module that it comes from, and its name in that module."""
    module = sys.modules[package]
    text = "".join(linecache.getlines(str(module.__file__), vars(module)))
    return _origins_in_source(text) or _origins_in_bytecode(module)


def _origins_in_source(text: str) -> dict[str, tuple[str, str]]:
    """Return the origins of the names that the `if TYPE_CHECKING:` block of a source imports."""
    import_block = text.partition("if TYPE_CHECKING:")[2].partition("\n\n")[0]
    origins = {}
    for source_module, names_in_parentheses, bare_names in _IMPORT.findall(import_block):
        for part in (names_in_parentheses or bare_names).split(","):
            original_name, _, alias = part.strip().partition(" as ")
            origins[alias or original_name] = source_module, original_name
    return origins


def _origins_in_bytecode(module: ModuleType) -> dict[str, tuple[str, str]]:
    """Return the origins of all names that the top level of a module imports with `from`.

    The compiler does not know that `TYPE_CHECKING` is false, so the bytecode has the imports of that block. The result also has the
    module's ordinary imports. They do no harm, because Python finds these names without calling `__getattr__`.
    """
    import dis  # Imported here, because an installation with sources never needs it.

    get_code = getattr(getattr(module.__spec__, "loader", None), "get_code", None)
    code = get_code(module.__name__) if get_code is not None else None
    if code is None:
        raise ImportError(f"{module.__name__} has neither source nor bytecode to read: ship its __init__.py with the application")
    origins = {}
    source_module = ""
    original_name = ""
    for instruction in dis.get_instructions(code):
        if instruction.opname == "IMPORT_NAME":
            source_module = instruction.argval
        elif instruction.opname == "IMPORT_FROM":
            original_name = instruction.argval
        elif instruction.opname == "STORE_NAME" and original_name:
            origins[instruction.argval] = source_module, original_name
            original_name = ""
    return origins

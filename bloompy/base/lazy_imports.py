"""Lets a package import its exported names on first use (PEP 562), since most users of a package need only a few of them.

Such a package passes a table of its names to `lazy_exports`. It also imports them under `if TYPE_CHECKING:`, for type checkers, editors
and tools that freeze applications. `tests/layers/test_public_names.py` checks that the two agree.
"""

import sys
import types
from collections.abc import Callable, Mapping, Sequence
from importlib import import_module
from types import ModuleType

type ModuleHooks = tuple[Callable[[str], object], Callable[[], list[str]]]
"""The functions `__getattr__` and `__dir__` of a module."""
LAZY_IMPORT: type | None = getattr(types, "LazyImportType", None)
"""The type of the placeholder that a `lazy` import binds until the first use of its name. It is None before Python 3.15."""
_OBJECTS_PER_IMPORT = 100_000
"""About this many objects are created when a process imports the language or a server."""


def lazy_exports(
    package: str, names: Mapping[str, Sequence[str]], *, modules: Mapping[str, str] | None = None, with_submodules: bool = False
) -> ModuleHooks:
    """Return `__getattr__` and `__dir__` for a package. `dir` then lists the exported names, but does not import them.

    Args:
        package: the package's `__name__`.
        names: maps each module to the names that the package exports from it.
        modules: the modules that the package exports whole. Each key is the exported name, and its value is the module's full name.
        with_submodules: whether the package's own modules are attributes without an import, as in `bloompy.sim.faults`.
    """
    origins = {name: module for module, exported in names.items() for name in exported}
    exported_modules = modules or {}

    def get_attribute(name: str) -> object:
        if name in origins:
            value = getattr(_import_quickly(origins[name]), name)
        elif name in exported_modules:
            value = _import_quickly(exported_modules[name])
        elif with_submodules and _has_submodule(package, name):
            value = _import_quickly(f"{package}.{name}")
        else:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        setattr(sys.modules[package], name, value)  # From now on, Python finds the name without calling us.
        return value

    def list_attributes() -> list[str]:
        return sorted({*vars(sys.modules[package]), *origins, *exported_modules})

    return get_attribute, list_attributes


def _has_submodule(package: str, name: str) -> bool:
    from importlib.util import find_spec  # Imported here, because every `import bloompy` would wait for it.

    return name.isidentifier() and not name.startswith("_") and find_spec(f"{package}.{name}") is not None


def _import_quickly(module: str) -> ModuleType:
    """Import a module without the garbage collector, which would find nothing, and would take a tenth of the time."""
    from bloompy.base.gc_pause import gc_paused  # Imported here, because every `import bloompy` would wait for it.

    with gc_paused(_OBJECTS_PER_IMPORT):
        return import_module(module)


def resolve_lazy_import(value: object) -> object:
    """Return the object for which a `lazy import` has left a placeholder in a module (PEP 810). Return any other value as it is."""
    if sys.version_info >= (3, 15) and type(value) is LAZY_IMPORT:
        return value.resolve()
    return value

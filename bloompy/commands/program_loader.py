"""Imports the programs and tests that a command line names, as `package.module:Class` or `path/to/file.py:Class`."""

from __future__ import annotations

import importlib
import importlib.util
import os
import pkgutil
import sys
import traceback
from pathlib import Path
from types import ModuleType

import click

from bloompy.base.human_readable_text import closest
from bloompy.errors import RuleError
from bloompy.program import Bloom
from bloompy.runtime.recording.program_origin import is_importable


def load_class(target: str) -> type[Bloom]:
    """Import and return the Bloom class that `target` names, such as "package.module:Class" or "file.py:Class".

    As with `python -m`, the working directory is searched first. Importing a module runs its code.

    Raises:
        click.ClickException: if the name is malformed, the import fails, or the name is not a Bloom class.
    """
    place, colon, name = target.rpartition(":")
    if not colon or not place or not name:
        form = f"{target.rstrip(':')}:CLASS, with the name of a class" if ".py" in target else "module:Class or file.py:Class"
        raise click.UsageError(f"{target!r} does not name a class: write {form}")
    loaded: object = _import(place)
    for part in name.split("."):
        loaded = getattr(loaded, part, None)
    if not (isinstance(loaded, type) and issubclass(loaded, Bloom)) or loaded is Bloom:
        programs = [attribute for attribute, value in vars(_import(place)).items() if _is_program(value)]
        raise click.ClickException(f"{place} has no Bloom class {name!r}{_suggestion(name, programs)}")
    if "__group__" in vars(loaded) and not is_importable(loaded):
        # `Locks = replicated(…)` does not tell the class its name. Recordings need it, so that other processes can import the class.
        loaded.__module__ = _import(place).__name__
        loaded.__qualname__ = name
    return loaded


def load(target: str) -> object:
    """Import and return any object that `target` names, such as "package.module:name" or "file.py:name".

    Raises:
        click.ClickException: if the name is malformed, the import fails, or the module has no such object.
    """
    place, colon, name = target.rpartition(":")
    if not colon or not place or not name:
        raise click.UsageError(f"{target!r} does not name anything in a file: write module:name or file.py:name")
    loaded: object = _import(place)
    for part in name.split("."):
        if not hasattr(loaded, part):
            raise click.ClickException(f"{place} has no {name!r}{_suggestion(name, _loadable_names(_import(place)))}")
        loaded = getattr(loaded, part)
    return loaded


def _import(place: str) -> ModuleType:
    """Import a module by its name or its file path. Raise ClickException if the import fails."""
    try:
        return _import_file(place) if place.endswith(".py") else _import_by_name(place)
    except (RuleError, SyntaxError) as error:  # Both errors show the faulty line themselves.
        shown = "".join(traceback.format_exception_only(error)).rstrip()
        raise click.ClickException(f"{place} has a mistake:\n{shown}") from None
    except Exception as error:
        message = f"{place} cannot be imported: {type(error).__name__}: {error}"
        raise click.ClickException(message + _suggestion(place, _siblings(place), others=False)) from error


def _import_by_name(name: str) -> ModuleType:
    _prepend_to_path(os.getcwd())
    return importlib.import_module(name)


def _prepend_to_path(folder: str) -> None:
    """Put a folder at the front of `sys.path`, unless the first entry is already that folder or an empty string."""
    if sys.path[:1] not in ([""], [folder]):
        sys.path.insert(0, folder)


def _import_file(path: str) -> ModuleType:
    """Import a file, unless it is imported already.

    The file can import the modules in its folder, as it can when Python or pytest runs it.
    """
    name = os.path.splitext(os.path.basename(path))[0]
    imported = sys.modules.get(name)
    if imported is not None and os.path.abspath(getattr(imported, "__file__", None) or "") == os.path.abspath(path):
        return imported
    if not os.path.exists(path):
        raise FileNotFoundError(f"there is no file {path}")
    _prepend_to_path(os.getcwd())
    _prepend_to_path(os.path.dirname(os.path.abspath(path)))
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None  # the path ends in .py
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    # The module is registered before it runs, because rules look up their module's globals in `sys.modules`.
    sys.modules[name] = module
    try:
        spec.loader.exec_module(module)
    except BaseException:
        del sys.modules[name]
        raise
    return module


# --- suggestions for mistyped names -----------------------------------------------------------------------------


def _suggestion(name: str, known: list[str], others: bool = True) -> str:
    """Return the end of an error message, which suggests the closest name in `known`.

    If no name is close and `others` is true, list all known names instead.
    """
    close = closest(name, known) if name not in known and (len(known) > 1 or not others) else None
    if close:
        return f"; did you mean {close}?"
    return f"; it has {', '.join(known)}" if known and others else ""


def _is_program(value: object) -> bool:
    return isinstance(value, type) and issubclass(value, Bloom) and value is not Bloom


def _loadable_names(module: ModuleType) -> list[str]:
    """Return the names of the Bloom classes in a module, and of the callables that the module itself defines."""
    return [
        name for name, value in vars(module).items()
        if _is_program(value) or callable(value) and getattr(value, "__module__", "") == module.__name__
    ]  # fmt: skip


def _siblings(place: str) -> list[str]:
    """Return the files in the same directory as `place`, or the modules in the same package."""
    if place.endswith(".py"):
        directory = os.path.dirname(place)
        return [os.path.join(directory, file.name) for file in sorted(Path(directory).glob("*.py"))]
    package = place.rpartition(".")[0]
    search_path = getattr(sys.modules.get(package), "__path__", ()) if package else [os.getcwd()]
    return [f"{package}.{module.name}" if package else module.name for module in pkgutil.iter_modules(search_path)]

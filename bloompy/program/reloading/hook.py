"""Joins the check for changed files that `%autoreload` runs before each cell.

IPython has no official hook for that, so we wrap a method of its `ModuleReloader`. IPython still does the reloading, and reports errors.
"""

from __future__ import annotations

import linecache
import math
import sys
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from types import ModuleType
from typing import Any

from bloompy.base.reload_caches import clear_reload_caches
from bloompy.base.user_code.ownership import is_users_file
from bloompy.program.reloading.program_files import modules_to_run_again, users_programs
from bloompy.program.reloading.replaced_classes import copy_members, replace_classes

_INSTALLED = "_bloompy_follows_reloads"
"""The attribute that marks a shell or a reloader that we have joined."""

_NEEDED_ATTRIBUTES = (
    "check",
    "check_all",
    "deduper_reloader",
    "enabled",
    "failed",
    "filename_and_mtime",
    "modules",
    "modules_mtimes",
    "old_objects",
    "skip_modules",
)
"""What we use of a reloader. If a version of IPython lacks any of it, its reloader works alone."""


def follow_reloads(shell: Any, root: type) -> None:
    """Join the `%autoreload` of a shell, even if the user loads it later. Further calls change nothing. `root` is the class `Bloom`."""
    if not hasattr(shell, "magics_manager") or hasattr(shell, _INSTALLED):
        return

    def join_reloader() -> None:
        reloader: Any = getattr(shell.magics_manager.registry.get("AutoreloadMagics"), "_reloader", None)
        if not hasattr(reloader, _INSTALLED) and all(hasattr(reloader, name) for name in _NEEDED_ATTRIBUTES):
            reloader.check = partial(_check, reloader, reloader.check, shell, root)
            setattr(reloader, _INSTALLED, True)

    join_reloader()
    shell.events.register("pre_execute", join_reloader)  # This event comes before the one at which IPython reloads.
    setattr(shell, _INSTALLED, True)


def _check(
    reloader: Any, check: Callable[..., None], shell: Any, root: type, check_all: bool = False, *others: Any, **options: Any
) -> None:
    """Take the place of IPython's method `check`."""
    watched = _watched_modules(reloader, check_all)
    edited = {name: _text_to_patch(reloader, name, module) for name, module in watched.items() if _is_edited(reloader, name, module)}
    if not edited:
        check(check_all, *others, **options)
        return
    programs = users_programs(root)
    names = modules_to_run_again(watched, edited, programs)
    variables_before = {name: dict(vars(watched[name])) for name in names}
    for name in names:
        _demand_reload(reloader, name)
    with _copying_carefully(sys.modules[type(reloader).__module__], names):
        check(check_all, *others, **options)
    clear_reload_caches()
    for name, variables in variables_before.items():
        _restore_submodules(watched[name], variables)
    # A module gets a new spec each time it runs. After an error, IPython restores the old one.
    reloaded = {name: watched[name] for name in names if watched[name].__spec__ is not variables_before[name].get("__spec__")}
    replace_classes(dict(_successors(reloader, reloaded)), programs, [shell.user_ns, *map(vars, watched.values())])


def _watched_modules(reloader: Any, check_all: bool) -> dict[str, ModuleType]:
    """Return the user's modules that this check may reload, by name."""
    if not (reloader.enabled or check_all):
        return {}
    names = list(sys.modules if check_all or reloader.check_all else reloader.modules)
    modules = ((name, sys.modules.get(name)) for name in names if name in reloader.modules_mtimes and name not in reloader.skip_modules)
    return {name: module for name, module in modules if type(module) is ModuleType and _has_users_source(module)}


def _has_users_source(module: ModuleType) -> bool:
    file = str(vars(module).get("__file__"))
    return file.endswith(".py") and is_users_file(file)


def _is_edited(reloader: Any, name: str, module: ModuleType) -> bool:
    _, changed_at = reloader.filename_and_mtime(module)
    return changed_at is not None and changed_at > reloader.modules_mtimes[name]


def _text_to_patch(reloader: Any, name: str, module: ModuleType) -> str:
    """Return the earlier text against which IPython would patch a module, or "" if the module must run again in any case."""
    patcher = reloader.deduper_reloader
    # After a failed reload, IPython remembers a text that has never run.
    if not patcher.enabled or reloader.autoload_obj or module.__file__ in reloader.failed:
        return ""
    return str(patcher.source_by_modname.get(name, ""))


def _demand_reload(reloader: Any, name: str) -> None:
    """Make the next check run a whole module again, after those that were demanded before."""
    module = sys.modules[name] = sys.modules.pop(name)  # IPython follows the order of this dict, or that of `%aimport`.
    if name in reloader.modules:
        reloader.modules[name] = reloader.modules.pop(name)
    reloader.modules_mtimes[name] = -math.inf
    reloader.failed.pop(module.__file__, None)  # The edit of another file may have mended it.
    reloader.deduper_reloader.source_by_modname[name] = ""
    linecache.checkcache(module.__file__)


@contextmanager
def _copying_carefully(extension: ModuleType, names: Container[str]) -> Iterator[None]:
    """Let IPython's extension use `copy_members` for the classes of these modules. An error in its own copying would end their reload."""
    copied: set[int] = set()

    def applies(old: Any, new: Any) -> bool:
        return isinstance(old, type) and isinstance(new, type) and (old is new or old.__module__ in names)

    def update(old: type, new: type) -> None:
        # IPython lists each class twice, and `%autoreload 3` even copies imported classes into themselves.
        if old is not new and id(old) not in copied:
            copied.add(id(old))
            copy_members(old, new, extension.update_class)

    rules = getattr(extension, "UPDATE_RULES", [])
    rules.insert(0, (applies, update))
    try:
        yield
    finally:
        rules.remove((applies, update))


def _restore_submodules(package: ModuleType, variables_before: Mapping[str, Any]) -> None:
    """Give a package its submodules back. IPython has emptied it, and Python sets such an attribute only at the first import."""
    for name, value in variables_before.items():
        if type(value) is ModuleType and value.__name__ == f"{package.__name__}.{name}":
            vars(package).setdefault(name, value)


def _successors(reloader: Any, reloaded: Mapping[str, ModuleType]) -> Iterable[tuple[type, type]]:
    """Yield each earlier version of a class of these modules, with its current version."""
    for (module_name, name), references in reloader.old_objects.items():
        if module_name in reloaded and isinstance(new := vars(reloaded[module_name]).get(name), type):
            versions = (reference() for reference in references)
            # A name such as `Chosen = Fast` may now stand for quite another class.
            yield from ((old, new) for old in versions if isinstance(old, type) and old is not new and old.__name__ == new.__name__)

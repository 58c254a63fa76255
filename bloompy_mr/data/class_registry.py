"""Translates between classes and references to them. Map output and `.rows` files use a reference to name the class of an object.

A reference is the text "module:name". Classes from the job's own modules are sent as part of the signed job.
If several of these classes have the same name, the first keeps the name, and the others get a number: "module:name#2".
Any other class must be a data type of the standard library, or come from a module that was already imported once the job was loaded.
Because references are names, other jobs and the client that submitted the job can read a task's output too.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import reduce
from importlib import import_module
from types import ModuleType

from bloompy.runtime.machine import current_machine
from bloompy_mr.errors import DataError

STANDARD = frozenset({"builtins", "collections", "datetime", "decimal", "fractions", "ipaddress", "pathlib", "types", "uuid"})


class JobClassRegistry:
    """The classes that map output may refer to, with their references.

    Args:
        own: the classes that were sent with the job, in the job's order. None means that this process does not run a submitted job.
            Then the classes of all loaded modules are allowed.
    """

    def __init__(self, own: Sequence[type] | None = None) -> None:
        self._allowed_modules = None if own is None else frozenset(sys.modules)
        self._own: dict[str, type] = {}  # the job's classes in their order, by reference
        self._references: dict[type, str | None] = {}
        self._standard: dict[str, type] = {}  # a cache; other classes can be redefined, for example in a notebook
        self._add(own or ())

    def _add(self, classes: Iterable[type]) -> None:
        """Give each new class a reference. Processes that add the same classes in the same order agree on them."""
        for cls in classes:
            is_generated_row = cls.__module__ == "bloompy.schema"  # Each job has others, all of one name.
            if not is_generated_row and self._references.get(cls) not in self._own:
                reference = name_of(cls)
                number = 1
                while reference in self._own:
                    number += 1
                    reference = f"{name_of(cls)}#{number}"
                self._own[reference] = cls
                self._references[cls] = reference

    def own_classes(self) -> list[type]:
        """Return the classes that were sent with the job."""
        return list(self._own.values())

    def classes_to_send(self) -> list[type]:
        """Return the classes that a job needs besides those of its code, because its input refers to them."""
        return []

    def classes_of_data(self) -> list[type]:
        """Return those of the `classes_to_send` whose methods a job may call although its code does not name them."""
        return []

    def reference(self, kind: type) -> str | None:
        """Return the reference for a class, or None if the other processes would not find the class."""
        if kind not in self._references:
            name = name_of(kind)
            self._references[kind] = name if self.look_up(name) is kind else None
        return self._references[kind]

    def resolved(self, reference: str) -> type:
        """Return the class that a reference names.

        Raises:
            DataError: this process does not know the class.
        """
        if (known_class := self._own.get(reference) or self._standard.get(reference)) is not None:
            return known_class
        cls = self.look_up(reference) or self._of_script(reference)
        if not isinstance(cls, type):
            raise DataError(
                f"the data has an object of the class {reference}, which this process does not know",
                hint="import the class at the top of the job's module, and install its package on all machines; "
                "in a flow, name the class in the type of its column",
            )
        if cls.__module__ in STANDARD:
            self._standard[reference] = cls
        return cls

    def _of_script(self, reference: str) -> type | None:
        """Find a class of a file that one process has run as a script, and the other has imported. A script's module is `__main__`."""
        module, _, name = reference.partition(":")
        first_of_their_name = (cls for own_reference, cls in self._own.items() if "#" not in own_reference)
        classes = [cls for cls in first_of_their_name if cls.__qualname__ == name and "__main__" in (module, cls.__module__)]
        return classes[0] if len(classes) == 1 else None

    def publish(self) -> None:
        """Add the job's classes to their modules, where `pickle` looks for them. Create empty modules if this process lacks them."""
        for cls in self._own.values():
            module = sys.modules.setdefault(cls.__module__, ModuleType(cls.__module__))
            vars(module).setdefault(cls.__qualname__, cls)

    def look_up(self, name: str) -> object:
        """Return the object that "module:name" refers to, or None if it is missing or its module is not allowed."""
        module, _, path = name.partition(":")
        if module in STANDARD:
            import_module(module)
        elif self._allowed_modules is not None and module not in self._allowed_modules:
            return None
        return reduce(lambda owner, part: getattr(owner, part, None), path.split("."), sys.modules.get(module))


class FileClassRegistry(JobClassRegistry):
    """Names the classes in a file that other programs will read. They could not tell which class a number stands for."""

    def reference(self, kind: type) -> str | None:
        """Return the name of a class. Raise DataError if the file already has another class of this name."""
        if is_row_class(kind):
            return super().reference(kind)
        name = name_of(kind)
        if self._own.setdefault(name, kind) is not kind:
            hint = "rename one of them; if a notebook has defined the class again, create its objects again, too"
            raise DataError(f"the rows have objects of two classes with the name {name}", hint=hint)
        return name


def name_of(kind: type) -> str:
    """Return "module:name" for a class."""
    return f"{kind.__module__}:{kind.__qualname__}"


def is_row_class(kind: type) -> bool:
    """Return whether a class is that of a collection's rows. Rows need no reference, because they carry the names of their columns."""
    schema = sys.modules.get("bloompy.schema")  # Plain jobs never import it.
    return schema is not None and issubclass(kind, schema.Row)


_of_process = JobClassRegistry()
_IN_USE: ContextVar[JobClassRegistry] = ContextVar("bloompy registry of classes")


def current() -> JobClassRegistry:
    """Return the registry of the innermost `using`, or else that of the job which this process runs."""
    return _IN_USE.get(_of_process)


@contextmanager
def using(registry: JobClassRegistry) -> Iterator[None]:
    """Use a registry within a `with` block. Other threads keep theirs, so they can run other flows meanwhile."""
    token = _IN_USE.set(registry)
    try:
        yield
    finally:
        _IN_USE.reset(token)


def use_job_classes(own: Sequence[type]) -> None:
    """Replace the registry of this process with one for a new job. `own` holds the classes that were sent with the job."""
    global _of_process
    if current_machine().owns_interpreter:
        _of_process = JobClassRegistry(own)
    else:
        _IN_USE.set(JobClassRegistry(own))  # The thread that loads a job also runs its tasks.

"""`GroupShape`, which says how a class runs as a group, and the function that makes such a class."""

from __future__ import annotations

import sys
import types
from collections.abc import Callable, Mapping
from typing import Any, cast

from attrs import frozen

from bloompy.base.computed_docs import written_doc
from bloompy.errors import UsageError
from bloompy.program import Bloom


@frozen
class GroupShape:
    """What `partitioned` and `replicated` have been told about a class. The class has it in the attribute `__group__`.

    Attributes:
        program: the class as the user wrote it, for one node.
        partitions: the number of partitions in a simulation and with `bloompy run --local`. Elsewhere the group's address decides.
        replicas: the number of members of each partition, in the same two cases.
        is_partitioned: whether the class may have several partitions.
        by, everywhere: the arguments of `partitioned`.
        create_replica: creates the `Replica` (`runtime/replica_protocol.py`) of a member. It is None unless the class is replicated.
    """

    program: type[Bloom]
    partitions: int = 1
    replicas: int = 1
    is_partitioned: bool = False
    by: tuple[str, ...] = ()
    everywhere: tuple[str, ...] = ()
    create_replica: Callable[..., Any] | None = None


def shape_of(program: object) -> GroupShape | None:
    """Return the shape of a class or instance, or None if it runs on a single node."""
    shape = getattr(program, "__group__", None)
    return shape if isinstance(shape, GroupShape) else None


def single_node_class(program: type[Bloom]) -> type[Bloom]:
    """Return the class from which `replicated` or `partitioned` made this class. Any other class is returned unchanged."""
    while "__group__" in vars(program):
        program = program.__bases__[0]
    return program


def shape_to_extend(function: str, program: Any) -> GroupShape:
    """Return the shape of the class that a function such as `partitioned` got. Raise UsageError if it got no class."""
    if not (isinstance(program, type) and issubclass(program, Bloom)):
        hint = f"give the class itself: {function}({type(program).__name__})" if isinstance(program, Bloom) else "give a subclass of Bloom"
        raise UsageError(f"{function} needs a program's class, but got {program!r:.80}", hint=hint)
    return shape_of(program) or GroupShape(program)


def checked_count(name: str, count: Any) -> int:
    """Return a number of partitions or replicas. Raise UsageError unless it is a whole number from 1."""
    if type(count) is not int or count < 1:
        raise UsageError(f"{name}={count!r:.80} is not a number of {name}", hint="give a whole number, at least 1")
    return count


def group_class[P: Bloom](prefix: str, base: type[P], shape: GroupShape, stage: Any, body: Mapping[str, Any]) -> type[P]:
    """Return a subclass with this shape, one more stage, and these attributes. It belongs to the module that called our caller."""
    module = sys._getframe(2).f_globals.get("__name__", "__main__")
    name = f"{prefix}{base.__name__}"
    attributes = {"__module__": module, "__qualname__": name, "__doc__": written_doc(base), "__group__": shape, **body}
    attributes["__kind__"] = getattr(base, "__kind__", shape.program.__name__)
    return cast(type[P], types.new_class(name, (base,), {"stages": [stage]}, lambda namespace: namespace.update(attributes)))

"""Assignments to a simulated node. The node shows the attributes of its program, so an attribute of its own must not hide one of those."""

from __future__ import annotations

from bloompy.language.declarations import Param
from bloompy.language.declarations.python_operations import member_assignment_error
from bloompy.program import Bloom
from bloompy.program.instance_setup import check_assignable, is_member


def assign_to_node(node: object, program: Bloom | None, name: str, value: object) -> None:
    """Carry out `node.name = value`. The node keeps the value, unless that would hide a part of its program.

    Raises:
        UsageError: the program's rules would not see the assignment, as for a collection or a param.
    """
    # A node doesn't show the private names of its program, and its own attributes come first.
    if program is not None and not name.startswith("_") and name not in vars(node):
        cls = type(program)
        if isinstance(cls._declared.get(name), Param) and _is_same(getattr(program, name), value):
            return  # A test may note on a node what it has passed as a param.
        check_assignable(cls, name, Bloom)
    object.__setattr__(node, name, value)


def delete_from_node(node: object, program: Bloom | None, name: str) -> None:
    """Carry out `del node.name`. Raise UsageError for a collection, param or module of the program."""
    if program is not None and name not in vars(node) and is_member(type(program), name):
        raise member_assignment_error(name)
    object.__delattr__(node, name)


def _is_same(left: object, right: object) -> bool:
    return left is right or (type(left) is type(right) and (left == right) is True)

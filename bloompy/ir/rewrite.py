"""Makes changed copies of IR nodes, which are immutable.

`rebuild` traverses a tree bottom-up, and `replaced` traverses it top-down. `prefixed` turns a program into an inner module.
`of_cluster` adapts a collection for invariants over all nodes.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from operator import is_
from typing import Any, TypeVar, cast

import attrs

from bloompy.base.source_span import Span
from bloompy.collections.durability import TableHistory
from bloompy.ir.nodes import Aggregate, Collection, Parameter, Program, Rule
from bloompy.schema import Column, Schema, schema_of

T = TypeVar("T")

_PACKAGE = "bloompy.ir"
_PLAIN_TYPES = frozenset({str, int, bool, type(None)})

STAGE = "@"
"""The prefix of `Method` names of the form "@module:name".

Such a name does not refer to a real method. It refers to a helper function of a compiler stage: the function `name` in the Python module
`module`.

The name means the same function in every inner module, so `prefixed` leaves it unchanged.
"""


def rebuild(node: T, change: Callable[[Any], Any]) -> T:
    """Apply `change` to every IR node of a tree, children first, and return the new tree. Unchanged subtrees are shared, not copied.

    Args:
        node: the root, which is an IR node or a tuple of IR nodes.
        change: gets a node whose children are already rebuilt, and returns that node or its replacement.
    """
    if isinstance(node, tuple):
        items = tuple([rebuild(item, change) for item in node])
        return node if all(map(is_, items, node)) else cast(T, items)
    names = _child_fields(type(node))
    if names is None:
        return node
    changed_fields = {}
    for name in names:
        old = getattr(node, name)
        # Most fields are names and numbers. They have no children, so they need no call.
        if type(old) not in _PLAIN_TYPES and (new := rebuild(old, change)) is not old:
            changed_fields[name] = new
    return cast(T, change(attrs.evolve(cast(Any, node), **changed_fields) if changed_fields else node))


def replaced(node: T, change: Callable[[Any], Any]) -> T:
    """Return a copy of a tree in which `change` has replaced some nodes. Parents are visited first, and a replacement is not visited.

    Args:
        node: the root, which is an IR node or a tuple of IR nodes.
        change: gets a node and returns its replacement. If it returns None, the node stays and its children are visited.
    """
    if isinstance(node, tuple):
        return cast(T, tuple([replaced(item, change) for item in node]))
    names = _child_fields(type(node))
    if names is None:
        return node
    replacement = change(node)
    if replacement is not None:
        return cast(T, replacement)
    return cast(T, attrs.evolve(cast(Any, node), **{name: replaced(getattr(node, name), change) for name in names}))


def _child_fields(cls: type) -> tuple[str, ...] | None:
    """Return the names of the fields that may hold child nodes of this class. Return None if `cls` is not a class of the IR."""
    if cls not in _CHILD_FIELDS:
        if cls.__module__.startswith(_PACKAGE):
            names = (field.name for field in attrs.fields(cls) if field.init)
            # `value` is the user's constant. The other three only record where a node came from.
            _CHILD_FIELDS[cls] = tuple(name for name in names if name not in ("value", "span", "made", "taken"))
        else:
            _CHILD_FIELDS[cls] = None
    return _CHILD_FIELDS[cls]


_CHILD_FIELDS: dict[type, tuple[str, ...] | None] = {}
"""The cache of `_child_fields`."""


AT_NODE = "at_node"
"""The name of the column that holds a node's address. Cluster-wide invariants see this column as the first column of every collection."""


def of_cluster(collection: Collection) -> Collection:
    """Return the declaration of a plain table that holds the rows of `collection` from all nodes.

    Each row begins with the address of its node, which is part of the key.

    Raises:
        SchemaError: the collection already has a column named `at_node`.
    """
    schema = _schema_with_node_column(collection.schema.columns, collection.span)
    plain = attrs.evolve(collection, kind="table", schema=schema, period=None, lattice=False, ttl_s=None, of="")
    return attrs.evolve(plain, durable=False, delayed=False, past=TableHistory())


@lru_cache(maxsize=2_048)
def _schema_with_node_column(columns: tuple[Column, ...], span: Span) -> Schema:
    """Return a schema with `at_node` in front of these columns.

    The result is cached, because every subclass needs the same schemas for its inherited collections.
    """
    return schema_of([Column(AT_NODE, str, "str"), *(attrs.evolve(column, address=False) for column in columns)], span)


def prefixed(program: Program, prefix: str, shared: frozenset[str], was: tuple[str, ...] = ()) -> Program:
    """Return the program as an inner module. Every collection, param and helper method is renamed to `prefix.name`.

    Args:
        program: the inner program.
        prefix: the name of the module in the outer class.
        shared: the collections that the inner and the outer program have in common. They keep their names, and the result omits them.
        was: former names of the module. An older store may have saved the durable tables under those names.
    """

    def name_of(name: str) -> str:
        return name if name in shared else f"{prefix}.{name}"

    def change(node: Any) -> Any:
        """Return the node with prefixed names."""
        match node:
            case Rule():
                module = f"{prefix}.{node.module}" if node.module else prefix
                return attrs.evolve(node, head=node.head and name_of(node.head), module=module, scope=f"{prefix}.{node.scope}")
            case Collection():
                past = node.past.within(node.name, (prefix, *was)) if node.durable else node.past
                return attrs.evolve(node, name=name_of(node.name), past=past, of=node.of and name_of(node.of))
            case Aggregate():
                return node
        if hasattr(node, "collection"):
            return attrs.evolve(node, collection=name_of(node.collection))
        if isinstance(node, Parameter) or type(node).__name__ == "Method" and not node.name.startswith(STAGE):
            return attrs.evolve(node, name=f"{prefix}.{node.name}")
        return node

    return Program(
        program.name,
        tuple(rebuild(collection, change) for collection in program.collections if collection.name not in shared),
        tuple(rebuild(rule, change) for rule in program.rules),
        tuple(f"{prefix}.{name}" for name in program.parameters),
    )

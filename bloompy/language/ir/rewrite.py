"""Makes changed copies of IR nodes, which are immutable.

`rebuild` traverses a tree bottom-up, and `replaced` traverses it top-down. `prefixed` turns a program into an inner module.
`of_cluster` adapts a collection for invariants over all nodes.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from operator import attrgetter, is_
from typing import Any, cast

import attrs

from bloompy.base.memo_dict import Memo
from bloompy.base.source_span import Span
from bloompy.language.collection_options.durability import TableHistory
from bloompy.language.ir.nodes import Collection, Method, Parameter, Program, Rule
from bloompy.schema import Column, Schema, schema_of

_PACKAGE = "bloompy.language.ir"
_PLAIN_ANNOTATIONS = ("str", "int", "bool", "tuple[str, ...]", "Growth | None", "Operator", "Target")
"""A field with one of these annotations holds no nodes."""

STAGE = "@"
"""The prefix of `Method` names of the form "@module:name".

Such a name does not refer to a real method. It refers to a helper function of a compiler stage: the function `name` in the Python module
`module`.

The name means the same function in every inner module, so `prefixed` leaves it unchanged.
"""


def rebuild[T](node: T, change: Callable[[Any], Any]) -> T:
    """Apply `change` to every IR node of a tree, children first, and return the new tree. Unchanged subtrees are shared, not copied.

    Args:
        node: the root, which is an IR node or a tuple of IR nodes.
        change: gets a node whose children are already rebuilt, and returns that node or its replacement.
    """
    rebuilt: T = _rebuilt(node, change)
    return rebuilt


def _rebuilt(node: Any, change: Callable[[Any], Any]) -> Any:
    names = _CHILD_FIELDS[type(node)]
    if names is None:
        if not isinstance(node, tuple):
            return node
        items = [_rebuilt(item, change) for item in node]
        return node if all(map(is_, items, node, strict=True)) else tuple(items)
    for name in names:
        old = getattr(node, name)
        if (new := _rebuilt(old, change)) is not old:
            node = _with_field(node, name, new)
    return change(node)


def _with_field(node: Any, name: str, value: Any) -> Any:
    """Return a copy of an IR node with another value in one field. `attrs.evolve` takes twice as long."""
    names, values_of = _CONSTRUCTOR_FIELDS[type(node)]
    values = [*values_of(node)]
    values[names.index(name)] = value
    return type(node)(*values)


def replaced[T](node: T, change: Callable[[Any], Any]) -> T:
    """Return a copy of a tree in which `change` has replaced some nodes. Parents are visited first, and a replacement is not visited.

    Args:
        node: the root, which is an IR node or a tuple of IR nodes.
        change: gets a node and returns its replacement. If it returns None, the node stays and its children are visited.
    """
    if isinstance(node, tuple):
        return cast(T, tuple([replaced(item, change) for item in node]))
    names = _CHILD_FIELDS[type(node)]
    if names is None:
        return node
    replacement = change(node)
    if replacement is not None:
        return cast(T, replacement)
    return cast(T, attrs.evolve(cast(Any, node), **{name: replaced(getattr(node, name), change) for name in names}))


def _child_fields(cls: type) -> tuple[str, ...] | None:
    """Return the names of the fields that may hold child nodes of this class. Return None if `cls` is not a class of the IR."""
    if not cls.__module__.startswith(_PACKAGE):
        return None
    names = (field.name for field in attrs.fields(cls) if field.init and field.type not in _PLAIN_ANNOTATIONS)
    # `value` is the user's constant. The other two only record where a node came from.
    return tuple(name for name in names if name not in ("value", "span", "taken"))


def _constructor_fields(cls: type) -> tuple[list[str], Callable[[Any], tuple[Any, ...]]]:
    """Return the names of the arguments of an IR class, and a function that reads their values from a node."""
    names = [field.name for field in attrs.fields(cls) if field.init]
    return names, attrgetter(*names)


_CHILD_FIELDS = Memo(_child_fields)
_CONSTRUCTOR_FIELDS = Memo(_constructor_fields)


AT_NODE = "at_node"
"""The name of the column that holds a node's address. Cluster-wide invariants see this column as the first column of every collection."""


def of_cluster(collection: Collection) -> Collection:
    """Return the declaration of a plain table that holds the rows of `collection` from all nodes.

    Each row begins with the address of its node, which is part of the key.

    Raises:
        SchemaError: the collection already has a column named `at_node`.
    """
    schema = _schema_with_node_column(collection.schema.columns, collection.span)
    unstored: dict[str, Any] = {"durable": False, "delayed": False, "past": TableHistory()}
    return attrs.evolve(collection, kind="table", schema=schema, period=None, lattice=False, ttl_s=None, of="", **unstored)


@lru_cache(maxsize=2_048)
def _schema_with_node_column(columns: tuple[Column, ...], span: Span) -> Schema:
    """Return a schema with `at_node` in front of these columns.

    The result is cached, because every subclass needs the same schemas for its inherited collections.
    """
    return schema_of([Column(AT_NODE, str, "str"), *(attrs.evolve(column, address=False) for column in columns)], span)


def renamed[T](tree: T, of_collection: Callable[[str], str], of_param: Callable[[str], str], of_helper: Callable[[str], str]) -> T:
    """Return a rule or a temporary in which each collection, param and helper method has the name that the function for its kind gives."""
    fields = {
        Rule: ("head", of_collection),
        Collection: ("name", of_collection),
        Parameter: ("name", of_param),
        Method: ("name", of_helper),
    }

    def change(node: Any) -> Any:
        field, new_name = fields.get(type(node), ("collection", of_collection))
        old = getattr(node, field, "")
        return _with_field(node, field, new) if old and (new := new_name(old)) != old else node

    return rebuild(tree, change)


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
        if hasattr(node, "collection"):
            return _with_field(node, "collection", name_of(node.collection))
        if type(node) is Parameter or (type(node) is Method and not node.name.startswith(STAGE)):
            return _with_field(node, "name", f"{prefix}.{node.name}")
        if type(node) is Rule:
            module = f"{prefix}.{node.module}" if node.module else prefix
            taken = rebuild(node.taken, change)
            return attrs.evolve(node, head=node.head and name_of(node.head), module=module, scope=f"{prefix}.{node.scope}", taken=taken)
        if type(node) is Collection:
            past = node.past.within(node.name, (prefix, *was)) if node.durable else node.past
            return attrs.evolve(node, name=name_of(node.name), past=past, of=node.of and name_of(node.of))
        return node

    return Program(
        program.name,
        tuple(rebuild(collection, change) for collection in program.collections if collection.name not in shared),
        tuple(rebuild(rule, change) for rule in program.rules),
        tuple(f"{prefix}.{name}" for name in program.parameters),
    )

"""`module`, which declares that a program contains another program."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from bloompy.base.durability_types import Was
from bloompy.base.source_span import Span
from bloompy.language.collection_options.durability import former_names
from bloompy.language.declarations.collection_classes import Collection
from bloompy.language.declarations.params import Param
from bloompy.schema import Schema


class InnerCollection(NamedTuple):
    """A collection of a module, as the body of the outer class sees it: `table(kvs.put.schema)`."""

    schema: Schema


class ModuleDeclaration:
    """The declaration of an inner program, as `module(…)` returns it.

    Attributes:
        program: the Bloom class of the inner program.
        parameters: the values for its params, by name. A value may be a `Param` of the outer class.
        span: the place of the declaration in the source.
        was: the former names of the module, with the latest first.
        name: the name of the class attribute. It is empty until Python has created the class.
    """

    def __init__(self, program: type[Any], parameters: dict[str, Any], span: Span, was: tuple[str, ...] = ()) -> None:
        self.program = program
        self.parameters = parameters
        self.span = span
        self.was = was
        self.name = ""

    def __set_name__(self, owner: type, name: str) -> None:
        # If a class body assigns the same declaration to a second name, the first name stays.
        self.name = self.name or name

    # Type checkers must not see `__getattr__`, or they would accept every misspelled attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name):
            """Return a collection or a module of the inner program."""
            program = vars(self).get("program")  # `copy` and `pickle` inspect objects that have no attributes yet.
            member = getattr(program, "_declared", {}).get(name)
            if isinstance(member, Collection):
                return InnerCollection(member.schema)
            if isinstance(member, ModuleDeclaration):
                return member
            raise AttributeError(f"module({getattr(program, '__name__', program)}) has no collection {name!r}")


def module[T](program: type[T], *, was: Was = (), **parameters: Any) -> T:
    """Embed another program in this one, so that your rules can write to its inputs and read its outputs.

        from bloompy.std import KeyValueStore

        class Profiles(Bloom):
            kvs = module(KeyValueStore)
            rename = interface.input("request -> user, name")

            @rule
            def save(self):
                self.kvs.put <= ((r.request, r.user, r.name) for r in self.rename)

    A subclass can swap in a different implementation by redeclaring `kvs` with a subclass of the original program. The module keeps its
    stored rows, along with any parameter values that you don't override. If the original program names one of its base classes in
    `__interface__`, as every `Log` implementation does, you can use any subclass of that base class instead.

    Args:
        program: the `Bloom` class to embed. Each module gets its own copy of that program's collections.
        was: the module's previous name, or a tuple of previous names with the most recent first. Durable rows that were stored under one of
            these names are loaded into this module. If the embedded program has its own parameter called `was`, this argument sets that
            parameter instead.
        **parameters: values for the embedded program's parameters. You can also pass a `param` of the enclosing class as a value.
    """
    span = Span.of_caller()
    # `program` may be anything here. Whether it is a Bloom class is checked later, with the rest of the class body.
    if isinstance(getattr(program, "_declared", {}).get("was"), Param):
        if was != ():
            parameters = {**parameters, "was": was}
        was = ()
    # The declared return type is the class of the inner program, so that type checkers understand `self.kvs.put` in rules.
    return ModuleDeclaration(program, parameters, span, former_names(was, span))  # type: ignore[return-value]

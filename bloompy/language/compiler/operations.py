"""`@operation`, which declares a method that clients can call, and the collections through which rules see and answer its calls.

    ```
    book           the calls that arrive in this tick, each exactly once
    book.reply     rules answer a call by sending (call, value) here
    book.waiting   only with `waits=True`: the unanswered calls whose callers still wait
    ```

`operation_bodies.py` turns the body of the method into a loop over `book`. `bloompy/runtime/services` adds everything else.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Container, Coroutine, Iterator
from types import FrameType, FunctionType, NoneType
from typing import TYPE_CHECKING, Any, Concatenate, Protocol, Self, overload

from bloompy.base.signatures import annotations_of, signature_of
from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.ir.nodes import Collection
from bloompy.schema import Column, schema_of
from bloompy.schema.annotations import members
from bloompy.schema.column_parser import Resolve, resolve_type, resolver
from bloompy.schema.row_class_columns import column_of_argument

CALL = Column("call", tuple[float, str, int], "tuple[float, str, int]")
"""The id of a call: when it arrived, its caller, and its number. The oldest call therefore has the smallest id."""

HEADER_PREFIX = "call_"
"""The columns that a request has beside the user's own begin with this prefix."""
CLIENT_COLUMN = f"{HEADER_PREFIX}client"
"""The second column of each request to a service, which has the address for the response."""
_RESERVED_ARGUMENTS = {CALL.name, *(HEADER_PREFIX + name for name in ("to", "client", "caller", "no", "since", "withdraws"))}


class Operation[**P, R](RuleMethod):
    """A method that is decorated with `@operation`.

    For a type checker, this class is also the collection that rules read, and the method of a client.

    Attributes:
        waits: whether a call may stay unanswered in its tick.
        span: where the method is defined.
        arguments: a column for each argument.
        defaults: the defaults of the arguments that have one, by name.
        result: the column for the result.
        schema: the columns of a call, which are its id and its arguments.
        parts: the schemas of `reply` and `waiting`, by name.
    """

    def __init__(self, function: FunctionType, waits: bool, resolve: Resolve) -> None:
        super().__init__(function, "rule")
        self.waits = waits
        self.span = Span.of_code(function.__code__)
        annotations = annotations_of(function)
        self.defaults: dict[str, Any] = {}
        parameters = []
        arguments = []
        for parameter in self._parameters(annotations):
            column, default = column_of_argument(parameter, annotations[parameter.name], resolve, self.span)
            if default is not parameter.empty:
                self.defaults[parameter.name] = default
            arguments.append(column)
            parameters.append(parameter.replace(annotation=column.type, default=default))
        self.arguments = tuple(arguments)
        if "return" not in annotations:
            hint = "add the type after the arguments, as in `-> int`, or `-> None` if it returns nothing"
            raise DeclarationError(f"the operation {self.__name__} needs the type of its result", self.span, hint=hint)
        self.result = Column("value", *resolve_type("value", annotations["return"] or NoneType, resolve, self.span), key=False)
        self.schema = schema_of([CALL, *arguments], self.span, says_key=True)
        self.parts = {"reply": schema_of([CALL, self.result], self.span, says_key=True)} | ({"waiting": self.schema} if waits else {})
        # A private argument has no default, although it may follow arguments that have one.
        self.__signature__ = inspect.Signature(parameters, return_annotation=self.result.type, __validate_parameters__=False)

    def _parameters(self, annotations: Container[str]) -> list[inspect.Parameter]:
        """Return the parameters after `self`. Raise DeclarationError if one of them can't become a column."""
        name = self.__name__
        parameters = list(signature_of(self.function).parameters.values())
        if not parameters or parameters[0].name in annotations and parameters[0].name != "self":
            raise DeclarationError(f"the operation {name} must take `self` first", self.span, hint=f"write `def {name}(self, …)`")
        for parameter in parameters[1:]:
            if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                hint = "name each argument, or take one argument such as `items: tuple[str, ...]`"
                raise DeclarationError(f"the operation {name} cannot take a variable number of arguments", self.span, hint=hint)
            if parameter.name in _RESERVED_ARGUMENTS:
                message = f"the operation {name} cannot have an argument {parameter.name!r}, because each call has such a column"
                raise DeclarationError(message, self.span, hint="choose another name")
            if parameter.name not in annotations:
                message = f"the argument {parameter.name!r} of the operation {name} needs a type"
                raise DeclarationError(message, self.span, hint=f"write it as in `{parameter.name}: str`")
        return parameters[1:]

    @property
    def may_return_none(self) -> bool:
        """Whether the type of the result allows None."""
        return self.result.type is Any or NoneType in members(self.result.type)

    def collections(self, name: str, owner: str) -> Iterator[Collection]:
        """Yield the collections that rules see. No rule has to read or fill them, so they are all optional."""
        yield Collection(name, "input", self.schema, owner=owner, span=self.span, optional=True)
        for part, schema in self.parts.items():
            yield Collection(
                f"{name}.{part}", "loopback" if part == "reply" else "table", schema, owner=owner, span=self.span, optional=True
            )

    def bound(self, arguments: tuple[Any, ...], named: dict[str, Any]) -> tuple[Any, ...]:
        """Return the value of each argument of a call, in order. Raise TypeError, as Python would, if they don't fit."""
        if not named and len(arguments) == len(self.arguments) == self.function.__code__.co_argcount - 1:
            return arguments
        try:
            values = self.defaults | self.__signature__.bind(*arguments, **named).arguments
        except TypeError as error:
            raise TypeError(f"{self.__name__}() {error}") from None
        return tuple([values[column.name] for column in self.arguments])

    def __repr__(self) -> str:
        return f"<operation {self.function.__qualname__}{self.__signature__}>"

    if TYPE_CHECKING:
        reply: Any
        waiting: Any

        def __iter__(self) -> Iterator[Any]: ...
        def __len__(self) -> int: ...
        def __call__(self, *arguments: P.args, **named: P.kwargs) -> R: ...  # type: ignore[override]  # Only other rule methods refuse.
        def aio(self, *arguments: P.args, **named: P.kwargs) -> Coroutine[Any, Any, R]: ...
        def within(self, timeout_s: float) -> Self: ...
        def on_insert(self, callback: Callable[[Any], object]) -> None: ...


class _Decorator(Protocol):
    def __call__[**P, R](self, function: Callable[Concatenate[Any, P], R], /) -> Operation[P, R]: ...


@overload
def operation[**P, R](function: Callable[Concatenate[Any, P], R], /) -> Operation[P, R]: ...
@overload
def operation(*, waits: bool = False, override: bool = False) -> _Decorator: ...
def operation(function: Any = None, /, *, waits: bool = False, override: bool = False) -> Any:
    """Mark a method that clients can call with `connect`, and whose calls each take effect at most once.

        from bloompy import Bloom, operation, table

        class Office(Bloom):
            sold = table("seat: int -> owner: str", durable=True)

            @operation
            def book(self, seat: int, buyer: str) -> str:
                if seat in self.sold:
                    return self.sold[seat].owner
                self.sold <+ (seat, buyer)
                return buyer

        office = Office()
        assert office.book(7, "ann") == office.book(7, "bob") == "ann"

    The body is compiled like a rule that loops over the calls of this tick, which any other rule can read as `self.book`. `return` answers
    the call, and `raise` refuses it, so that it changes nothing and the caller gets the exception.

    Each argument and the result need a type that a column can have. To keep an argument out of recordings and logs, write
    `password: str = private()`.

    Args:
        waits: whether a call may stay unanswered in its tick. It then appears in `self.NAME.waiting`, until a rule answers it with
            `self.NAME.reply <~ (w.call, value)` or its caller gives up.
        override: set this to True to confirm that you mean to override an inherited method, as with `@rule`.

    Raises:
        DeclarationError: the decorated object is not a plain method, or lacks a type.
    """
    if function is None:
        return lambda method: _decorated(method, waits, override, sys._getframe(1))
    return _decorated(function, waits, override, sys._getframe(1))


def _decorated(function: Any, waits: bool, overrides: bool, class_body: FrameType) -> Operation[..., Any]:
    if not isinstance(function, FunctionType) or function.__name__ == "<lambda>":
        hint = "write @operation alone above a `def` of the class"
        raise DeclarationError(f"@operation decorates a plain method, not {function!r:.80}", Span.of_frame(class_body), hint=hint)
    method: Operation[..., Any] = Operation(function, waits, resolver(class_body))
    method.overrides = overrides
    return method

"""`param`, which declares a constant that each instance of a program can set."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from bloompy.base.source_span import Span


class Param:
    """The declaration of a param. In an instance, the attribute of the same name holds the param's value instead.

    Attributes:
        default: the value for instances that do not set the param.
        span: the place of the declaration in the source.
        name: the name of the class attribute. It is empty until Python has created the class.
        private: whether to hide the value when a node records its ticks for replay. The recording then has only a hash.
        draw: for a `start_param`, the function that returns its value in a real node.
        overrides: whether the author has said that this is the param of the same name in another class.
    """

    overrides = False

    def __init__(self, default: Any, span: Span, private: bool = False, draw: Callable[[NodeStart], Any] | None = None) -> None:
        self.default = default
        self.span = span
        self.name = ""
        self.private = private
        self.draw = draw

    def __set_name__(self, owner: type, name: str) -> None:
        # If a class body assigns the same declaration to a second name, the first name stays.
        self.name = self.name or name

    def __repr__(self) -> str:
        return f"<param {self.name} = {self.default!r}>"


def param[T](default: T, *, private: bool = False, override: bool = False) -> T:
    """Declare a parameter, which is a constant that you can set separately for each instance of a program.

        class Election(Bloom):
            quorum = param(2)
            vote = table("voter")
            won = scratch("node")

            @rule
            def count_votes(self):
                if len(self.vote) >= self.quorum:
                    self.won <= [(self.me,)]

        election = Election(quorum=3)

    Args:
        default: the value to use if none is passed to the constructor.
        private: whether to keep the value out of the recordings that a node makes for replay. They then contain only a keyed hash of it, as
            they do for `private` columns.
        override: set this to True to confirm that you mean to redeclare a parameter from one of bloompy's own classes. Otherwise, you get
            an error if your class both redeclares and reads such a parameter.
    """
    declaration = Param(default, Span.of_caller(), private)
    declaration.overrides = override
    # The declared return type is the type of the value, so that type checkers understand `self.name` in rules.
    return declaration  # type: ignore[return-value]


class NodeStart(NamedTuple):
    """Describes the start of a real node.

    Attributes:
        program: the instance, or its inner module that declares the param. Read other params from it.
        has_store: whether the node has a store.
        is_first: whether nothing suggests an earlier start: the store is new, and the node neither joins a group nor adopts a place in one.
        now: the time on the node's clock.
    """

    program: Any
    has_store: bool
    is_first: bool
    now: float


def start_param[T](default: T, draw: Callable[[NodeStart], T]) -> T:
    """Declare a param that is only safe with a new value at each start. This is for bloompy's own programs.

    Args:
        default: the value in simulations, and for `tick()`.
        draw: returns the value for a `Node`. It is not called if the user gives a value, or declares the param again in a subclass.
    """
    return Param(default, Span.of_caller(), draw=draw)  # type: ignore[return-value]

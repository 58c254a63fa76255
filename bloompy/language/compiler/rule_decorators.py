"""The decorators `@rule`, `@bootstrap`, `@migration` and `@invariant`.

Each wraps a method in a `RuleMethod`. When the class is created, bloompy compiles the source of these methods. It never calls them.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from types import FunctionType
from typing import Any, Literal, NoReturn, overload

from bloompy.base.source_span import Span
from bloompy.errors import DeclarationError, UsageError

type MethodKind = Literal["rule", "bootstrap", "migration", "invariant"]
type InvariantScope = Literal["node", "cluster"]


class RuleMethod:
    """A method whose statements are rules. Calling it is an error.

    Attributes:
        function: the undecorated function.
        kind: the kind of its statements: "rule", "bootstrap", "migration" or "invariant".
        scope: "node" if the statements see the rows of their own node. "cluster" for an invariant over all nodes of a simulation.
        sees_subclasses: whether a cluster invariant sees the nodes of all subclasses of the class that declares it.
        overrides: whether the author has said that the method replaces an inherited one.
        calls_super: whether the method keeps the rules of the method that it overrides, by `super().name()`.
        depth: tells apart the methods of one name in one program. It counts the methods that this one reaches by `super()`.
    """

    sees_subclasses = False
    overrides = False
    calls_super = False
    depth = 0

    def __init__(self, function: FunctionType, kind: MethodKind, scope: InvariantScope = "node") -> None:
        self.function = function
        self.kind = kind
        self.scope = scope
        self.__doc__ = function.__doc__
        self.__name__ = function.__name__
        if {"super", function.__name__} <= {*function.__code__.co_names}:
            # Few methods get here. The others may come from the disk cache, and then nobody must read their source.
            from bloompy.language.compiler.super_calls import calls_super

            self.calls_super = calls_super(function)

    def at_depth(self, depth: int) -> RuleMethod:
        """Return this method with the given `depth`."""
        if depth == self.depth:
            return self
        method = copy(self)
        method.depth = depth
        return method

    def numbered(self, name: str) -> str:
        """Return a name with the method's depth, so that its temporaries and its scope differ from those of the inherited method."""
        return f"{name}+{self.depth}" if self.depth else name

    def __set_name__(self, owner: type, name: str) -> None:
        # Only Bloom classes have `_declared`.
        # IPython's %autoreload tries a changed method in a class of its own, before it reloads the module.
        if not hasattr(owner, "_declared") and owner.__name__ != "__autoreload_class__":
            message = f"{owner.__qualname__} has rules, but is not a Bloom class, so they never run"
            raise DeclarationError(message, Span.of_code(self.function.__code__), hint=f"write `class {owner.__name__}(Bloom):`")

    def __call__(self, *arguments: Any, **named: Any) -> NoReturn:
        raise UsageError(
            f"{self.__name__}() is a rule method, and cannot be called", hint="call .tick() on the program, which applies all its rules"
        )

    def __repr__(self) -> str:
        return f"<{self.kind} {self.function.__qualname__}>"


@overload
def rule(function: Any) -> RuleMethod: ...


@overload
def rule(*, override: bool) -> Callable[[Any], RuleMethod]: ...


def rule(function: Any = None, *, override: bool = False) -> RuleMethod | Callable[[Any], RuleMethod]:
    """Mark a method as containing rules, which are evaluated in every tick.

        class Inbox(Bloom):
            mail = channel("@to, sender, text")
            received = table("sender, text")

            @rule
            def keep_mail(self):
                self.received <= ((m.sender, m.text) for m in self.mail)

    bloompy compiles the method from its source code, so you never call it yourself. If a subclass defines a method with the same name, its
    rules replace the inherited ones. To keep those as well, call the inherited method through `super()`, as in `super().keep_mail()`.

    Args:
        override: set this to True to confirm that you mean to override an inherited method. Otherwise, you get an error if you replace the
            rules of a method from one of bloompy's own classes.

    Raises:
        DeclarationError: the decorated object is not a plain method, or `override` is True but there is no inherited method to override.
    """
    if function is None:
        return lambda method: _decorated(method, "rule", overrides=override)
    return _decorated(function, "rule", overrides=override)


@overload
def bootstrap(function: Any) -> RuleMethod: ...


@overload
def bootstrap(*, once: bool = False, override: bool = False) -> Callable[[Any], RuleMethod]: ...


def bootstrap(function: Any = None, *, once: bool = False, override: bool = False) -> RuleMethod | Callable[[Any], RuleMethod]:
    """Mark a method whose rules run only in the first tick after the program starts or restarts.

        @bootstrap(once=True)
        def first_user(self):
            self.user <= ("admin", "all")

    These rules can insert rows with `<=` and `<+`.

    Args:
        once: whether to run the rules only once in the lifetime of the node's store, instead of after every restart. Use this for the
            initial rows of durable tables, so that a restart doesn't bring back rows that you have since deleted. In all other respects,
            `@bootstrap(once=True)` behaves like `@migration`.
        override: set this to True to confirm that you mean to override an inherited method, as with `@rule`.
    """
    kind: MethodKind = "migration" if once else "bootstrap"
    if function is None:
        return lambda method: _decorated(method, kind, overrides=override)
    return _decorated(function, kind, overrides=override)


def migration(function: Any) -> RuleMethod:
    """Mark a method whose rules run only once per store.

        @migration
        def prices_in_cents(self):
            self.price <= ((o.item, round(o.euros * 100)) for o in self.old_price)

    The rules run in the first tick after the method was added to the program. The node saves the method's name in the durable table
    `migrated`, together with the changes. So a new name is a new migration. Without a store, migrations run at every start.
    They can use `<=`, `<+`, `<+-` and `<-`, but cannot send messages.
    """
    return _decorated(function, "migration")


@overload
def invariant(function: Any, /) -> RuleMethod: ...


@overload
def invariant(*, scope: InvariantScope = "node", subclasses: bool = False, override: bool = False) -> Callable[[Any], RuleMethod]: ...


def invariant(
    function: Any = None, /, *, scope: InvariantScope = "node", subclasses: bool = False, override: bool = False
) -> RuleMethod | Callable[[Any], RuleMethod]:
    """Mark a method whose queries describe bad states, and so must never return a row.

        class Bank(Bloom):
            account = table("owner -> balance: int")

            @invariant
            def no_overdrafts(self):
                (a for a in self.account if a.balance < 0)

    If one of the queries returns a row, the tick fails with an `InvariantViolation`.

    Args:
        scope: with "node", each node checks its own rows in every tick. With "cluster", the rows of all nodes are checked together whenever
            any node completes a tick, but only in simulations. Each row then starts with an extra key column, `at_node`, which holds the
            address of its node.
        subclasses: whether a cluster invariant also covers the nodes that run a subclass of the declaring class, or that embed one of these
            classes as a module. By default, the nodes of each class are checked separately.
        override: set this to True to confirm that you mean to override an inherited method, as with `@rule`.

    Raises:
        DeclarationError: `scope` is invalid, or you passed `subclasses=True` without `scope="cluster"`.
    """
    if scope not in ("node", "cluster"):
        raise DeclarationError(f"@invariant has no scope {scope!r}", Span.of_caller(1), hint='write "node" or "cluster"')
    if not isinstance(subclasses, bool):
        hint = "write subclasses=True; to cover only some classes, declare the invariant in a base class of just these"
        raise DeclarationError(f"subclasses= of @invariant must be True or False, not {subclasses!r:.80}", Span.of_caller(1), hint=hint)
    if subclasses and scope != "cluster":
        hint = 'add scope="cluster", or leave subclasses= out: subclasses inherit the invariant of a single node anyway'
        raise DeclarationError("subclasses=True is only for a cluster invariant", Span.of_caller(1), hint=hint)
    if function is None:
        return lambda method: _decorated(method, "invariant", scope, override, subclasses)
    return _decorated(function, "invariant", scope, override, subclasses)


def _decorated(
    function: Any, kind: MethodKind, scope: InvariantScope = "node", overrides: bool = False, subclasses: bool = False
) -> RuleMethod:
    """Check that `function` is a plain method that takes only `self`, and wrap it in a RuleMethod."""
    if not isinstance(function, FunctionType) or function.__name__ == "<lambda>":
        description = "a lambda" if isinstance(function, FunctionType) else f"a {type(function).__name__}"
        raise DeclarationError(
            f"@{kind} decorates a plain method, not {description}",
            Span.of_caller(2),
            hint=f"write @{kind} alone above a `def` of the class",
        )
    # The flags 0x0C are CO_VARARGS and CO_VARKEYWORDS: the function takes `*args` or `**kwargs`.
    if function.__code__.co_argcount != 1 or function.__code__.co_kwonlyargcount or function.__code__.co_flags & 0x0C:
        raise DeclarationError(
            f"the rule method {function.__name__} must take `self`, and nothing else",
            Span.of_code(function.__code__),
            hint=f"write `def {function.__name__}(self):`, and declare constants as `param(…)`",
        )
    method = RuleMethod(function, kind, scope)
    method.overrides = overrides
    if subclasses:  # A job pickles the attributes of its methods, and must stay the same without this option.
        method.sees_subclasses = True
    return method

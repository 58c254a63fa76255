"""Defines models: sequential specifications of what a correct system does.

A model has a function that takes a state and an operation. It returns the next state, or `INCONSISTENT` if the operation cannot have this
result. If the result is unknown, `operation.returned(value)` is true for any value. States must be hashable. For example:

    def step(state, operation):
        if operation.function == "write":
            return operation.argument
        return state if operation.returned(state) else INCONSISTENT

    register = Model("register", None, step, observes=lambda operation: operation.function == "read")
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable
from enum import Enum
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from attrs import frozen

from bloompy.errors import UsageError
from bloompy.testing.histories.operation import Operation, literal
from bloompy.testing.histories.shared_sets import toggled

if TYPE_CHECKING:
    from bloompy.program import Bloom
    from bloompy.testing.histories.history import History

__all__ = [
    "DONE",
    "INCONSISTENT",
    "Inconsistent",
    "Model",
    "append_list",
    "cas_register",
    "counter",
    "elements",
    "independent",
    "key_value",
    "lock",
    "performed",
    "queue",
    "register",
    "service",
]


class Inconsistent(Enum):
    """The type of `INCONSISTENT`."""

    INCONSISTENT = "inconsistent"


INCONSISTENT: Final = Inconsistent.INCONSISTENT
"""Return this from the step of a model if the operation cannot have its result in this state."""

DONE: Final = object()
"""A result that matches any recorded result.

Return it from the `perform` function that you pass to `performed`. It suits operations such as a write, whose reply is only an
acknowledgement.
"""


def _never(operation: Operation) -> bool:
    return False


def _no_key(operation: Operation) -> Any:
    return None


class Diagnosis(NamedTuple):
    """What a model can tell about a history that doesn't fit it.

    Attributes:
        cause: a sentence about the likely cause, or "".
        doubt: why the history may be right after all, or "". With a doubt, the verdict is "unknown".
        remedy: what the test can do about that doubt.
    """

    cause: str = ""
    doubt: str = ""
    remedy: str = ""


def _no_diagnosis(history: History) -> Diagnosis:
    return Diagnosis()


@frozen
class Model:
    """What a correct system does, operation by operation.

    Attributes:
        name: a name for reports, such as "register".
        initial: the first state.
        step: takes a state and an operation, and returns the next state, or `INCONSISTENT`. It may only read the function, argument, result
            and status of the operation, and its process (see `process_matters`).
        key: returns the key that an operation touches, or None if it touches all keys. Different keys can be checked separately.
        observes: returns whether an operation is read-only. Marking such operations makes the check faster.
        overwrites: returns whether an operation is a blind write. A blind write is possible in every state, and its new state does not
            depend on the old one. Marking such operations makes the check faster if outcomes are unknown.
        show: returns a state as text.
        single: a simpler model for the operations of one key. If it is None, this model is used for single keys too.
        process_matters: whether `step` reads `operation.process`.
        step_cost: if `step` is slow, as how many configurations each of its calls counts against the limit of `linearizable`.
        diagnose: explains a history that doesn't fit, given its part up to the first wrong answer. Only `service` needs this.
    """

    name: str
    initial: Hashable
    step: Callable[[Any, Operation], Any]
    key: Callable[[Operation], Any] = _no_key
    observes: Callable[[Operation], bool] = _never
    overwrites: Callable[[Operation], bool] = _never
    show: Callable[[Any], str] = literal
    single: Model | None = None
    process_matters: bool = True
    step_cost: int = 0
    diagnose: Callable[[History], Diagnosis] = _no_diagnosis


def performed(
    name: str,
    initial: Hashable,
    perform: Callable[[Any, Operation], tuple[Any, Any]],
    *,
    observers: Collection[str] = (),
    overwriters: Collection[str] = (),
    key: Callable[[Operation], Any] = _no_key,
    show: Callable[[Any], str] = literal,
) -> Model:
    """Make a model from a function that performs operations.

    Args:
        name: a name for reports, such as "register".
        initial: the first state.
        perform: takes a state and an operation, and returns the next state and the correct result. The result is `DONE` if any result is
            correct. `perform` must not read the operation's process.
        observers: the names of the functions that never change the state.
        overwriters: the names of the functions that replace the whole state, whatever it was before.
        key: returns the key that an operation touches, or None if it touches all keys.
        show: returns a state as text.
    """

    def step(state: Any, operation: Operation) -> Any:
        after, result = perform(state, operation)
        return after if result is DONE or operation.returned(result) else INCONSISTENT

    def observes(operation: Operation) -> bool:
        return operation.function in observers

    def overwrites(operation: Operation) -> bool:
        return operation.function in overwriters

    return Model(name, initial, step, key, observes, overwrites, show, process_matters=False)


def _unknown_operation(name: str, operation: Operation, functions: str) -> UsageError:
    """Build the error for an operation that the model `name` does not have. `functions` lists the operations that it has."""
    return UsageError(f"a {name} has no operation {operation.function!r}", hint=f"it has {functions}; rename yours with history.map(…)")


def register(initial: Hashable = None) -> Model:
    """Return the specification of a read/write register, for use with checkers such as `linearizable`.

    The register starts with the value `initial` and supports two operations: `write` stores its argument, and `read` returns the current
    value.
    """

    def perform(state: Any, operation: Operation) -> tuple[Any, Any]:
        match operation.function:
            case "read":
                return state, state
            case "write":
                return operation.argument, DONE
        raise _unknown_operation("register", operation, "read, write")

    return performed("register", initial, perform, observers={"read"}, overwriters={"write"})


def _compare_and_set(state: Any, operation: Operation, old: Any, new: Any) -> tuple[Any, Any]:
    """Apply a compare-and-set to `state`. Return `(next_state, DONE)`, or `(state, INCONSISTENT)` if the recorded result is wrong.

    The operation must return False if and only if `state` differs from `old`. If its outcome is unknown, the state alone decides what it
    does.
    """
    if operation.ok and (operation.result is False) == bool(state == old):
        return state, INCONSISTENT
    return (new if state == old else state), DONE


def cas_register(initial: Hashable = None) -> Model:
    """Return the model of a register with compare-and-set. Operations: `read`, `write value`, `cas (old, new)`.

    `cas` returns False if the value was not `old`.
    """

    def step(state: Any, operation: Operation) -> Any:
        match operation.function:
            case "read":
                return state if operation.returned(state) else INCONSISTENT
            case "write":
                return operation.argument
            case "cas":
                after, result = _compare_and_set(state, operation, *operation.argument)
                return after if result is DONE else INCONSISTENT
        raise _unknown_operation("cas-register", operation, "read, write, cas")

    def observes(operation: Operation) -> bool:
        return operation.function == "read" or (operation.function == "cas" and operation.ok and operation.result is False)

    return Model("cas-register", initial, step, observes=observes, overwrites=_is_write, process_matters=False)


def _is_write(operation: Operation) -> bool:
    return operation.function == "write"


def key_value() -> Model:
    """Return the specification of a key-value store, for use with checkers such as `linearizable`.

    The store starts out empty and supports four operations:

    - `get` takes a key and returns its value, or None if the key is missing.
    - `put` takes a `(key, value)` pair and stores the value.
    - `delete` takes a key and removes it.
    - `cas` takes `(key, old, new)` and performs a compare-and-set, returning False if the current value is not `old`.
    """

    def step(state: Any, operation: Operation) -> Any:
        """Apply an operation to the whole map, whose state is a frozenset of (key, value) pairs."""
        items = dict(state)
        key = _key_of_map(operation)
        after = _step_of_value(items.get(key), operation)
        if after is INCONSISTENT:
            return INCONSISTENT
        items[key] = after
        return frozenset((key, value) for key, value in items.items() if value is not None)

    def observes(operation: Operation) -> bool:
        return operation.function == "get" or (operation.function == "cas" and operation.ok and operation.result is False)

    def overwrites(operation: Operation) -> bool:
        return operation.function in ("put", "delete")

    single = Model("key-value map", None, _step_of_value, _key_of_map, observes, overwrites, process_matters=False)
    return Model("key-value map", frozenset(), step, _key_of_map, observes, show=_show_map, single=single, process_matters=False)


def _step_of_value(value: Any, operation: Operation) -> Any:
    """Apply an operation of `key_value` to the value of its key. None stands for no value."""
    match operation.function:
        case "get":
            return value if operation.returned(value) else INCONSISTENT
        case "put":
            return operation.argument[1]
        case "delete":
            return None
        case "cas":
            after, result = _compare_and_set(value, operation, *operation.argument[1:])
            return after if result is DONE else INCONSISTENT
    raise _unknown_operation("key-value map", operation, "get, put, delete, cas")


def _key_of_map(operation: Operation) -> Any:
    return operation.argument[0] if operation.function in ("put", "cas") else operation.argument


def _show_map(state: Any) -> str:
    return ", ".join(sorted(f"{literal(key)} is {literal(value)}" for key, value in state)) or "nothing there"


def independent(model: Model) -> Model:
    """Return a model with a separate object of `model` for each key.

    Every argument and result is a pair `(key, …)`, as in Jepsen's `independent` histories.
    """

    def inner(operation: Operation) -> Operation:
        """Return the operation as `model` expects it, without the key in its argument and result."""
        result = operation.result
        has_key = type(result) is tuple and len(result) == 2 and bool(result[0] == operation.argument[0])
        return _with_argument_and_result(operation, operation.argument[1], result[1] if has_key else result)

    def step(state: Any, operation: Operation) -> Any:
        """Apply an operation to all objects.

        Their combined state is a frozenset of (key, state) pairs. It omits the objects that are in their initial state.
        """
        objects = dict(state)
        key = operation.argument[0]
        after = model.step(objects.get(key, model.initial), inner(operation))
        if after is INCONSISTENT:
            return INCONSISTENT
        objects[key] = after
        return frozenset((key, object_state) for key, object_state in objects.items() if object_state != model.initial)

    def step_of_one(state: Any, operation: Operation) -> Any:
        return model.step(state, inner(operation))

    def show(state: Any) -> str:
        return ", ".join(sorted(f"{literal(key)}: {model.show(object_state)}" for key, object_state in state)) or "as at the beginning"

    def observes(operation: Operation) -> bool:
        return model.observes(inner(operation))

    def overwrites(operation: Operation) -> bool:
        return model.overwrites(inner(operation))

    name = f"{model.name} for each key"
    matters = model.process_matters
    single = Model(name, model.initial, step_of_one, _first_argument, observes, overwrites, model.show, process_matters=matters)

    return Model(name, frozenset(), step, _first_argument, observes, show=show, single=single, process_matters=matters)


def _first_argument(operation: Operation) -> Any:
    return operation.argument[0]


def _with_argument_and_result(operation: Operation, argument: Any, result: Any) -> Operation:
    """Return the operation with another argument and result. Its times and positions are dropped, because a model must not read them."""
    # `attrs.evolve` takes ten times as long, and this runs in every step of the model.
    return Operation(operation.process, operation.function, argument, result, operation.status)


def counter(initial: int = 0) -> Model:
    """Return the model of a counter. Operations: `read`, `add n`, `add_and_get n`."""

    def perform(state: Any, operation: Operation) -> tuple[Any, Any]:
        match operation.function:
            case "read":
                return state, state
            case "add":
                return state + operation.argument, DONE
            case "add_and_get":
                return state + operation.argument, state + operation.argument
        raise _unknown_operation("counter", operation, "read, add, add_and_get")

    return performed("counter", initial, perform, observers={"read"})


def queue() -> Model:
    """Return the model of a first-in-first-out queue. Operations: `enqueue value`, and `dequeue`, which gets None from an empty queue."""

    def perform(state: Any, operation: Operation) -> tuple[Any, Any]:
        match operation.function:
            case "enqueue":
                return (*state, operation.argument), DONE
            case "dequeue":
                return state[1:], state[0] if state else None
        raise _unknown_operation("queue", operation, "enqueue, dequeue")

    return performed("queue", (), perform)


def elements() -> Model:
    """Return the model of a set. Operations: `add x`, `remove x`, `contains x`, and `read`, which returns all elements in any container."""

    def step(state: Any, operation: Operation) -> Any:
        match operation.function:
            case "add":
                return state if operation.argument in state else toggled(state, operation.argument)
            case "remove":
                return toggled(state, operation.argument) if operation.argument in state else state
            case "contains":
                return state if operation.returned(operation.argument in state) else INCONSISTENT
            case "read":
                is_right = operation.unknown or (len(operation.result) == len(state) and set(operation.result) == set(state))
                return state if is_right else INCONSISTENT
        raise _unknown_operation("set", operation, "add, remove, contains, read")

    def key(operation: Operation) -> Any:
        return None if operation.function == "read" else operation.argument

    def observes(operation: Operation) -> bool:
        return operation.function in ("contains", "read")

    return Model("set", frozenset(), step, key, observes, show=lambda state: literal(frozenset(state)), process_matters=False)


def lock() -> Model:
    """Return the model of a mutex. Operations: `acquire`, which returns False if the mutex is held, and `release`."""

    def step(state: Any, operation: Operation) -> Any:
        """Apply an operation to the mutex. Its state is `()` if it is free, and `(process,)` if that process holds it."""
        match operation.function:
            case "acquire" if operation.result is False and operation.ok:
                return state if state else INCONSISTENT
            case "acquire":
                return INCONSISTENT if state else (operation.process,)
            case "release":
                return () if state == (operation.process,) else INCONSISTENT
        raise _unknown_operation("lock", operation, "acquire, release")

    def observes(operation: Operation) -> bool:
        return operation.function == "acquire" and operation.ok and operation.result is False

    return Model("lock", (), step, observes=observes, show=lambda state: f"held by {literal(state[0])}" if state else "free")


def append_list() -> Model:
    """Return the model of a list. Operations: `append value`, `read`."""

    def perform(state: Any, operation: Operation) -> tuple[Any, Any]:
        match operation.function:
            case "append":
                return (*state, operation.argument), DONE
            case "read":
                return state, state
        raise _unknown_operation("list", operation, "append, read")

    return performed("list", (), perform, observers={"read"})


def service(program: type[Bloom], /, **params: Any) -> Model:
    """Return the specification of a service, which is its own class when it runs alone, with one call at a time and no faults.

        model.add(Office, "office")
        model.add_client("ann", "office", ("book", {"seat": 7, "buyer": "ann"}), ("sold", {"seat": 7}))
        model.every_history("atomic", lambda history: linearizable(history, models.service(Office)))

    The history must have the form that `Model.add_client` describes. Each call runs until all its consequences have ended, including
    messages that the class sends to itself. A call that waits takes effect at a moment when the class would answer it at once.

    The class alone has no peers, and its clock stands still, so no timer fires and no row expires. If a history doesn't fit, and one of
    its answers may depend on such a thing, on `self.rand` or on a call that was still waiting, the verdict is "unknown" and says why.

    Args:
        program: a class with operations or public collections. A replicated or partitioned class stands for its single node.
        **params: values for the params of the class. If its answers depend on its address, also pass `me`.

    Raises:
        UsageError: the class offers nothing to clients.
    """
    # These modules need the whole language and runtime, which the other models don't.
    from bloompy.program import Bloom
    from bloompy.runtime.groups.shape import single_node_class
    from bloompy.testing.histories.service_model import service_model

    if not (isinstance(program, type) and issubclass(program, Bloom)):
        raise UsageError(f"models.service needs the class of a service, but got {program!r:.80}", hint="write models.service(Office)")
    return service_model(single_node_class(program)(**params), knows_address="me" in params)

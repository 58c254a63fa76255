"""Finds out whether a model could have rejected a history at all.

A model is a function, so we cannot inspect it to learn which operations are reads. Instead, we probe the model with the operations that got
an answer. We apply them in a few different orders, and we replace their results. If the model accepts all these variants, passing the check
means nothing. An example is a history that has only writes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from attrs import evolve

from bloompy.testing.histories.models import INCONSISTENT, Model
from bloompy.testing.histories.operation import Operation
from bloompy.testing.histories.weak_history_detection import NO_READS, CoverageGap, no_effects

_OTHER_RESULTS = (object(), None, True, False)
"""The results to try in place of the real one.

`object()` differs from every real result. None, True and False are included because many models interpret them as success or refusal.
"""


def gap_of(parts: Collection[Sequence[Operation]], model: Model) -> CoverageGap | None:
    """Return the reason why `model` could not have rejected this history, or None if it could have.

    This is cheap for a useful history, because one of its first reads already shows that the order matters.

    Args:
        parts: the operations of each key, in the order in which they began.
        model: the model for the operations of one key.
    """
    answered = [[operation for operation in operations if operation.ok] for operations in parts]
    if any(_order_matters(operations, model) for operations in answered):
        return None
    # The model does check the results, but they fit in every order that was tried. So no read has seen a write.
    if any(_results_matter(operations, model) for operations in answered):
        return no_effects()
    return CoverageGap(
        NO_READS,
        f"the model {model.name!r} accepts the answered operations in any order, and with any result",
        "let the clients read, too, and see that a model of your own returns INCONSISTENT for a wrong result",
        is_guess=True,  # Probing a model proves nothing, and a test may check a single write on purpose.
    )


def _order_matters(operations: Sequence[Operation], model: Model) -> bool:
    """Return whether the model rejects an operation in some state. If it does, the operation's answer depends on the operations before it.

    We try each operation alone, and then all operations in their order. Finally, for each function, we try only the calls of that function.
    """
    if any(_rejects([operation], model) for operation in operations) or _rejects(operations, model):
        return True
    # A semaphore rejects an `acquire` only after several others without a `release`.
    functions = dict.fromkeys(operation.function for operation in operations)
    return any(_rejects((operation for operation in operations if operation.function == function), model) for function in functions)


def _results_matter(operations: Sequence[Operation], model: Model) -> bool:
    """Return whether the model would reject some operation if its result were different.

    Call this only if the model accepts the operations with their real results.
    """
    state = model.initial
    for operation in operations:
        if any(_step(state, evolve(operation, result=other), model) is INCONSISTENT for other in _OTHER_RESULTS):
            return True
        state = _step(state, operation, model)
    return False


def _rejects(operations: Iterable[Operation], model: Model) -> bool:
    """Return whether the model rejects these operations, when they are applied in order to its initial state."""
    state = model.initial
    for operation in operations:
        state = _step(state, operation, model)
        if state is INCONSISTENT:
            return True
    return False


def _step(state: Any, operation: Operation, model: Model) -> Any:
    """Apply an operation to a state. An error of the model counts as a rejection."""
    try:
        return model.step(state, operation)
    # We made up this order or result, so the error is not the user's fault. The error shows that the model does check the operation.
    except Exception:
        return INCONSISTENT

"""`replay` repeats one run of a test, whether the test drives a simulation or describes a model."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, overload

from bloompy.search import running
from bloompy.search.running import DECORATED, Outcome, Test

if TYPE_CHECKING:
    from bloompy.checker import Model, ModelReplay

MODEL_OPTIONS = "bloompy_model_options"
"""The name of the attribute in which a test of `@exhaustive` stores its arguments for `Model`."""


@overload
def replay(test: Test, word: str, **settings: Any) -> Outcome: ...
@overload
def replay(test: Callable[[Model], object], word: str, **settings: Any) -> ModelReplay: ...
def replay(test: Any, word: str, **settings: Any) -> Outcome | ModelReplay:
    """Repeat the run of a replay token, which begins with `bloompy1:`.

    Args:
        test: a function of a simulation, or a test with a decorator such as `random_faults` or `exhaustive`.
        word: the replay token.
        **settings: for a simulation, more attributes of its `Plan`. For a test of `@exhaustive`, its other arguments, such as fixtures.

    Returns:
        the result, even if the run fails. Print it, or look at its attribute `failed`.

    Raises:
        UsageError: the token is damaged, or belongs to another kind of test.
    """
    options = getattr(test, MODEL_OPTIONS, None)
    if options is None:
        return running.replay(test, word, **settings)
    from bloompy.checker import Model  # Imported here, because most tests have no model.

    model = Model(**options)
    describe = getattr(test, DECORATED)
    # The test may be a bound method, whose undecorated function still needs its `self`.
    describe(*([test.__self__] if inspect.ismethod(test) else []), model=model, **settings)
    return model.replay(word)

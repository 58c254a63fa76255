"""Pickles calls and their outcomes. Unpickling runs code, so load only data that an `ExecutorConnection` has authenticated.

Workers cannot import the user's own modules, so functions and classes from these modules are pickled by value.
A call carries a list of the classes that were pickled by value. Its outcome (the result or exception) does not contain these classes again,
but only their indexes in that list. So the caller gets instances of its original classes, and unpickling does not modify those classes.
The list also has the sentinels of the call, because a copy of a sentinel would not be equal to it.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import cache, partial
from io import BytesIO
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any, NamedTuple

import msgspec

from bloompy.base.user_code.objects import SENTINEL
from bloompy.base.user_code.ownership import Owner, owner_of
from bloompy_mr.data.earlier_pickles import JobUnpickler
from bloompy_mr.errors import CallFailed
from bloompy_mr.executor.working_directory import run_in
from bloompy_mr.jobs.caller_state import CallerState, current_directory
from bloompy_mr.jobs.failure_messages import reason, with_source
from bloompy_mr.jobs.jobfile import JobPickler, ModuleChoosingPickler, is_users
from bloompy_mr.jobs.machine_needs import MachineNeeds
from bloompy_mr.jobs.random_streams import is_generator_class, may_hold_generators
from bloompy_mr.jobs.state_watch import StateWatch
from bloompy_mr.jobs.task_state import ClassAttributes, refuse_draws

_NO_RESOURCES = "must not refer to open files, sockets, locks or generators"
_NO_SEARCH_PATH = (
    "workers do not have your sys.path: install packages on all machines, and import your own modules at the top of the file, "
    "so that they travel with the call"
)


class RemoteTraceback(Exception):
    """The `__cause__` of each exception that a call has raised. Its message is the traceback from the worker."""


class PickledCall(NamedTuple):
    """A pickled call, and the classes that were pickled by value in it."""

    data: bytes
    classes: Sequence[type]


# -- in the caller's process


def packed(call: Callable[[], Any], needs: MachineNeeds | None = None) -> PickledCall:
    """Pickle the current working directory, followed by a call that runs with the current `CallerState`.

    The `needs` follow as JSON.

    Raises:
        CallFailed: its function or an argument cannot be pickled.
    """
    try:
        with ExitStack() as stack:
            file = BytesIO()
            # The directory is a pickle of its own, because the worker must enter it before it unpickles the arguments.
            pickle.dump(current_directory(), file)
            # It searches the arguments too, because libraries wrap the user's functions and pass them as arguments.
            pickler = _CallPickler(file, stack, _is_pickled_by_value)
            # The call must come first, because pickling it fills the list `pickler.classes`.
            pickler.dump((partial(CallerState.current().run, call), pickler.classes))
    except Exception as error:
        raise CallFailed(f"the call cannot be pickled: {error}", hint=f"the function and its arguments {_NO_RESOURCES}") from error
    if needs is not None:
        file.write(msgspec.json.encode(needs))
    return PickledCall(file.getvalue(), pickler.classes)


def unpacked(outcome: bytes, classes: Sequence[type]) -> tuple[Any, BaseException | None]:
    """Unpickle an outcome. Return (result, None) if the call returned, and (None, exception) if the call or the unpickling failed."""
    # The traceback is empty if the call returned normally.
    traceback, data, problem = pickle.loads(outcome)  # A worker that runs our code has sent this, over an authenticated connection.
    try:
        value = _loaded(data, problem, classes, "exception" if traceback else "result")
    except CallFailed as error:
        value = error
    else:
        if not traceback:
            return value, None
    if traceback:
        if not isinstance(value, BaseException):
            value = CallFailed(f"the exception of the call was unpickled as a {type(value).__name__}", hint="check its __reduce__ method")
        # The exception's class may forbid assignments, as a frozen dataclass does.
        object.__setattr__(value, "__cause__", RemoteTraceback(f"\n{with_source(traceback)}"))
    return None, value


def _loaded(data: bytes, problem: str, classes: Sequence[type], kind: str) -> Any:
    """Unpickle a result or an exception. Raise CallFailed if that fails, or if the worker reported a `problem` with pickling it."""
    if problem:
        raise CallFailed(f"the {kind} of the call cannot be pickled: {problem}", hint=f"it {_NO_RESOURCES}")
    try:
        return _OutcomeUnpickler(data, classes).load()
    except BaseException as error:  # This includes SystemExit from a module that unpickling imports.
        hint = "its class must be installed here, and pickle must be able to rebuild it"
        raise CallFailed(f"the {kind} of the call cannot be unpickled: {type(error).__name__}: {error}", hint=hint) from error


@cache
def _is_pickled_by_value(module: ModuleType) -> bool:
    """Return whether a module is pickled by value: it is the user's own, and has Python source."""
    return is_users(module) and str(module.__file__).endswith(".py")


class _CallPickler(ModuleChoosingPickler):
    """Lists the sentinels of a call among its classes."""

    def reducer_override(self, obj: Any) -> Any:
        if type(obj) is SENTINEL:
            self.classes.append(obj)
        return super().reducer_override(obj)


class _OutcomeUnpickler(pickle.Unpickler):
    """Resolves each `_sent_class(n)` in an outcome to the n-th class of the call."""

    def __init__(self, data: bytes, classes: Sequence[type]) -> None:
        super().__init__(BytesIO(data))
        self._classes = classes

    def find_class(self, module: str, name: str) -> Any:
        return self._classes.__getitem__ if (module, name) == (__name__, _sent_class.__name__) else super().find_class(module, name)


def _sent_class(number: int) -> type:
    """Act as a placeholder, in a pickled outcome, for a class that was sent with the call.

    `_OutcomeUnpickler` replaces this function with a lookup.
    """
    raise pickle.UnpicklingError(f"only the caller knows class {number} of its call")


# -- in the worker


def outcome_of(data: bytes, trackers_directory: Path) -> bytes:
    """Run a pickled call in its caller's working directory, and return its outcome as a pickled triple.

    The triple holds the traceback, the pickled result or exception, and the error from pickling that value.
    The traceback is "" if the call returned normally, and the error is "" if pickling succeeded.
    A further pickle follows for each of the caller's settings that this machine lacks.
    """
    classes: Sequence[type] = ()
    pickles = BytesIO(data)

    def load_and_call() -> Any:
        nonlocal classes
        try:
            unpickler = _CallUnpickler(pickles)
            call, classes = unpickler.load()
            if needs := pickles.read():
                msgspec.json.decode(needs, type=MachineNeeds).check()
            with ExitStack() as undo:
                undo.callback(ClassAttributes(classes).remove_added)
                if not may_hold_generators(data):  # Each call is unpickled anew, so nothing else that it changes can matter.
                    return call()
                # A generator among the arguments is the call's own, so only the function and the code in the pickle are watched.
                watch = StateWatch([*_function_of(call), *(("", definition) for definition in (*unpickler.functions, *classes))])
                result = call()
                refuse_draws(watch.changes(), "call")
                return result
        except ModuleNotFoundError as error:
            error.add_note(_NO_SEARCH_PATH)
            raise

    try:
        value = run_in(pickle.load(pickles), trackers_directory, load_and_call)
        traceback = ""
    except BaseException as error:  # This includes SystemExit, as in a ProcessPoolExecutor.
        value = error
        traceback = reason(error)
    # The value is pickled separately, so that the traceback arrives even if the exception cannot be pickled or unpickled.
    try:
        file = BytesIO()
        _OutcomePickler(file, classes).dump(value)
    except Exception as error:
        return pickle.dumps((traceback, b"", str(error)))
    return pickle.dumps((traceback, file.getvalue(), ""))


class _CallUnpickler(JobUnpickler):
    """Unpickles a call, and lists in `functions` those that were pickled by value."""

    def __init__(self, file: BytesIO) -> None:
        super().__init__(file)
        self.functions: list[FunctionType] = []

    def find_class(self, module: str, name: str) -> Any:
        definition = super().find_class(module, name)
        return partial(self._make_function, definition) if (module, name) == ("cloudpickle.cloudpickle", "_make_function") else definition

    def _make_function(self, make: Callable[..., FunctionType], *arguments: Any) -> FunctionType:
        self.functions.append(make(*arguments))
        return self.functions[-1]


def _function_of(call: partial[Any]) -> list[tuple[str, Any]]:
    """Return the callable that the user has submitted as a root for `StateWatch`, unless it is an object of a library.

    A library such as joblib puts the arguments of its calls into such an object.
    """
    # The call is `partial(CallerState.run, partial(operator.call, function, *arguments))`.
    function = call.args[0].args[0]
    if isinstance(function, partial):
        return [("the arguments of partial", function)]
    is_users_object = owner_of(type(getattr(function, "__self__", function))) is Owner.USER
    return [("self", function)] if is_users_object or is_generator_class(type(getattr(function, "__self__", None))) else []


class _OutcomePickler(JobPickler):
    """Pickles each class that came with the call as a reference to its index."""

    def __init__(self, file: BytesIO, classes: Sequence[type]) -> None:
        super().__init__(file)
        self._numbers = {id(cls): number for number, cls in enumerate(classes)}

    def reducer_override(self, obj: Any) -> Any:
        return (_sent_class, (self._numbers[id(obj)],)) if id(obj) in self._numbers else super().reducer_override(obj)

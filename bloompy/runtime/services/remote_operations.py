"""`RemoteOperation`: an operation as a method of a client."""

from __future__ import annotations

from typing import Any

from bloompy.errors import CallTimeout, RequestFailed, RowError, UsageError, Withdrawn
from bloompy.runtime.services.exchanges import CallId, Exchange, Exchanges
from bloompy.runtime.services.packed_errors import rebuilt_error
from bloompy.runtime.services.protocol import ERASED, FORGOTTEN, FULL, OK, REFUSED, WITHDRAWN, ServedOperation
from bloompy.schema import PlainRow

_RETRY_HINT = "the call may have taken effect; error.retry() repeats it safely, whereas a new call could count twice"


def checked_timeout(timeout_s: Any) -> float:
    """Return a timeout. Raise UsageError unless it is a positive number."""
    if isinstance(timeout_s, bool) or not isinstance(timeout_s, int | float) or not timeout_s > 0:
        raise UsageError(f"{timeout_s!r:.80} is not a timeout", hint="pass a positive number of seconds")
    return timeout_s


def checked_arguments(operation: ServedOperation, arguments: tuple[Any, ...], named: dict[str, Any]) -> PlainRow:
    """Return the value of each argument of a call. Raise TypeError if one is missing or unknown, and RowError for a wrong type."""
    __tracebackhide__ = True
    values = operation.declared.bound(arguments, named)
    try:
        return operation.arguments.schema.check(operation.name, values) if values else ()
    except RowError as error:
        raise error.with_traceback(None) from None


def result_of(service: type[Any], operation: ServedOperation, status: str, data: bytes) -> Any:
    """Return the result in the response to a call, or raise the error for which it stands."""
    __tracebackhide__ = True
    name = operation.name
    if status == OK:
        if rows := operation.results.unpack(data):
            return rows[0][0]
        message = f"{name} has taken effect, but its result is not of the type {operation.declared.result.text}"
        raise RequestFailed(message, hint="pass connect the version of the class that the service runs")
    if status == REFUSED:
        raise rebuilt_error(service, data)
    if status == WITHDRAWN:
        raise Withdrawn(
            f"no rule has answered {name} in time, so the call is withdrawn", hint=f"to wait longer, use {name}.within(seconds)"
        )
    if status == FULL:
        raise Withdrawn(f"{name} cannot wait, because the service has no room for more waiting calls", hint="call again later")
    if status == ERASED:
        raise RequestFailed(f"{name} has run, but the service has erased its large result to make room", hint="retry sooner")
    message = f"the service cannot tell whether {name} has taken effect, because it has no records for the time at which the call began"
    raise RequestFailed(message, hint="unless the call is a late retry, compare the clocks of this machine and of the service")


class RemoteOperation:
    """An operation of a service. Call it like a method, or await its `aio` in a coroutine."""

    def __init__(self, service: type[Any], operation: ServedOperation, exchanges: Exchanges, timeout_s: float) -> None:
        self._service = service
        self._operation = operation
        self._exchanges = exchanges
        self._timeout_s = timeout_s
        self._channel = operation.channels[-1].name
        self.__name__ = operation.declared.__name__
        self.__doc__ = operation.declared.__doc__
        self.__signature__ = operation.declared.__signature__

    def __call__(self, /, *arguments: Any, **named: Any) -> Any:
        __tracebackhide__ = True
        return self._exchanges.run(self.exchange(checked_arguments(self._operation, arguments, named)))

    async def aio(self, /, *arguments: Any, **named: Any) -> Any:
        """Call the operation from a coroutine."""
        __tracebackhide__ = True
        return await self._exchanges.run_async(self.exchange(checked_arguments(self._operation, arguments, named)))

    def within(self, timeout_s: float) -> RemoteOperation:
        """Return the operation with another timeout, as in `locks.acquire.within(5)("printer", "ann")`."""
        return RemoteOperation(self._service, self._operation, self._exchanges, checked_timeout(timeout_s))

    def __repr__(self) -> str:
        return f"<operation {self._operation.name}{self.__signature__} at {self._exchanges.address}>"

    def exchange(self, values: PlainRow, earlier: CallId | None = None) -> Exchange[Any]:
        """Make a call with checked arguments. If it has the id of an `earlier` one, it repeats that."""
        __tracebackhide__ = True
        exchanges = self._exchanges
        call = earlier or exchanges.begin()
        try:
            if self._operation.declared.waits:
                response = yield from self._wait(call, values)
            else:
                response = yield from exchanges.ask(self._channel, (*call, *values), self._timeout_s)
        except CallTimeout as error:
            raise self._in_users_words(error, Retry(self, values, call)) from None
        if response.status == FORGOTTEN:
            exchanges.note_horizon(float(response.data))
        elif earlier is None:
            exchanges.end(call)
        try:
            return result_of(self._service, self._operation, response.status, response.data)
        except CallTimeout as error:
            error.status = response.status
            # A withdrawn call has ended for good, so only a new one can succeed.
            error.retry = Retry(self, values, None if isinstance(error, Withdrawn) else call)
            raise

    def _wait(self, call: CallId, values: PlainRow) -> Exchange[Any]:
        """Return the response to a call that may wait. At its timeout, the service either withdraws it or sends the answer after all."""
        exchanges = self._exchanges
        caller, _, _ = call
        withdrawal = exchanges.farewells[caller] = self._channel, (*call, True, *values)
        try:
            return (yield from exchanges.ask(self._channel, (*call, False, *values), self._timeout_s))
        except RequestFailed:
            raise
        except CallTimeout:
            return (yield from exchanges.ask(*withdrawal, exchanges.timeout_s))
        except GeneratorExit:
            raise  # The garbage collector ends the exchange, at a moment when nothing may be sent.
        except BaseException:
            exchanges.tell(*withdrawal)
            raise
        finally:
            exchanges.farewells.pop(caller, None)

    def _in_users_words(self, error: CallTimeout, retry: Retry) -> CallTimeout:
        """Return an error that names the operation in place of its channel and row, and that can repeat the call."""
        name = self._operation.name
        if isinstance(error, RequestFailed):
            reason = error.message.removeprefix(f"this call of {self._channel!r} gets no reply: ")
            renamed: CallTimeout = type(error)(f"{name} has failed: {reason}", hint=error.hint)
        else:
            message = f"{name} got no answer from {self._exchanges.address} within {self._timeout_s:g} s"
            renamed = type(error)(f"{message}: {error.reason}" if error.reason else message, hint=_RETRY_HINT)
        renamed.retry = retry
        return renamed


class Retry:
    """Repeats a call whose outcome is unknown. It returns the result of the first attempt if that has taken effect."""

    def __init__(self, operation: RemoteOperation, values: PlainRow, call: CallId | None) -> None:
        self._operation = operation
        self._values = values
        self._call = call

    def __call__(self) -> Any:
        __tracebackhide__ = True
        return self._operation._exchanges.run(self._operation.exchange(self._values, self._call))

    async def aio(self) -> Any:
        """Repeat the call from a coroutine."""
        __tracebackhide__ = True
        return await self._operation._exchanges.run_async(self._operation.exchange(self._values, self._call))

    def __reduce__(self) -> tuple[Any, ...]:
        """Become None if the error is pickled, since the connection can't go with it."""
        return type(None), ()

"""The operations and public collections of a service, with JSON for their arguments and results.

The web port and `bloompy call` share this module. Its methods are exchanges, so each of them can wait in its own way.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import msgspec

from bloompy.base.human_readable_text import did_you_mean
from bloompy.errors import CallTimeout, Refused, RowError, UsageError, WatchLost, WireError
from bloompy.runtime.gateway.idempotency_keys import MAX_KEY_LENGTH, call_of, fingerprint_of, key_of
from bloompy.runtime.gateway.json_forms import Fields, JsonForm, JsonForms, Mismatch, NoJsonForm
from bloompy.runtime.gateway.problems import Problem, unanswered
from bloompy.runtime.services.exchanges import CallId, Exchange, Exchanges
from bloompy.runtime.services.protocol import ERASED, FORGOTTEN, FULL, WITHDRAWN, Packer, ServedCollection, ServedOperation, protocol_of
from bloompy.runtime.services.remote_collections import RemoteRows, Watch
from bloompy.runtime.services.remote_operations import RemoteOperation
from bloompy.schema import Column, PlainRow
from bloompy.schema.annotations import type_of_values
from bloompy.values.deterministic_sorting import sorted_if_possible

_KIND_OF_STATUS = {WITHDRAWN: "withdrawn", FULL: "withdrawn", FORGOTTEN: "forgotten", ERASED: "erased"}


def json_object(data: bytes, place: str) -> dict[str, Any]:
    """Decode the arguments of a request, or raise Problem. `place` says where they come from."""
    try:
        return msgspec.json.decode(data, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Problem("invalid", f"{place} is not a JSON object: {error}", 'name each argument, as in {"seat": 7}') from None


def offered_names(service: type[Any]) -> list[str]:
    """Return the dotted names of the operations and public collections of a class."""
    protocol = protocol_of(service)
    return [*protocol.operations, *protocol.collections]


def endpoint_of(service: type[Any], name: str, forms: JsonForms) -> OperationEndpoint | CollectionEndpoint:
    """Return the endpoint with this name. Raise Problem if there is none, and UsageError if one of its types has no form in JSON."""
    protocol = protocol_of(service)
    if name in protocol.operations:
        return OperationEndpoint(service, protocol.operations[name], forms)
    if name in protocol.collections:
        return CollectionEndpoint(protocol.collections[name], forms)
    names = offered_names(service)
    message = f"{service.__name__} has no operation or public collection {name!r:.80}"
    raise Problem("unknown", message, did_you_mean(name[:80], names, f"it offers {', '.join(names) or 'nothing'}"))


class OperationEndpoint:
    """One operation.

    Attributes:
        parameters: the form of a request.
        result: the form of the result.
    """

    def __init__(self, service: type[Any], served: ServedOperation, forms: JsonForms) -> None:
        self.name = served.name
        self.service = service
        self.served = served
        declared = served.declared
        required = tuple(column.name for column in declared.arguments if column.name not in declared.defaults)
        self.parameters = Fields(_forms_of(self.name, declared.arguments, forms), required)
        self.result = _form_of(f"the result of {self.name}", declared.result, forms)


class JsonCall:
    """A request for an operation. `key` is its idempotency key, if it has one.

    Attributes:
        id: that of the call. Requests with the same key and arguments have the same caller.

    Raises:
        Problem: the request is invalid.
    """

    def __init__(self, endpoint: OperationEndpoint, exchanges: Exchanges, json: dict[str, Any], key: str | None) -> None:
        if key is not None and not 0 < len(key) <= MAX_KEY_LENGTH:
            raise Problem("invalid", f"an idempotency key must have 1 to {MAX_KEY_LENGTH} characters", "use a new UUID for each call")
        self._endpoint = endpoint
        self._exchanges = exchanges
        self._has_key = key is not None
        served = endpoint.served
        given = _read(endpoint.parameters, json, endpoint.name)
        named = served.declared.defaults | given
        self._values = tuple(named[column.name] for column in served.declared.arguments)
        if self._values:
            _check_sendable(served.arguments, self._values, endpoint.name)
        private = {column.name for column in served.declared.arguments if column.private}
        self._fingerprint = fingerprint_of(endpoint.name, endpoint.parameters.write(given.items()), private)
        # Calls without a key take turns with a few callers, so they don't fill the service's records.
        self.id: CallId = exchanges.begin() if key is None else call_of(key, self._fingerprint, exchanges.now())

    def exchange(self, timeout_s: float) -> Exchange[Any]:
        """Make the call, and return its result as JSON. Raise Problem if it has none."""
        endpoint = self._endpoint
        operation = RemoteOperation(endpoint.service, endpoint.served, self._exchanges, timeout_s)
        try:
            result = yield from operation.exchange(self._values, earlier=self.id)
        except Refused as error:  # This comes first, because an operation may also raise a TimeoutError.
            self._end()
            raise Problem("refused", str(error), exception=error.raised) from None
        except CallTimeout as error:
            if error.status in _KIND_OF_STATUS:
                raise Problem(_KIND_OF_STATUS[error.status], error.message) from None
            raise self.unanswered(error) from None
        self._end()
        return _written(lambda: endpoint.result.write(result), f"{endpoint.name} has taken effect, but its result")

    def unanswered(self, error: CallTimeout) -> Problem:
        """Return the problem for an unknown outcome. It always leaves the caller with a key that repeats the call."""
        if self._has_key:
            return unanswered(error, "the call may have taken effect, so repeat it with the same idempotency key and arguments")
        key = key_of(self.id, self._fingerprint)
        return unanswered(error, "the call may have taken effect, so repeat it with this idempotency key", idempotency_key=key)

    def _end(self) -> None:
        if not self._has_key:
            self._exchanges.end(self.id)


class CollectionEndpoint:
    """One public collection.

    Attributes:
        parameters: the form of a request, which has the values by which it selects rows.
        row: the form of a row.
    """

    def __init__(self, served: ServedCollection, forms: JsonForms) -> None:
        self.name = served.name
        self.served = served
        self.row = Fields(_forms_of(self.name, served.schema.columns, forms), tuple(served.schema.names))
        self.parameters = Fields({column.name: self.row.forms[column.name] for column in served.columns}, ())

    def read(self, exchanges: Exchanges, json: dict[str, Any]) -> Exchange[list[Any]]:
        """Return the selected rows as JSON, or raise Problem."""
        rows = yield from _with_problems(RemoteRows(self.served, exchanges).read(self._selected(json)))
        return self._written(rows)

    def watch(self, exchanges: Exchanges, json: dict[str, Any]) -> Watch:
        """Return a watch of the selected rows, which the caller must close. Raise Problem if the request is invalid."""
        source = RemoteRows(self.served, exchanges)
        return Watch(source, source.selection(self._selected(json)))

    def next_change(self, watch: Watch) -> Exchange[dict[str, Any]]:
        """Return the next change of a watch as JSON, or raise Problem."""
        change = yield from _with_problems(watch.next_change())
        return {"inserted": self._written(change.inserted), "deleted": self._written(change.deleted)}

    def _selected(self, json: dict[str, Any]) -> dict[str, Any]:
        values = _read(self.parameters, json, self.name)
        _check_sendable(self.served.selections, self.served.selection(values), self.name)
        return values

    def _written(self, rows: Iterable[Any]) -> list[Any]:
        names = self.served.schema.names
        return _written(lambda: [self.row.write(zip(names, row, strict=True)) for row in sorted_if_possible(rows)], f"a row of {self.name}")


def _form_of(place: str, column: Column, forms: JsonForms) -> JsonForm:
    try:
        return forms.of(type_of_values(column.type))
    except NoJsonForm as error:
        hint = "use another type there, such as a union of frozen data classes, whose objects name their class"
        raise UsageError(f"{place} cannot be written in JSON, because {error}", hint=hint) from None


def _forms_of(name: str, columns: Iterable[Column], forms: JsonForms) -> dict[str, JsonForm]:
    return {column.name: _form_of(f"{name}.{column.name}", column, forms) for column in columns}


def _read(parameters: Fields, json: dict[str, Any], name: str) -> dict[str, Any]:
    try:
        return parameters.read(json, name)
    except Mismatch as error:
        raise Problem("invalid", str(error)) from None
    except RecursionError:
        raise Problem("invalid", f"a value for {name} is nested too deeply") from None


def _check_sendable(packer: Packer, values: PlainRow, name: str) -> None:
    """Raise Problem if a value has the right type, but no message can hold it. The error itself may quote a private value."""
    try:
        packer.pack(values)
    except RowError, WireError, RecursionError:
        hint = "values must be hashable and nested at most 32 levels deep, and integers can have at most 8,192 bits"
        raise Problem("invalid", f"a value for {name} exceeds the limits of a column", hint) from None


def _written[T](write: Callable[[], T], subject: str) -> T:
    try:
        return write()
    except NoJsonForm as error:
        raise Problem("failed", f"{subject} cannot be written in JSON: {error}", "change its type in the service") from None
    except WireError:
        raise Problem("failed", f"{subject} has an instance in a field without a type", "declare that type in the service") from None


def _with_problems[T](exchange: Exchange[T]) -> Exchange[T]:
    """Run a read or a poll, and turn its errors into problems."""
    try:
        return (yield from exchange)
    except CallTimeout as error:
        raise unanswered(error) from None
    except WatchLost as error:
        raise Problem("lost", error.message, error.hint) from None
    except WireError as error:
        raise Problem("failed", error.message, error.hint) from None
    except UsageError as error:
        raise Problem("invalid", error.message, error.hint) from None

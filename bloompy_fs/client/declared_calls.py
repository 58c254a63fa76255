"""Sends an operation that a class of the NameNode declares. The declaration says how to encode it, and which partitions to ask."""

from __future__ import annotations

import errno
from collections.abc import Mapping
from typing import Any

from bloompy import frozendict
from bloompy.base.human_readable_text import short_repr
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.common.argument_checks import WrongArgument, path_of
from bloompy_fs.common.declarations import operation_of
from bloompy_fs.common.operation_description import Argument, Operation
from bloompy_fs.common.operations import EVERYWHERE, FIELDS, PREFIX, Route
from bloompy_fs.common.typed_values import problem_in
from bloompy_fs.errors import FsError


async def call_declared(router: PartitionRouter, declaration: Any, path: str, arguments: Mapping[str, Any]) -> Any:
    """Send an operation, and return its result. `AsyncClient.call` describes the arguments and the errors."""
    operation = operation_of(declaration)
    if operation is None:
        hint = 'give the attribute that your class declares with write(…) or read(…): fs.call(Tags.to_tag, "/a", word="red")'
        raise WrongArgument(f"{short_repr(declaration)} is not the declaration of an operation", hint=hint)
    op = declaration.name.removeprefix(PREFIX)
    path = path_of(path)
    if operation.at == EVERYWHERE and path != "/":
        raise WrongArgument(f"{op} concerns no path, but got {short_repr(path)}", hint="leave out the path")
    args = _request_arguments(op, operation, arguments)
    try:
        if operation.route is not Route.EACH:
            return _value_of(op, operation, path, await router.ask(op, path, *args, writes=operation.writes))
        results = await router.ask_those_concerned(op, path, args, operation.writes)
    except FsError as error:
        if error.errno == errno.ENOSYS:
            error.strerror = f"a NameNode does not know the operation {op}; start all of them with the class that declares it (--program)"
        raise
    values = [_value_of(op, operation, path, result) for result in results]
    if operation.returns is None:
        return None
    return operation.merge(values) if operation.merge else _united(op, operation, values)


def _request_arguments(op: str, operation: Operation, arguments: Mapping[str, Any]) -> tuple[Any, ...]:
    """Check the arguments of a call, and return them in the order and the form of a request."""
    names = [argument.name for argument in operation.parameters]
    hint = f"give these by name: {', '.join(names)}" if names else "give only the path"
    if unknown := [name for name in arguments if name not in names]:
        raise WrongArgument(f"{op} has no argument {unknown[0]}", hint=hint)
    if missing := [name for name in operation.arguments if name not in arguments]:
        raise WrongArgument(f"{op} needs the argument {missing[0]}", hint=hint)
    # Defaults at the end are not sent, so NameNodes with an earlier form of the class understand the request.
    count = max((names.index(name) + 1 for name in arguments), default=0)
    values = {**operation.optional, **arguments}
    return tuple(_plain(op, argument, values[argument.name]) for argument in operation.parameters[:count])


def _plain(op: str, argument: Argument, value: Any) -> Any:
    """Check one argument, and return its plain form."""
    try:
        plain = argument.values.to_plain(value)
    except Exception as error:  # A user's class may raise anything.
        hint = f"give a value of the type {argument.values.type_text}, of at most 64 KiB"
        raise WrongArgument(f"{op} cannot take {argument.name}={short_repr(value, 80)} ({problem_in(error)})", hint=hint) from None
    if argument.fault(plain):
        hint = f"give a value that meets the condition in the declaration of {PREFIX}{op}"
        raise WrongArgument(
            f"{op} cannot take {argument.name}={short_repr(value, 80)} (it fails the check in its Annotated type)", hint=hint
        )
    return plain


def _value_of(op: str, operation: Operation, path: str, result: tuple[Any, ...]) -> Any:
    """Return the value that one partition has sent as its result."""
    if operation.returns == FIELDS:
        return result
    if operation.result is None or not result:
        return None
    try:
        return operation.result.from_plain(result[0])
    except Exception as error:  # A user's class may raise anything.
        message = f"{op} has succeeded, but its result has another type ({problem_in(error)}); use the same class as the NameNode"
        raise FsError(errno.EPROTO, message, path) from None


def _united(op: str, operation: Operation, values: list[Any]) -> Any:
    """Return the union of the partitions' results. The items of several tuples are sorted, if they can be compared."""
    if len(values) == 1:
        return values[0]
    kinds = set(map(type, values))
    if kinds <= {tuple} and operation.returns != FIELDS:
        items = tuple(dict.fromkeys(item for value in values for item in value))
        try:
            return tuple(sorted(items))
        except TypeError:
            return items
    if kinds == {frozenset}:
        return frozenset().union(*values)
    if all(isinstance(value, frozendict) for value in values):
        pairs = dict.fromkeys(pair for value in values for pair in value.items())
        if len(united := frozendict(list(pairs))) == len(pairs):
            return united
    hint = f"declare {PREFIX}{op} with a function that makes one result from this list, such as merge=sum or merge=max"
    raise WrongArgument(f"the partitions have answered {op} with {short_repr(values)}, which the client cannot unite", hint=hint)

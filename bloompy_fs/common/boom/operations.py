"""Serves the declarations `write`, `read` and `per_file` for `BoomNameNode`, and refuses what only the full NameNode has."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any, ClassVar, get_args

from bloompy import Bloom, frozendict
from bloompy.base.source_span import UNKNOWN
from bloompy.errors import DeclarationError
from bloompy.language.declarations.hooks import hook
from bloompy.language.ir.nodes import Program
from bloompy.stages import stated
from bloompy_fs.common.directory_removal import removes_only_directory
from bloompy_fs.common.extension_checks import errno_name, verdict_for, verdict_without_result
from bloompy_fs.common.operation_catalog import OperationCatalog, catalog_of, feature_of_class
from bloompy_fs.common.operation_description import Operation
from bloompy_fs.common.operations import AS_EVER, NEW_FILE, PREFIX, TEXT_LIMIT
from bloompy_fs.common.session_names import MARK
from bloompy_fs.common.subclassing.unguarded_writes import check_writes_are_guarded

_OF_FULL_NAMENODE = "only the full NameNode takes other values"

DefaultPermission = Annotated[int, lambda permission: permission == AS_EVER, _OF_FULL_NAMENODE]
"""The type of `permission`, which the client sends even if its user has given none."""
NeverEnds = Annotated[bool, lambda ends: not ends, _OF_FULL_NAMENODE]
"""The type of `ends`, with which the last commit of an append gives back its lease."""

_EVERYBODY_MAY = 0o777
_REQUEST_COLUMNS = ("session", "reqid", "index", "path", "user", "time")
_UNCALLED_METHODS = {
    "rewritten": "replace the rule method of the operation, such as `remove`",
    "partition_for_files_in": "set the param `mounts` of BoomPartitions",
}
"""The methods that only the full NameNode calls, each with what to do instead."""


def status_fields(file: Any, size: int, children: int) -> tuple[Any, ...]:
    """Return the fields of a `Status` after its path, for a row of `file`."""
    owner = group = ""
    modified = accessed = file.time
    basics = (file.fid, file.is_dir, size, file.replication, file.time)
    return *basics, owner, group, _EVERYBODY_MAY, modified, accessed, file.chunk_size, children


def declared_rules(cls: type[DeclaredOperations], program: Program) -> Program:
    """Add a rule that fills each scratch `to_…`, and one that deletes the rows of each per-file table with their file."""
    catalog = catalog_of(cls)
    for op, operation in catalog.operations.items():
        name = PREFIX + op
        columns = [f"r.{column}" for column in _REQUEST_COLUMNS]
        columns += [f"r.arguments[{argument.name!r}]" for argument in operation.parameters]
        program = stated(program, "rule", f"self.{name} <= (({', '.join(columns)}) for r in self.checked_request(op={op!r}))", near=name)
    for name in catalog.per_file:
        program = stated(program, "rule", f"self.{name} <- (x for gone in self.removed for x in self.{name}(fid=gone.fid))", near=name)
    return program


class DeclaredOperations(Bloom, stages=[classmethod(declared_rules)]):
    """A base class that knows the operations of each subclass. It converts between messages and the values that rules see.

    Defining a subclass raises DeclarationError if it uses an option or overrides a method that only the full NameNode has.
    """

    _ops: ClassVar[OperationCatalog] = OperationCatalog(Bloom)

    def __init_subclass__(cls, **options: Any) -> None:
        # A subclass may add an operation of the full NameNode, such as `setrep`.
        cls._ops = OperationCatalog(cls, taken_names=frozenset())
        _check_declarations(cls)
        super().__init_subclass__(**options)
        if feature_of_class(cls):
            check_writes_are_guarded(cls, cls._ops.of_clients, views={"found", "fqpath", "fsize"}, outcomes="outcome")

    @classmethod
    def __single_rows__(cls) -> tuple[str, ...]:
        """Return the collections with at most one row in a tick. The compiler warns of no lost update in a loop over them."""
        return "turn", "checked_request", "allowed", "outcome", "move", *(PREFIX + op for op in cls._ops.operations)

    @classmethod
    def __handed_requests__(cls) -> tuple[str, ...]:
        """Return the scratches whose rows count as requests, so that a missing row makes the request fail."""
        return cls.__single_rows__()

    def is_write(self, op: str) -> bool:
        """Return whether an operation is declared with `write`."""
        return op in self._ops.writes

    @hook
    def expected_at_path(self, op: str) -> str:
        """Return what must be at the path of an operation, such as `FILE`."""
        return self._ops.operations[op].at

    @hook
    def objection_to(self, request: Any) -> tuple[str, str]:
        """Return the name of an errno and a message if no rule may see a request. Return ("", "") for a well-formed one."""
        op = request.op
        if MARK in request.session:
            return "ENOTSUP", "BoomNameNode has no users; leave out the client's user, or use the full NameNode"
        if op not in self._ops.of_clients:
            return "ENOTSUP", f"BoomNameNode has no operation {op!r:.80}; use the full NameNode, or a subclass that declares it"
        operation = self._ops.operations[op]
        options = request.args[:1] if removes_only_directory(op, request.args) else request.args
        if op not in self._ops.of_users and _has_further_options(operation, options):
            return "ENOTSUP", f"BoomNameNode has no permissions, appends or other options for {op}; use the full NameNode"
        code = self._ops.request_fault(request.session, request.reqid, request.acked, op, request.path, request.args)
        if code or len(request.client) > TEXT_LIMIT:
            signature = ", ".join(("path", *(argument.name for argument in operation.parameters)))
            return code or "EINVAL", f"this is not a valid request for {op}({signature})"
        return "", ""

    def arguments_by_name(self, op: str, args: tuple[Any, ...]) -> frozendict[str, Any]:
        """Return the arguments of a well-formed request, with their defaults and their declared types."""
        return self._ops.named_arguments(op, self._ops.as_asked(op, args))

    def answer_for_result(self, op: str, values: Sequence[Any]) -> tuple[str, tuple[Any, ...]]:
        """Return the code and the result of the response to an allowed request. `values` has the value of its `result`, if any."""
        if op in self._ops.silent:
            return "", ()
        if not values:
            return verdict_without_result(self._ops, op)
        (value,) = values
        return verdict_for(self._ops, op, value) if op in self._ops.with_checked_result else ("", value)

    def answer_for_refusals(self, refusals: Sequence[tuple[Any, Any]]) -> tuple[str, tuple[Any, ...]]:
        """Return the code and the result of the response to a refused request, given the code and the words of each refusal.

        A refusal without words goes first. So a client learns that its path is missing, and not what follows from that.
        """
        words, code = min(((f"{words!s:.1000}", errno_name(code)) for code, words in refusals), default=("", "EPERM"))
        return code, (words,) if words else ()


def _has_further_options(operation: Operation, args: tuple[Any, ...]) -> bool:
    """Return whether a request for a built-in operation has an argument that only the full NameNode understands."""
    given = zip(operation.parameters, operation.arguments.values(), args, strict=False)
    has_other_value = any(_OF_FULL_NAMENODE in get_args(declared) and argument.fault(value) for argument, declared, value in given)
    return has_other_value or len(args) > len(operation.parameters)


def _check_declarations(cls: type[DeclaredOperations]) -> None:
    """Raise DeclarationError if a class relies on something that only the full NameNode would do for it."""
    for op, operation in catalog_of(cls).operations.items():
        declaration = getattr(cls, PREFIX + op)
        is_used = {
            "below=": operation.below is not None,
            "NEW_FILE": operation.at == NEW_FILE,
            "adds=": operation.adds is not None,
            "columns=": tuple(declaration.schema.names) != (*_REQUEST_COLUMNS, *(argument.name for argument in operation.parameters)),
        }
        for option in filter(is_used.get, is_used):
            message = f"{cls.__name__}.{PREFIX}{op} has {option}, which only the full NameNode serves"
            raise DeclarationError(message, declaration.span, hint="declare it without that, or inherit from NameNode")
    for name, remedy in _UNCALLED_METHODS.items():
        if callable(getattr(cls, name, None)):
            message = f"{cls.__name__} has the method {name}, which only the full NameNode calls"
            raise DeclarationError(message, UNKNOWN, hint=f"{remedy}, or inherit from NameNode")

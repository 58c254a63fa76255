"""Computes the fingerprint of a job, so that later runs can reuse the job's output.

The fingerprint is a hash of the rules, the functions that they use, the software versions and the input files.
It is the same in every process. The user's functions and classes are hashed by their contents. Code from installed packages is hashed by
its name and package version. Line numbers do not matter, and neither does the flow that a rule belongs to.

`uses_randomness` inspects a function in the same way, to find out whether it uses random numbers.
"""

from __future__ import annotations

import hashlib
import logging
import pickle
import re
import secrets
import sys
from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dis import get_instructions
from functools import cache
from importlib import import_module
from importlib.metadata import version
from importlib.util import find_spec, resolve_name
from io import BytesIO
from types import CellType, CodeType, FunctionType, GetSetDescriptorType, MemberDescriptorType, MethodType, ModuleType
from typing import TYPE_CHECKING, Any

import attrs
import cloudpickle  # type: ignore[import-untyped]

from bloompy.analysis.dependencies import expressions
from bloompy.engine.rows.tick_types import Environment
from bloompy.ir.nodes import Aggregate, Collection, Global, Method, Parameter, Python, Rule, TickValue
from bloompy.program import Bloom
from bloompy_mr.credentials import FsSecret
from bloompy_mr.io.file_systems import files_of
from bloompy_mr.io.splits import PlacedSplit
from bloompy_mr.jobs.jobfile import is_users

if TYPE_CHECKING:
    from bloompy_mr.flows.work import RuleWork

_log = logging.getLogger("bloompy.client")

# Code that mentions one of these names is assumed to use random numbers.
_RANDOM_SOURCES = frozenset({"random", "secrets", "uuid", "urandom"})
# These attributes of classes and functions do not affect behaviour.
_IGNORED_ATTRIBUTES = frozenset(
    {"__dict__", "__weakref__", "__module__", "__doc__", "__firstlineno__", "__static_attributes__", "_abc_impl"}
)
_IGNORED_ATTRIBUTES |= {"__annotations_cache__"}
# These attributes of a code object determine its behaviour. File names and line numbers are left out.
_CODE_ATTRIBUTES = ["co_code", "co_exceptiontable", "co_consts", "co_names", "co_varnames", "co_freevars", "co_cellvars", "co_flags"]
_CODE_ATTRIBUTES += ["co_argcount", "co_posonlyargcount", "co_kwonlyargcount"]
# The type of the functions that `functools.cache` and `lru_cache` return.
_Cached = type(cache(len))


def fingerprint(work: RuleWork, environment: Environment, placed: Sequence[PlacedSplit], secret: FsSecret, stage: Any = None) -> str:
    """Return the name for a job's output directory. If the job cannot be hashed, log a warning and return a random name.

    Args:
        environment: provides the functions and params that the rules use.
        placed: the job's input. Files are not read: the hash covers only their paths, and metadata that shows whether they have changed.
        secret: the secret for access to the file systems.
        stage: what sets this job apart from others with the same rules.
    """
    pieces = [piece for part in placed for piece in part.split.pieces] + [piece for load in work.loads for piece in load.splits]
    pieces += [piece for large in work.large_loads for split in large.splits for piece in split.pieces]
    states = {path: files_of(path, secret).state(path) for path in dict.fromkeys(piece.path for piece in pieces)}
    versions = [sys.version, *(version(name) for name in ("bloompy", "msgspec"))]
    references = [dict(_references(job_rule.rule, environment)) for job_rule in work.rules]
    files = [(piece.path, piece.start, piece.length) for piece in pieces], states
    try:
        description = versions, files, work.inputs, work.rules, work.emissions, work.loads, work.large_loads, references, stage
        return f"step-{digest(description).hex()[:24]}"
    except Exception as error:
        _log.warning("later runs cannot reuse a step of %s: its functions refer to something that cannot be compared: %s", work.name, error)
        return f"step-{secrets.token_hex(12)}"


def _references(rule: Rule, environment: Environment) -> Iterator[tuple[str, Any]]:
    """Yield (name, value) for each function, method, param and global that a rule refers to."""
    names = dict[str, None]()
    for node in expressions(rule.query):
        match node:
            case Global(name) | Aggregate(name, _, True):
                names[name] = None
            case Python(template):
                # Any word in the template may be an attribute of one of the user's modules.
                names |= dict.fromkeys(re.findall(r"[^\W\d]\w*", template))
            case Method(name):
                yield f"self.{name}", environment.methods[name]
            case Parameter(name):
                yield f"self.{name}", environment.parameters[name]
            case TickValue():
                yield "self.me", environment.me
    if scope := environment.scopes.get(rule.scope):
        yield from _resolve_names(names, ChainMap(dict(scope.closure), scope.globals))


def _resolve_names(names: Iterable[str], namespace: Mapping[str, Any], visiting: frozenset[str] = frozenset()) -> Iterator[tuple[str, Any]]:
    """Yield (name, value) for each name in `namespace`.

    If the value is one of the user's modules, this function looks up all `names` again inside that module.
    It yields the results as a dict, instead of the module.

    `visiting` holds the enclosing modules, so that cyclic imports do not recurse forever.
    """
    for name in names:
        value = namespace.get(name)
        if not isinstance(value, ModuleType) or not is_users(value):
            yield name, value
        elif value.__name__ not in visiting:
            yield name, dict(_resolve_names(names, vars(value), visiting | {value.__name__}))


def digest(value: Any) -> bytes:
    """Return a hash of any value, including functions and classes. Values with the same definition get the same hash in every process."""
    out = BytesIO()
    pickler = _FingerprintPickler(out)
    # Turn off pickle's memo, so that equal strings give the same bytes whether or not they are the same object.
    pickler.fast = True
    pickler.dump(value)
    return hashlib.sha256(out.getvalue()).digest()


class _FingerprintPickler(pickle.Pickler):
    """A pickler whose output is only hashed, and never loaded. It replaces objects with descriptions that are the same in every process."""

    dispatch_table = cloudpickle.Pickler.dispatch_table

    def __init__(self, out: BytesIO) -> None:
        super().__init__(out)
        # The number of each function, class and module that has been visited, by its `id`.
        self._seen: dict[int, int] = {}

    def persistent_id(self, obj: Any) -> Any:
        """Return the description to pickle instead of `obj`, or None to pickle `obj` in the normal way."""
        kind = type(obj)
        if kind in (str, int, tuple, dict, list, bool, float, bytes) or obj is None:
            return None
        match obj:
            case set() | frozenset():
                # The iteration order of a set differs between processes.
                return "set", sorted(map(digest, obj))
            case Rule():
                return "rule", obj.operator, obj.by_key, obj.query
            case Collection():
                return "collection", obj.name, obj.schema, obj.default
            case CodeType():
                return "code", *(getattr(obj, name) for name in _CODE_ATTRIBUTES)
            case FunctionType() | MethodType() | type() | ModuleType():
                return self._describe_definition(obj)
            case MemberDescriptorType() | GetSetDescriptorType():
                return "slot", obj.__name__
        if isinstance(obj, _Cached):
            return "cached", obj.cache_parameters()["typed"], obj.__wrapped__
        if isinstance(wrapped := getattr(obj, "__wrapped__", None), FunctionType) and not _is_user_module(kind.__module__):
            # A library's wrapper may hold irrelevant state, such as compiled code. So only the wrapped function is hashed.
            return "wrapped", kind.__name__, wrapped
        if attrs.has(kind) and kind.__module__.startswith("bloompy"):
            return "object", kind.__qualname__, [getattr(obj, field.name) for field in attrs.fields(kind) if field.eq]
        return None

    def _describe_definition(self, obj: Any) -> Any:
        """Describe a function, method, class or module.

        Installed code is described by its name and version, and the user's code by its contents.
        """
        name = obj.__name__ if isinstance(obj, ModuleType) else obj.__module__ or ""
        module = sys.modules.get(name)
        qualified = getattr(obj, "__qualname__", "")
        if module is not None and name != "__main__" and not is_users(module):
            return "named", name, qualified, str(getattr(sys.modules.get(name.partition(".")[0]), "__version__", ""))
        function = obj.__func__ if isinstance(obj, MethodType) else obj
        # A back reference ends the recursion for a function that refers to itself.
        if id(function) in self._seen:
            return "again", self._seen[id(function)]
        self._seen[id(function)] = len(self._seen)
        if not isinstance(function, FunctionType):
            members = {name: value for name, value in vars(obj).items() if name not in _IGNORED_ATTRIBUTES}
            return "made", qualified, getattr(obj, "__bases__", ()), members
        names = tuple(_names(function.__code__))
        cells = [_content(cell) for cell in function.__closure__ or ()]
        reached = dict(_resolve_names(names, function.__globals__)), dict(_imported(function.__code__, function.__globals__))
        attributes = {name: value for name, value in vars(function).items() if name not in _IGNORED_ATTRIBUTES}
        description = (
            "function",
            function.__code__,
            function.__defaults__,
            function.__kwdefaults__,
            cells,
            reached,
            attributes,
            _annotations(function),
        )
        if function is obj:
            return description
        return *description, _instance_attributes(obj.__self__, names) if isinstance(obj.__self__, Bloom) else obj.__self__


def uses_randomness(function: Any) -> bool:
    """Return whether a function uses random numbers, either directly or through the user's other functions, classes and objects."""
    search = _RandomnessFinder(BytesIO())
    # These errors mean that the function cannot be pickled. We can ignore them here, because a job fails for the same reason later, and
    # reports the error.
    with suppress(pickle.PicklingError, TypeError, NotImplementedError):
        search.dump(function)
    return search.found


class _RandomnessFinder(_FingerprintPickler):
    """Visits everything that a function uses, and sets `found` if it meets a module that makes random numbers."""

    found = False

    def persistent_id(self, obj: Any) -> Any:
        """Check `obj` for randomness. After the first hit, return a placeholder, so that the traversal goes no deeper."""
        if isinstance(obj, CodeType):
            names = obj.co_names
        else:
            names = tuple(str(obj.__name__ if isinstance(obj, ModuleType) else getattr(obj, "__module__", "")).split("."))
        self.found = self.found or not _RANDOM_SOURCES.isdisjoint(names)
        return "found" if self.found else super().persistent_id(obj)


def _instance_attributes(flow: Bloom, names: Iterable[str]) -> dict[str, Any]:
    """Return the params, constants and methods of `flow` that are among `names`. Collections declared on the class do not count."""
    class_attributes = {name for name in names if hasattr(type(flow), name) and name not in type(flow)._declared}
    return {name: getattr(flow, name) for name in names if name in class_attributes or name in vars(flow)}


def _content(cell: CellType) -> Any:
    """Return the value of a closure cell, or `CellType` as a placeholder if the variable is not set yet."""
    try:
        return cell.cell_contents
    except ValueError:
        return CellType


def _annotations(function: FunctionType) -> Any:
    """Describe the annotations of a function. They can affect its behaviour, as with `functools.singledispatch`."""
    # Python 3.14 evaluates annotations lazily. Do not trigger that, because they may use names that exist only for type checkers.
    if annotate := getattr(function, "__annotate__", None):
        return annotate.__code__
    return {name: _ADDRESS.sub("", repr(annotation)) for name, annotation in function.__annotations__.items()}


_ADDRESS = re.compile(r" at 0x\w+")


def _imported(code: CodeType, namespace: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield (name, contents) for each of the user's modules that `code` imports when it runs.

    The whole contents are included, because the code may use any part of the module.
    """
    level = 0
    for instruction in get_instructions(code):
        # The last integer that is loaded before IMPORT_NAME is the level of a relative import.
        if type(instruction.argval) is int:
            level = instruction.argval
        if instruction.opname == "IMPORT_NAME":
            # We can ignore a failed import. On a worker, the import either fails too, or finds an installed module, which is not the user's
            # code.
            with suppress(ImportError, ValueError):
                name = resolve_name(f"{'.' * level}{instruction.argval}", namespace.get("__package__") or "")
                if _is_user_module(name):
                    yield name, {name: value for name, value in vars(import_module(name)).items() if not name.startswith("__")}
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _imported(inner, namespace)


def _is_user_module(name: str) -> bool:
    """Return whether the module `name` is the user's own, without importing it."""
    if name == "__main__" or name in sys.modules:
        return name == "__main__" or is_users(sys.modules[name])
    spec = find_spec(name.partition(".")[0])
    module = ModuleType(name)
    module.__file__ = spec.origin if spec else None
    return is_users(module)


def _names(code: CodeType) -> Iterator[str]:
    """Yield the global names and attribute names that `code` and its nested functions use."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names(constant)

"""Rejects a program whose rules read the clock, files or random numbers through Python.

Only the leader computes tables. But the views of followers, `why` and the simulator run rules again, and would get other rows.

The check follows each name in a rule to its object, and from there into the bytecode of functions outside the standard library.
It cannot see a call through a variable or a param, or a function that keeps state. A simulation reports those.
"""

from __future__ import annotations

import builtins
import dis
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial
from inspect import getattr_static, unwrap
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from bloompy.analysis.dependencies import expressions
from bloompy.ir.nodes import Expression, Global, Method, Python, Rule
from bloompy.program import Bloom
from bloompy.program.instance_setup import bound_helpers, rule_scopes
from bloompy.program.param_values import param_values
from bloompy_paxos.replication.errors import NotReplicable

_CLOCK = "reads the clock of its own machine", "use self.now, which is the same at all replicas"
_RANDOM = "draws random numbers", "use self.rand, which is the same at all replicas"
_OUTSIDE = "reads from its own machine", "read it in your own code, and insert the result as a row or give it as a param"
_PROCESS = "gives another result in each process", "use bloompy.values.hashing.stable_hash, or a value from a row"

_KNOWN = [
    (r"time\.((time|monotonic|perf_counter|process_time|thread_time|clock_gettime)(_ns)?|localtime|ctime)", _CLOCK),
    (r"datetime\.(datetime|date)\.(now|utcnow|today)", _CLOCK),
    (r"(random|secrets|numpy\.random(\.mtrand)?)\.(?!Random$|default_rng$|Generator$|RandomState$)\w+", _RANDOM),
    (r"uuid\.uuid[1467]|(os|posix)\.(urandom|getrandom)", _RANDOM),
    (
        r"(builtins|io|_io)\.(open|input)|socket\.(gethostname|getfqdn|gethostbyname|socket)|subprocess\.\w+|urllib\.request\.urlopen",
        _OUTSIDE,
    ),
    (r"(os|posix)\.(environ|getenv|getpid|getcwd|listdir|scandir|stat|walk|uname|cpu_count)|platform\.node|glob\.i?glob", _OUTSIDE),
    (r"(os\.path|posixpath|genericpath)\.(exists|isfile|isdir|getsize|getmtime)", _OUTSIDE),
    (r"builtins\.(hash|id)", _PROCESS),
]
"""Patterns for the full names of functions that are not deterministic, each with what is wrong and the remedy."""

_FILE_METHODS = frozenset({"read_text", "read_bytes"})
"""The methods of `pathlib.Path` that read a file. We cannot see the type of their object, but few other types have them."""
_ATTRIBUTES = re.compile(r"_0((?:\.\w+)+)")

Finding = tuple[list[str], tuple[str, str]]
"""The chain of names that leads from a rule to a function that is not deterministic, and that function's entry in `_KNOWN`."""


def check_deterministic(program: type[Bloom]) -> None:
    """Raise NotReplicable for the first rule that certainly calls something that is not deterministic. The result is remembered."""
    if "__is_deterministic__" in vars(program):
        return
    scopes = rule_scopes(program)
    helpers = bound_helpers(program, param_values(program, {}), Bloom)
    search = _CallSearch(getattr(program, "__deterministic__", frozenset()))
    for rule in program.program_ir.rules:
        scope = scopes[rule.scope]
        for chain, (fault, remedy) in _findings_in(rule, {**vars(builtins), **scope.globals, **scope.closure}, helpers, search):
            calls = ", which calls ".join(chain)
            if len(chain) > 1:
                remedy += f'; if the result of {chain[-2]} does not depend on it, give allow="{chain[-2]}"'
            raise NotReplicable(f"{rule.label} cannot be replicated: it calls {calls}, which {fault}", rule.span, hint=remedy)
    program.__is_deterministic__ = True  # type: ignore[attr-defined]


def _findings_in(rule: Rule, names: Mapping[str, Any], helpers: Mapping[str, Any], search: _CallSearch) -> Iterator[Finding]:
    for node in expressions(rule.query):
        if isinstance(node, Method) and node.name in helpers:
            yield from search.findings(helpers[node.name], [node.name])
        elif (path := _dotted_name(node)) and path[0] in names:
            yield from search.findings(names[path[0]], path)


def _dotted_name(expression: Expression) -> list[str]:
    """Return the parts of an expression such as `datetime.datetime.now`, or [] for any other expression."""
    if isinstance(expression, Global):
        return [expression.name]
    if isinstance(expression, Python) and expression.parts and (match := _ATTRIBUTES.match(expression.template)):
        start = _dotted_name(expression.parts[0])
        return start and [*start, *match[1].split(".")[1:]]
    return []


class _CallSearch:
    """Searches the functions that a name leads to. Each function is searched once.

    Args:
        allowed: the names of functions that are not searched, and not reported.
    """

    def __init__(self, allowed: frozenset[str]) -> None:
        self._allowed = allowed
        self._searched: set[CodeType] = set()

    def findings(self, start: Any, path: list[str]) -> Iterator[Finding]:
        """Yield what is wrong with the dotted name `path`, whose first part has the value `start`."""
        if not self._allowed.isdisjoint([*path, ".".join(path)]):
            return
        value = start
        full_name = _full_name(value)
        for count in range(1, len(path) + 1):
            if verdict := next((verdict for pattern, verdict in _KNOWN if re.fullmatch(pattern, full_name)), None):
                yield [".".join(path[:count])], verdict
                return
            if count < len(path):
                try:
                    # Reading a property would run its code.
                    value = getattr(value, path[count]) if isinstance(value, ModuleType | type) else getattr_static(value, path[count])
                except AttributeError:
                    return
                full_name = _full_name(value) if isinstance(value, ModuleType | type) else f"{full_name}.{path[count]}"
        for chain, verdict in self._findings_inside(value):
            yield [path[-1], *chain], verdict

    def _findings_inside(self, value: Any) -> Iterator[Finding]:
        """Yield what is wrong with the code of a function or method. The standard library's own code is trusted."""
        owner = value.__self__ if isinstance(value, MethodType) else None
        function = value.func if isinstance(value, partial) else getattr(value, "__func__", value)
        with suppress(ValueError):
            function = unwrap(function) if callable(function) else function
        if not isinstance(function, FunctionType) or function.__code__ in self._searched:
            return
        self._searched.add(function.__code__)
        if str(function.__module__).partition(".")[0] in (*sys.stdlib_module_names, "bloompy"):
            return
        names = {**vars(builtins), **function.__globals__, **_closure_of(function)}
        if owner is not None and function.__code__.co_argcount:
            names[function.__code__.co_varnames[0]] = owner if isinstance(owner, type) else type(owner)
            local_names = {function.__code__.co_varnames[0]}
        else:
            local_names = set()
        for path in _dotted_names(function.__code__, names, local_names):
            if path[-1] in _FILE_METHODS:
                yield [path[-1]], _OUTSIDE
            elif path[0] in names:
                yield from self.findings(names[path[0]], path)


def _full_name(value: Any) -> str:
    """Return "module.name" for a function or class, the name of a module, and "" for most other values."""
    if isinstance(value, ModuleType):
        return value.__name__
    if value is getattr(sys.modules.get("os"), "environ", None):
        return "os.environ"
    if not callable(value):
        return ""
    # The functions of the module `random` are methods of one hidden instance.
    if getattr(value, "__self__", None) is getattr(sys.modules.get("random"), "_inst", ...):
        return f"random.{value.__name__}"
    if isinstance(owner := getattr(value, "__self__", None), type):
        return f"{_full_name(owner)}.{value.__name__}"
    return f"{getattr(value, '__module__', '')}.{getattr(value, '__qualname__', '')}"


def _closure_of(function: FunctionType) -> dict[str, Any]:
    values = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # The cell is empty.
            values[name] = cell.cell_contents
    return values


def _dotted_names(code: CodeType, names: dict[str, Any], local_names: set[str]) -> Iterator[list[str]]:
    """Yield each dotted name that a function loads, such as ["time", "time"]. An attribute of anything else begins with "".

    Args:
        code: the function's code. Its inner functions and comprehensions are searched, too.
        names: the values of the function's names. The modules that the function imports are added, if they are loaded already.
        local_names: the local variables whose values are in `names`.
    """
    path: list[str] = []
    imported: Any = None
    module: Any = None
    for instruction in dis.get_instructions(code):
        operation = instruction.opname
        name = instruction.argval
        if operation in ("LOAD_ATTR", "LOAD_METHOD"):
            path = [*(path or [""]), name]
            continue
        if path:
            yield path
        is_free = operation == "LOAD_DEREF" and name not in code.co_cellvars
        is_known = operation in ("LOAD_GLOBAL", "LOAD_NAME") or is_free or (operation.startswith("LOAD_") and name in [*local_names])
        path = [name] if is_known and operation != "LOAD_CONST" else []
        if operation == "IMPORT_NAME":
            module = sys.modules.get(name)
            imported = sys.modules.get(name.partition(".")[0])
        elif operation == "IMPORT_FROM":
            imported = getattr(module, name, None)
        elif operation.startswith("STORE_") and imported is not None and isinstance(name, str):
            names[name] = imported
            local_names.add(name)
            imported = None
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _dotted_names(constant, names, local_names)

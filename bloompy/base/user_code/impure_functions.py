"""The table of well-known impure functions: those with side effects, like `print`, or with changing results, like `time.time`."""

from __future__ import annotations

import os
import re
from functools import lru_cache
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, Literal, NamedTuple

from bloompy.base.user_code.ownership import module_of


class Impurity(NamedTuple):
    """What some functions do, as a phrase such as "draws random numbers", and what a rule can use instead."""

    fault: str
    remedy: str


CLOCK = Impurity("reads the clock of its own machine", "use self.now, which is the time of the current tick in seconds")
RANDOM = Impurity(
    "draws random numbers",
    "use self.rand, which is a new random number in [0, 1) in each tick; if you need several, hash it together with a key",
)
UNIQUE_NAME = Impurity(RANDOM.fault, "build unique names from a key and a counter in a table, or let the sender choose them")
ADDRESS = Impurity("returns a different result in each process", UNIQUE_NAME.remedy)
HASH = Impurity(ADDRESS.fault, "its result differs between processes: use zlib.crc32(…) or hashlib")
MACHINE = Impurity("reads from its own machine", "read it in your own code, and insert the result as a row or pass it as a param")
ENVIRONMENT = Impurity(MACHINE.fault, "read the variable in your own code, and pass its value as a param")
KEYBOARD = Impurity(MACHINE.fault, "declare a stdio(): each typed line is one of its rows")
OUTPUT = Impurity("prints", "declare out = stdio(), and write self.out <~ query")
EVALUATION = Impurity("runs a string as code", "write the expression into the rule")

DRAWS = (RANDOM, UNIQUE_NAME)
UNREPEATABLE = (CLOCK, *DRAWS)
"""These give another result with each call."""
LOCAL = (*UNREPEATABLE, ADDRESS, HASH, MACHINE, ENVIRONMENT, KEYBOARD)
"""These can give another result on each node."""

FILE_METHODS = frozenset({"read_text", "read_bytes"})
"""The methods of `pathlib.Path` that read a file. We cannot see the type of their object, but few other types have them."""


class ImpureFunctions(NamedTuple):
    """A row of the table.

    Attributes:
        pattern: matches the full names of the functions.
        impurity: what they do.
        rejected_by: "rules" if a rule cannot name them, and "replicas" if a replicated rule cannot call them.
        pure_from: with this many arguments, they are pure, as `random.Random(seed)` is.
    """

    pattern: str
    impurity: Impurity
    rejected_by: tuple[Literal["rules", "replicas"], ...] = ()
    pure_from: int | None = None


_TABLE = (
    ImpureFunctions(r"time\.((time|monotonic|perf_counter)(_ns)?|process_time)", CLOCK, ("rules", "replicas")),
    ImpureFunctions(r"time\.(process_time|thread_time|clock_gettime)(_ns)?", CLOCK, ("replicas",)),
    ImpureFunctions(r"time\.localtime", CLOCK, ("rules", "replicas"), pure_from=1),
    ImpureFunctions(r"time\.ctime", CLOCK, ("replicas",), pure_from=1),
    ImpureFunctions(r"time\.gmtime", CLOCK, ("rules",), pure_from=1),
    ImpureFunctions(r"time\.asctime", CLOCK, pure_from=1),
    ImpureFunctions(r"time\.strftime", CLOCK, pure_from=2),
    ImpureFunctions(r"datetime\.(datetime|date)\.(now|utcnow|today)", CLOCK, ("rules", "replicas")),
    ImpureFunctions(r"(os|posix|nt)\.times|(pandas[\w.]*\.Timestamp|arrow|pendulum)\.(now|utcnow|today)", CLOCK),
    ImpureFunctions(r"random\.Random|numpy\.random\.(\w+\.)?(default_rng|Generator|RandomState)", RANDOM, pure_from=1),
    ImpureFunctions(r"numpy\.random\.(\w+\.)?(SeedSequence|PCG64|MT19937|Philox|SFC64)", RANDOM, pure_from=1),
    ImpureFunctions(r"(random|secrets)\.SystemRandom|numpy\.random(\.mtrand)?\.\w+|(os|posix)\.getrandom", RANDOM, ("replicas",)),
    ImpureFunctions(r"(random|secrets)\.(?!compare_digest)[a-z]\w*|(os|posix|nt)\.urandom", RANDOM, ("rules", "replicas")),
    ImpureFunctions(r"uuid\.uuid[1467]", UNIQUE_NAME, ("rules", "replicas")),
    ImpureFunctions(r"uuid\.uuid8", UNIQUE_NAME, ("replicas",), pure_from=3),
    ImpureFunctions(r"statistics\.kde_random", RANDOM),
    ImpureFunctions(r"builtins\.id", ADDRESS, ("rules", "replicas")),
    ImpureFunctions(r"builtins\.hash", HASH, ("rules", "replicas")),
    ImpureFunctions(r"builtins\.input", KEYBOARD, ("rules", "replicas")),
    ImpureFunctions(r"builtins\.print", OUTPUT, ("rules",)),
    ImpureFunctions(r"builtins\.(eval|exec)", EVALUATION, ("rules",)),
    ImpureFunctions(r"os\.(environ|getenv)", ENVIRONMENT, ("replicas",)),
    ImpureFunctions(r"os\.(environb|getenvb)|(posix|nt)path\.expandvars", ENVIRONMENT),
    ImpureFunctions(r"(builtins|io|_io)\.open|subprocess\.\w+|urllib\.request\.urlopen|glob\.i?glob", MACHINE, ("replicas",)),
    ImpureFunctions(r"socket\.(gethostname|getfqdn|gethostbyname|socket)|platform\.node", MACHINE, ("replicas",)),
    ImpureFunctions(r"(os|posix|nt)\.(getpid|getcwd|listdir|scandir|stat|walk|uname|(process_)?cpu_count)", MACHINE, ("replicas",)),
    ImpureFunctions(r"(os\.path|posixpath|genericpath)\.(exists|isfile|isdir|getsize|getmtime)", MACHINE, ("replicas",)),
    ImpureFunctions(r"nt\.(_path)?_(exists|isfile|isdir)", MACHINE, ("replicas",)),
)
"""The first row that matches a name counts."""

_GENERATORS = ImpureFunctions("", RANDOM)
"""Stands for a generator of random numbers that outlives a call. Even with a seed, each call gets other numbers."""


def look_up(value: Any, library_name: str = "") -> ImpureFunctions | None:
    """Return the row for a function or another value, or None if it is not known to be impure.

    Args:
        library_name: the name under which code has found the value in a library. It counts even while a stand-in replaces the function.
    """
    return _row_for(library_name) or _row_for(full_name(value)) or (_GENERATORS if _is_generator(value) else None)


def hint_against(function: Any) -> str | None:
    """Return what to write instead of a function that a rule must not name. Return None for any other function."""
    row = look_up(function)
    return row.impurity.remedy if row is not None and "rules" in row.rejected_by else None


def full_name(value: Any) -> str:
    """Return "module.name" for a function, a method or a class, and "" for most other values."""
    kind = type(value)
    if value is os.environ:
        return "os.environ"
    if kind is MethodType or issubclass(kind, BuiltinFunctionType):
        owner = value.__self__
        name = getattr(value, "__name__", "")
        if module_of(type(owner)) == "random":  # The functions of that module are methods of a hidden instance.
            return f"random.{name}"
        if issubclass(type(owner), type):
            defining_class = next((base for base in owner.__mro__ if name in vars(base)), owner)
            return f"{full_name(defining_class)}.{name}"
        return f"{value.__module__}.{name}" if issubclass(type(owner), ModuleType) else ""
    return f"{value.__module__}.{value.__qualname__}" if kind is FunctionType or issubclass(kind, type) else ""


@lru_cache(maxsize=4096)
def _row_for(name: str) -> ImpureFunctions | None:
    # The first test spares most processes from compiling the patterns.
    package = name.partition(".")[0]
    return next((row for row in _TABLE if package and package in row.pattern and re.fullmatch(row.pattern, name)), None)


def _is_generator(value: Any) -> bool:
    if type(value) in (FunctionType, BuiltinFunctionType, MethodType, type):
        return False
    bases = (base for base in type(value).__mro__ if base.__name__ in ("Random", "Generator", "RandomState"))
    return any(module_of(base).startswith(("_random", "numpy.random")) for base in bases)

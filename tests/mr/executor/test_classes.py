"""The classes and functions of an ordinary script give the same results in a worker as in the script itself."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bloompy_mr import Job, LocalCluster
from bloompy_mr.errors import CallFailed, JobError
from bloompy_mr.jobs import jobfile

pytestmark = pytest.mark.slow

IMPORTS = "import abc, attrs, dataclasses, enum, functools, threading, typing, weakref\n"
SCRIPTS = {
    "data class with slots": "@dataclasses.dataclass(slots=True)\nclass P: x: int\ndef call(): return P(3)",
    "frozen, with a base": "@dataclasses.dataclass(slots=True, frozen=True)\nclass B: x: int\n@dataclasses.dataclass(slots=True, frozen=True)\nclass P(B): y: int\ndef call(): return P(3, 4)",
    "attrs": "@attrs.define\nclass P: x: int\ndef call(): return P(3), hasattr(P(3), '__dict__')",
    "private slot": "class P:\n __slots__ = ('__x',)\n def __init__(self): self.__x = 1\n def __eq__(self, o): return self.__x == o.__x\nONE = P()\ndef call(): return P(), ONE",
    "slots and a dict": "class P:\n __slots__ = ('x', '__dict__', '__weakref__')\n def __eq__(self, o): return (self.x, self.y) == (o.x, o.y)\ndef call():\n p = P(); p.x, p.y = 1, 2\n return weakref.ref(p)()",
    "named tuple": "class P(typing.NamedTuple): x: int\ndef call(): return P(3)",
    "keyword": "class B:\n def __init_subclass__(cls, *, version): cls.version = version\nclass C(B, version=2): pass\ndef call():\n class D(B, version=3): pass\n return C.version, D.version",
    "registry": "class B:\n known = []\n def __init_subclass__(cls): B.known.append((cls.name, cls))\nclass C(B): name = 'c'\nclass D(C): name = 'd'\ndef call(): return D.known",
    "global registry": "KNOWN = []\nclass B[T](abc.ABC):\n def __init_subclass__(cls, **more):\n  super().__init_subclass__(**more); KNOWN.append(cls.__name__)\nclass C[T](B[T]): pass\ndef call(): return C[int]().__class__, KNOWN",
    "hook of an enum": "class B(enum.Enum):\n def __init_subclass__(cls, *, unit): cls.unit = unit\nclass C(B, unit='m'): A = 1\ndef call(): return C.A, C.unit",
    "metaclass": "class M(type):\n made = 0\n def __new__(m, *parts, table):\n  M.made += 1; cls = super().__new__(m, *parts); cls.table = table\n  return cls\nclass C(metaclass=M, table='t'): pass\ndef call():\n class D(C, table='u'): pass\n return C.table, D.table, type(C)",
    "singledispatch": "@functools.singledispatch\ndef f(x): return [f(part) for part in x]\n@f.register\ndef _(x: int | float): return x + 1\n@f.register\ndef _(x: dict): return f(list(x))\nf([1])\ndef call(): return f([1, {2.5: 0}]), f.__name__",
    "singledispatchmethod": "class C:\n @functools.singledispatchmethod\n def f(self, x): return 'any'\n @f.register\n def _(self, x: int): return 'int'\n @functools.singledispatchmethod\n @classmethod\n def g(cls, x): return cls\ndef call(): return C().f(1), C().f(''), C.g(1)",
    "cached_property": "class C:\n @functools.cached_property\n def x(self): return 3\ndef call(): return C().x",
}  # fmt: skip


def call_in(script: str) -> Callable[[], Any]:
    names: dict[str, Any] = {"__name__": "__main__"}
    exec(compile(IMPORTS + script, "script.py", "exec", dont_inherit=True), names)
    return names["call"]


def test_a_call_gives_what_it_gives_at_home(cluster: LocalCluster) -> None:
    calls = {name: call_in(script) for name, script in SCRIPTS.items()}
    with cluster.client.executor() as executor:
        futures = {name: executor.submit(call) for name, call in calls.items()}
    assert {name: future.exception() or future.result() for name, future in futures.items()} == {name: call() for name, call in calls.items()}


def test_a_function_of_a_library_has_the_implementations_that_a_script_has_added(tmp_path: Path) -> None:
    script = """
import pkgutil, bloompy_mr
from pkgutil import iter_importer_modules
class Finder: pass
iter_importer_modules.register(Finder, lambda finder: "added")
with bloompy_mr.LocalCluster() as cluster, cluster.client.executor() as executor:
    print(executor.submit(iter_importer_modules, Finder()).result())
"""
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout == "added\n"


@pytest.mark.parametrize(("script", "place"), [
    ("class C:\n def __init__(self): self.guard = threading.Lock()\nONE = C()\ndef call(*_): return ONE", "ONE → guard"),
    ("class C: guard = [threading.Lock()]\ndef call(*_): return C", "C → guard"),
    ("class C:\n __slots__ = 'guard'\nONE = C(); ONE.guard = (x for x in ())\ndef call(*_): return ONE", "ONE → guard"),
    ("def make(guard): return lambda *_: guard\ncall = make(threading.Lock())", "guard"),
])  # fmt: skip
def test_an_error_names_what_cannot_be_sent(cluster: LocalCluster, script: str, place: str) -> None:
    with pytest.raises(JobError, match=f"cannot be pickled: .*, which is in (map → )?{place}\n"):
        jobfile.make(Job(map=call_in(script)), (), "out", b"")
    with cluster.client.executor() as executor:
        with pytest.raises(CallFailed, match=f"call cannot be pickled: .*, which is in {place}\n"):
            executor.submit(call_in(script)).result()
        with pytest.raises(CallFailed, match="result of the call cannot be pickled: .*, which is in guard\n"):
            executor.submit(call_in("def call(): return {'guard': threading.Lock()}")).result()

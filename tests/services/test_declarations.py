"""The errors for mistakes in the class of a service."""

import textwrap

import pytest

from bloompy import exec_source
from bloompy.errors import RuleError

pytestmark = pytest.mark.slow

START = """
from bloompy import *
from bloompy.stages import partitioned

class Base(Bloom):
    t = table("k: int -> v: int")

    @operation
    def put(self, k: int, v: int) -> int:
        self.t <+- (k, v)
        return v

    @operation(waits=True)
    def wait(self, k: int) -> int: ...

class Service(Base):
"""

MISTAKES = {
    "@operation\ndef f(self, a) -> int: return 1": "argument 'a' of the operation f needs a type",
    "@operation\ndef f(self, a: int): return 1": "needs the type of its result",
    "@operation\ndef f(a: int) -> int: return 1": "must take `self` first",
    "@operation\ndef f(self, *a: int) -> int: return 1": "variable number",
    "@operation\ndef f(self, call: int) -> int: return 1": "cannot have an argument 'call'",
    "@operation\ndef f(self, a: int = 'x') -> int: return 1": "is not of type int",
    "@operation\ndef f(self, a: list[int]) -> int: return 1": "tuple",
    "@operation\ndef f(self) -> dict[str, int]: ...": "frozendict",
    "@operation\ndef f(self) -> Missing: return 1": "Missing",
    "@operation\nasync def f(self) -> int: return 1": "async",
    "@operation\n@staticmethod\ndef f() -> int: return 1": "plain method",
    "@operation\ndef tick(self) -> int: return 1": "every program already has",
    "@operation\ndef f(self) -> bool: return bool(self.wait(k=1))": "wait is an operation",
    "@rule\ndef r(self): self.t <- (r for r in self.t if self.wait(r.k))": "wait is an operation",
    "def helper(self, k): return bool(self.wait(k=k))\n@operation\ndef f(self) -> bool: return self.helper(1)": "wait is an operation",
    "@operation\ndef f(self) -> None: return 1": "returns a value",
    "@operation\ndef f(self) -> int:\n    for r in self.t:\n        self.t <- r\n        if r.v:\n            return 1\n    return 0": "two loops",
    "@operation\ndef f(self, k: int) -> int:\n    if k:\n        return 1": "can end here without a result",
    "@operation\ndef f(self, k: int) -> None: abs(k)": "no side effects",
    "@operation\ndef f(self, k: int) -> bool:\n    new = k not in self.t\n    self.t <= (k, 0)\n    return new": "write self.t <+",
    "s = scratch('k')\n@rule\ndef r(self): self.s <= ((r.k,) for r in self.t)\n"
    "@operation\ndef f(self) -> int:\n    n = len(self.s)\n    self.t <= (0, 0)\n    return n": "would see it in self.s",
    "@operation\ndef f(self, k: int) -> None:\n    self.t <+- (k, 0)\n    if k:\n        self.t <- (k,)": "this <- ignores the <+-",
    "@operation\ndef f(self, n: int) -> None:\n    for k in range(n):\n        if len(self.t) < 3:\n            self.t <+ (k, 0)": "each round",
    "@operation\ndef f(self) -> int: return self.put(1, 2)": "put is an operation",
    "@operation\ndef f(self) -> None: self.put(1, 2)": "put is an operation",
    "@operation\ndef put(self, k: str, v: int) -> int: return 1": "must take the arguments",
    "@operation\ndef put(self, k: int, v: int, w: int) -> int: return 1": "give each further argument a default",
    "@operation\ndef wait(self, k: int) -> int: return 1": "waits=True",
    "@operation\ndef put(self, k: int, v: int) -> int: return super().put(k, v + 1)": "unchanged",
    "@operation\ndef put(self, k: int, v: int) -> int:\n    v = v + 1\n    return super().put(k, v)": "unchanged",
    "@operation\ndef put(self, k: int, v: int) -> int: return super().put(k, v) + 1": "unchanged",
    "@rule\ndef put(self): pass": "only an operation can override",
    "def put(self, k, v): return 1": "write @operation",
    "@rule\ndef r(self): self.put <= (((0.0, '', 1), r.k, r.v) for r in self.t)": "only clients can call it",
    "@rule\ndef r(self): self.wait.waiting <- self.wait.waiting": "rules cannot change wait.waiting",
    "@rule\ndef r(self): self.put.reply <~ ((w.call, 1) for w in self.put.waiting)": "waits=True",
    "@rule\ndef r(self): self.wait.reply <= ((w.call, 1) for w in self.wait.waiting)": "<~",
    "inner = module(Base)\n@rule\ndef r(self): self.inner.wait.reply <~ ((w.call, 1) for w in self.inner.wait)": "only the rules of its module",
    "s = table('k -> word = private', public=True)": "private column 'word'",
    "s = table('k', public='yes')": "True or False",
    "s = table('call_no', public=True)": "rename the column",
}


def error_of(source):
    with pytest.raises(RuleError) as caught:
        exec_source(source, {"__name__": "example"})
    return f"{caught.value.message}\n{caught.value.hint}"


@pytest.mark.parametrize("body", MISTAKES)
def test_a_mistake_is_reported_when_the_class_is_defined(body):
    assert MISTAKES[body] in error_of(START + textwrap.indent(body, "    "))


@pytest.mark.parametrize(
    "body",
    [
        "@operation\ndef f(self) -> int: ...",
        "@operation(waits=True)\ndef f(self) -> int: self.t <+ (1, 1)",
        "@operation\ndef f(self) -> int | None: self.t <+ (1, 1)",
        "@operation\ndef f(self) -> int: self.t <+ (1, 1)\n@rule\ndef r(self): self.f.reply <~ ((c.call, 1) for c in self.f)",
    ],
)
def test_an_operation_needs_no_return_if_its_answer_can_come_from_elsewhere(body):
    names = {"__name__": "example"}
    exec_source(START + textwrap.indent(body, "    "), names)
    assert names["Service"]().put(1, 2) == 2


def test_the_argument_that_decides_the_partition_has_no_default():
    body = "    @operation\n    def f(self, k: int = 0) -> int: return self.t[k].v\n"
    assert "cannot have a default" in error_of(f"{START}{body}\npartitioned(Service, by=['put.k', 'wait.k'])")

"""Errors as text: a rule, or a class, and after "=>" what is said of it.

    self.s <= ((l.src, «l.dts») for l in self.link)  =>  UnknownColumn: link has no column 'dts' | did you mean dst?
    self.made <= self.given  =>  fine

Before ": " stands the kind, after it parts of the message and of the hint. «…» is what the caret marks, else the whole rule; "; " parts
statements, and what is indented belongs to the line above. `@invariant` or `@bootstrap` before a rule say under what it stands, `@class` that
it stands in the class itself.
A file may begin with the collections that its rules know; else they are those below.
"""

from __future__ import annotations

import re
import warnings
from functools import cache
from pathlib import Path
from typing import Any

from bloompy import errors, exec_source

HEAD = """\
import datetime, os, random, secrets, time, uuid, bloompy
from bloompy import *

def f(x):
    return x

@aggregate
def median(values):
    return sorted(values)[len(values) // 2]

class Link(Row):
    src: str = key()
    dst: str = key()
    cost: int

class Kvs(Bloom):
    wait = param(2)
    put = interface.input("key, value")
    got = interface.output("key -> value")
    store = table("key -> value")
    most = lattice.lmax()

"""

COLLECTIONS = """\
    link = table("src, dst -> cost: int")
    typed = table(Link)
    optional = table("k -> v: int | None")
    ratio = table("k -> r: float")
    flag = table("k -> b: bool")
    s = scratch("a, b")
    one = scratch("x")
    number = scratch("n: int")
    message = channel("@dst, a")
    back = loopback("a, b")
    timer = periodic(3)
    out = stdio()
    given = interface.input("a, b")
    made = interface.output("a, b")
    kvs = module(Kvs)
    q = table("k: str -> v: int")
    limit = param(4)
    SIZE = 4
    load = scratch("src -> n: int", default=0)
    tries = scratch("src, k -> n: int", default=0)
    over = table("job: int -> state: str, at: float", default=("RUNNING", 0))
    vote = table("-> ballot: tuple", default=())
    leads = table("-> who: str")
    open = table("-> value: bool")
    kept = table("src: str, k: int -> v: int")
    named = table("-> name, kind, schema")
    other = scratch("k: int, a, src: str")

    def helper(self, x):
        return x
"""


def source(rule: str, kind: str = "rule", collections: str = COLLECTIONS, base: str = "Bloom") -> str:
    """The text of a class with some collections and one rule, its last."""
    method, indented = ("", "\n    ") if kind == "class" else (f"\n    @{kind}\n    def m(self):", "\n        ")
    return f"class P({base}):\n{collections}{method}{indented}{rule.replace(chr(10), indented)}"


def inheriting(rule: str, kind: str, collections: str) -> str:
    """The same with a base class that has the collections: to make those anew takes longer than to read a rule."""
    return source(rule, kind, _interfaces(collections), "Known")


def _interfaces(collections: str, *, others: bool = False) -> str:
    """Those among some collections, which a subclass may use as their own class may not; or all others."""
    return "".join(line for line in collections.splitlines(keepends=True) if ("= interface." in line) != others)


@cache
def names(collections: str) -> dict[str, Any]:
    """What rules find around their class, its base class included."""
    return exec_source(f"{HEAD}class Known(Bloom):\n{_interfaces(collections, others=True)}", {"__name__": "reading"})


def read(rule: str, kind: str = "rule") -> Any:
    """The class with one rule, which is right."""
    return exec_source(inheriting(rule, kind, COLLECTIONS), {**names(COLLECTIONS)})["P"]


def cases(path: Path) -> list[tuple[str, str, str]]:
    """The rules of a file, each with what is said of it, and the collections that it knows."""
    text = path.read_text().partition("\n\n")[2]
    collections, text = text.split("\n\n", 1) if text.startswith(" ") else (COLLECTIONS, text)
    lines = re.sub(r"\n[ ]+", " ", text).splitlines()
    return [(rule.strip(), said.strip(), collections) for rule, _, said in (line.partition("=> ") for line in lines if line)]


def made(text: str, collections: str = COLLECTIONS) -> tuple[Any, Any]:
    """What is raised while a text runs, or else the warning that it gives."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", SyntaxWarning)
        try:
            exec_source(text, {**names(collections)}, "rules.py")
        except Exception as error:
            return error, error
    return (caught[0].category(str(caught[0].message)), caught[0]) if caught else (None, None)


def check_said(found: Any, wanted: str) -> None:
    """Hold an error or warning, or None, against "Kind: message | hint" or "fine"."""
    kind, _, text = wanted.partition(": ")
    message, _, hint = text.partition(" | ")
    assert type(found).__name__ == kind.replace("fine", "NoneType"), found
    assert message in str(found)
    assert hint in (getattr(found, "hint", None) or "")
    if isinstance(found, errors.RuleError):
        assert re.match(r"\[BLM\d{3}\] ", str(found))
        assert f"hint: {found.hint}" in found.__notes__


def source_of(rule: str, collections: str = COLLECTIONS) -> str:
    """The text of a class with a rule as files have it."""
    kind, rule = rule[1:].split(" ", 1) if rule.startswith("@") else ("rule", rule)
    return source(re.sub("[«»]", "", rule).replace("; ", "\n"), kind, collections)


def check(rule: str, wanted: str, collections: str = COLLECTIONS) -> None:
    """Hold what is said of a rule, and where, against a line of a file."""
    kind, rule = rule[1:].split(" ", 1) if rule.startswith("@") else ("rule", rule)
    before, mark, after = (rule if "«" in rule else f"«{rule}»").replace("; ", "\n").partition("«")
    marked = after.partition("»")[0]
    rule = before + after.replace("»", "")
    text = (source if kind == "class" else inheriting)(rule, kind, collections)
    found, place = made(text, collections)
    check_said(found, wanted)
    if found is not None and place.lineno:
        assert (place.filename, place.lineno) == ("rules.py", len(text.splitlines()) - after.count("\n"))
    if isinstance(found, errors.RuleError) and kind != "class":
        assert found.text is not None
        assert found.text[(found.offset or 1) - 1 :].startswith(marked.splitlines()[0]), found.text
        assert found.end_offset == (found.offset or 0) + len(marked) or "\n" in marked

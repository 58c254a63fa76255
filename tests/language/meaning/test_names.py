"""docs/meaning.md, "Names": every way in which rules name what may change, and what it costs to see that; `stories/names.txt` has the rest."""

from __future__ import annotations

import functools
import types
from array import array
from collections.abc import Callable
from typing import Any

import pytest

from bloompy import exec_source
from bloompy.engine.names import change_detection
from bloompy.program import machine_of

PROGRAM = """
from bloompy import Bloom, agg, aggregate, rule, scratch, table
{around}

class P(Bloom):
    a = table("x: int")
    small = scratch("x")

    def below(self, x):
        return x < LIMIT

    def well_below(self, x):
        return self.below(x)

    @rule
    def rules(self):
        self.small <= (a.x for a in self.a if {test})
"""

JUDGE = "class Judge:\n    def __init__(self): self.limit = 5\n"
SETTINGS = "import sys, types\nsettings = sys.modules['its_settings'] = types.ModuleType('its_settings')\nsettings.limit = 5\n"
FORMS: dict[str, tuple[str, str, str]] = {
    "a constant": ("LIMIT = 5", "a.x < LIMIT", "LIMIT = 10"),
    "a constant of another type": ("LIMIT = 1", "str(LIMIT) == 'True' or a.x < 5", "LIMIT = True"),
    "a function": ("def below(x): return x < 5", "below(a.x)", "def below(x): return x < 10"),
    "what a function names": ("LIMIT = 5\ndef below(x): return x < LIMIT", "below(a.x)", "LIMIT = 10"),
    "what a function calls": ("def limit(): return 5\ndef below(x): return x < limit()", "below(a.x)", "def limit(): return 10"),
    "what a function inside a function names": ("LIMIT = 5\ndef below(x): return any(x < LIMIT for _ in 'a')", "below(a.x)", "LIMIT = 10"),
    "what a method names": ("LIMIT = 5", "self.below(a.x)", "LIMIT = 10"),
    "what a method calls": ("LIMIT = 5", "self.well_below(a.x)", "LIMIT = 10"),
    "a dict": ("LIMITS = {'x': 5}", "a.x < LIMITS['x']", "LIMITS['x'] = 10"),
    "a list": ("SMALL = [1]", "a.x in SMALL", "SMALL += [7, 8]"),
    "a set": ("LARGE = {7, 8}", "a.x not in LARGE", "LARGE.clear()"),
    "a list in a dict": ("SMALL = {'x': [1]}", "a.x in SMALL['x']", "SMALL['x'] += [7, 8]"),
    "a list in a tuple": ("SMALL = ('x', [1])", "a.x in SMALL[1]", "SMALL[1].extend([7, 8])"),
    "an equal list, and what is in that": ("SMALL = [1]", "a.x in SMALL", "SMALL = [1]; SMALL += [7, 8]"),
    "a function in a dict": ("LIMIT = 5\nHOW = {'<': lambda x: x < LIMIT}", "HOW['<'](a.x)", "LIMIT = 10"),
    "the value of a default": ("LIMITS = [5]\ndef below(x, limits=LIMITS): return x < limits[0]", "below(a.x)", "LIMITS[0] = 10"),
    "a variable of an enclosing function": (
        "def made():\n    limit = 5\n    def below(x): return x < limit\n    def let(x):\n        nonlocal limit\n        limit = x\n    return below, let\n"
        "below, let = made()", "below(a.x)", "let(10)"),
    "a partial": ("from functools import partial\nLIMITS = [5]\nbelow = partial(lambda limits, x: x < limits[0], LIMITS)", "below(a.x)", "LIMITS[0] = 10"),
    "what a decorated function names": (
        "import functools\ndef same(f):\n    @functools.wraps(f)\n    def call(*a): return f(*a)\n    return call\nLIMIT = 5\n@same\ndef below(x): return x < LIMIT",
        "below(a.x)", "LIMIT = 10"),
    "an attribute of a module": ("import types\nsettings = types.ModuleType('settings')\nsettings.limit = 5", "a.x < settings.limit", "settings.limit = 10"),
    "an attribute of a class": ("class Settings:\n    limit = 5\nclass Mine(Settings): pass", "a.x < Mine.limit", "Mine.limit = 10"),
    "an attribute of an object": ("class Settings: pass\nsettings = Settings()\nsettings.limit = 5", "a.x < settings.limit", "settings.limit = 10"),
    "an attribute in a slot": ("class Settings: __slots__ = ('limit',)\nsettings = Settings()\nsettings.limit = 5", "a.x < settings.limit", "settings.limit = 10"),
    "what a method of an object asks of it": (
        "class Judge:\n    def __init__(self): self.limit = 5\n    def below(self, x): return x < self.limit\njudge = Judge()", "judge.below(a.x)", "judge.limit = 10"),
    "what an object asks of itself when it is called": (
        "class Judge:\n    def __init__(self): self.limit = 5\n    def __call__(self, x): return x < self.limit\njudge = Judge()", "judge(a.x)", "judge.limit = 10"),
    "what the methods of a class name": (
        "LIMIT = 5\nclass Number:\n    def __init__(self, x): self.x = x\n    def small(self): return self.x < LIMIT", "Number(a.x).small()", "LIMIT = 10"),
    "what a method asks of its object in a loop": (
        f"{JUDGE}    def below(self, x): return all([x + n < self.limit for n in (0, 0)])\njudge = Judge()", "judge.below(a.x)", "judge.limit = 10"),
    "what a method asks of its parent": (
        f"{JUDGE}    def below(self, x): return x < self.limit\nclass Mine(Judge):\n    def below(self, x): return super().below(x)\njudge = Mine()",
        "judge.below(a.x)", "judge.limit = 10"),
    "what a property asks of its object": (
        f"{JUDGE}    @property\n    def most(self): return self.limit\njudge = Judge()", "a.x < judge.most", "judge.limit = 10"),
    "what a method of a class asks of it": (
        "class Judge:\n    limit = 5\n    @classmethod\n    def below(cls, x): return x < cls.limit", "Judge.below(a.x)", "Judge.limit = 10"),
    "what inherited methods name": (
        "LIMIT = 5\nclass Number:\n    def __init__(self, x): self.x = x\n    def small(self): return self.x < LIMIT\nclass Mine(Number): pass",
        "Mine(a.x).small()", "LIMIT = 10"),
    "what a class gives to its instances": (
        "class Number:\n    limit = 5\n    def __init__(self, x): self.x = x\n    def small(self): return self.x < self.limit", "Number(a.x).small()", "Number.limit = 10"),
    "what a function imports itself": (
        f"{SETTINGS}def below(x):\n    from its_settings import limit\n    return x < limit", "below(a.x)", "settings.limit = 10"),
    "what a function asks of a module that it imports itself": (
        f"{SETTINGS}def below(x):\n    import its_settings as s\n    return x < s.limit", "below(a.x)", "settings.limit = 10"),
    "the code of a function, as a reload puts it in": ("def below(x): return x < 5", "below(a.x)", "below.__code__ = (lambda x: x < 10).__code__"),
    "a builtin that the module now hides": ("", "a.x < len('hello')", "len = lambda text: 10"),
    "a name inside any(…)": ("LIMIT = 5", "any(b.x == a.x for b in self.a if b.x < LIMIT)", "LIMIT = 10"),
}


@pytest.mark.parametrize("form", FORMS)
def test_what_stands_follows_a_name_that_changes(evaluator: str, form: str) -> None:
    around, test, change = FORMS[form]
    names = exec_source(PROGRAM.format(around=around, test=test))
    p = names["P"](evaluator=evaluator)
    told: list[Any] = []
    p.small.on_insert(told.append)
    p.a.insert(1, 7, 8)
    p.tick()
    assert p.small.rows() == {(1,)}
    exec(change, names)
    p.a.delete(1)
    tick = p.tick()
    assert p.small.rows() == {(7,), (8,)}
    assert sorted(tick.inserted["small"]) == [(7,), (8,)]
    assert tick.deleted["small"] == [(1,)]
    assert sorted(told) == [(1,), (7,), (8,)]
    p.a.delete(7)
    assert p.tick().deleted == {"a": [(7,)], "small": [(7,)]}
    assert p.small.rows() == {(8,)}


@pytest.mark.parametrize(("column", "value", "number"), [("Number", "{}", "a.n"), ("Number | None", "{}", "a.n"), ("tuple[Number, ...]", "({},)", "a.n[0]")])
@pytest.mark.parametrize("class_name", ["Number", "Special"])
def test_a_view_follows_a_name_that_a_method_of_a_value_in_a_column_reads(column: str, value: str, number: str, class_name: str) -> None:
    names = exec_source(f"""
from dataclasses import dataclass
from bloompy import Bloom, rule, scratch, table

LIMIT = SPECIAL_LIMIT = 5

@dataclass(frozen=True)
class Number:
    x: int
    def is_small(self): return self.x < LIMIT

class Special(Number):
    def is_small(self): return self.x < SPECIAL_LIMIT

class P(Bloom):
    a = table("k -> n: {column}")
    small = scratch("k")

    @rule
    def rules(self):
        self.small <= (a.k for a in self.a if {number}.is_small())

p = P()
p.a.insert(("seven", {value.format(f"{class_name}(7)")}))
""")
    p = names["p"]
    p.tick()
    assert not p.small
    names["LIMIT" if class_name == "Number" else "SPECIAL_LIMIT"] = 10
    p.tick()
    assert p.small.rows() == {("seven",)}


# --- what it costs --------------------------------------------------------------------------------------------------

def program_with(below: Callable[[int], bool], **names: Any) -> Any:
    """The program above with a helper."""
    made = exec_source(PROGRAM.format(around="", test="below(a.x)"), {"__name__": "user", "below": below, **names})
    p = made["P"]()
    p.a.insert(1, 7, 8)
    p.tick()
    return p


def test_nothing_is_computed_again_while_nothing_changes():
    asked: list[int] = []

    def below(x: int) -> bool:
        asked.append(x)
        return x < 5

    p = program_with(below)
    p.a.insert(2)
    p.tick()
    p.tick()
    assert sorted(asked) == [1, 2, 7, 8], "what the helper notes itself is no news"
    asked.clear()
    p.tick()
    assert asked == [], "nor is what others do with that: no result depends on it"


def test_what_a_helper_counts_or_remembers_is_its_own():
    global calls
    calls = 0
    known: dict[int, list[bool]] = {}

    @functools.cache
    def slow(x: int) -> bool:
        global calls
        calls += 1
        return x < 5

    def below(x: int) -> bool:
        return known.setdefault(x, [slow(x)])[0]

    p = program_with(below)
    for number in range(10, 20):
        p.a.insert(number)
        p.tick()
    assert calls == 13
    known[7][0] = True
    p.tick()
    assert p.small.rows() == {(1,), (7,)}


def test_rules_that_name_nothing_have_nothing_looked_at():
    names = exec_source(PROGRAM.format(around="", test="a.x < 5"))
    p = names["P"]()
    p.tick()
    assert machine_of(p).evaluator._state.backlog.watch is None


def test_of_very_large_containers_only_the_size_is_looked_at(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(change_detection, "LARGE", 100)
    names = exec_source(PROGRAM.format(around="SMALL = dict.fromkeys(range(200), False)\nSMALL[1] = True", test="SMALL.get(a.x)"))
    p = names["P"]()
    p.a.insert(1, 7, 8, 500)
    p.tick()
    names["SMALL"][7] = True
    p.tick()
    assert p.small.rows() == {(1,)}
    names["SMALL"][500] = True
    p.tick()
    assert p.small.rows() == {(1,), (7,), (500,)}


def test_what_nobody_can_see_is_made_good_when_it_shows():
    names = exec_source(PROGRAM.format(around="", test="a.x < LIMITS[0]"), {"__name__": "user", "LIMITS": array("i", [5])})
    p = names["P"]()
    p.a.insert(1, 7, 8)
    p.tick()
    names["LIMITS"][0] = 10
    p.a.delete(7)
    tick = p.tick()
    assert p.small.rows() == {(1,), (8,)}
    assert tick.inserted == {"small": [(8,)]}


def test_objects_that_stand_for_others_are_not_asked():
    class Proxy:
        @property
        def __class__(self) -> Any:
            raise RuntimeError("no request")

        def __getattr__(self, name: str) -> Any:
            raise RuntimeError("no request")

    request = Proxy()
    p = program_with(lambda x: x < 5 or (x > 100 and request.user))
    p.a.delete(7)
    p.tick()
    assert p.small.rows() == {(1,)}


@pytest.mark.parametrize("depth", range(8))
def test_an_inherited_constant_may_change_in_any_class(depth):
    around = "class Limits: most = 5\nfor _ in range(7):\n    class Limits(Limits): pass"
    names = exec_source(PROGRAM.format(around=around, test="a.x < Limits.most"))
    p = names["P"]()
    p.a.insert(1, 7)
    p.tick()
    assert len(machine_of(p).evaluator._state.backlog.watch._unbound[0]) == 0
    names["Limits"].__mro__[depth].most = 10
    p.tick()
    assert p.small.rows() == {(1,), (7,)}


def test_why_warns_where_names_have_changed_since():
    names = exec_source(PROGRAM.format(around="LIMIT = 5", test="a.x < LIMIT"))
    p = names["P"](provenance=True)
    p.a.insert(1, 7)
    p.tick()
    p.why("small", 1)
    names["LIMIT"] = 10
    p.tick()
    with pytest.warns(UserWarning, match="changed in tick 2"):
        assert "small(x=7)" in str(p.why("small", 7))


def test_modules_of_python_are_not_followed():
    p = program_with(lambda x: len(types.SimpleNamespace(x=x).__dict__) > 0 and x < 5)
    watch = machine_of(p).evaluator._state.backlog.watch
    assert all(function.__module__ == __name__ for function in watch._functions)

"""What `replicated` rejects when it makes the class, and which differences the version of a program shows."""

from __future__ import annotations

import enum
from dataclasses import dataclass
from datetime import timedelta

import attrs
import pytest

from bloompy import Bloom, exec_source, frozendict, param, std, table
from bloompy.errors import ParameterError, ReservedName, UsageError
from bloompy.runtime.groups.program_version import ProgramVersion
from bloompy_paxos import replicated
from bloompy_paxos.replication.determinism import check_deterministic
from bloompy_paxos.replication.errors import NotReplicable
from bloompy_paxos.replication.state.catalog import DeclaredTables
from tests.groups.replicated_programs import Tallies, Tally

SOURCE = """
import datetime, functools, math, os, pathlib, random, time, uuid, zlib
from time import monotonic as seconds
from bloompy import *

def stamp():
    return time.time()

def indirect():
    return stamp()

def imports_late():
    import secrets
    return secrets.token_hex()

def reads_a_file():
    return pathlib.Path("settings").read_text()

@functools.cache
def cached():
    return os.environ["HOME"]

def seeded(seed):
    return random.Random(seed).random()

def recursive(number):
    return number and recursive(number - 1)

def shadows(time):
    return time.time

def computed(x):
    return EXPRESSION

class P(Bloom):
    given = interface.input("x")
    seen = table("x")

    def helper(self):
        return self.inner()

    def inner(self):
        return random.random()

    @rule
    def noting(self):
        self.seen <+ ((CALL,) for g in self.given)
"""


def program_with(expression):
    """Return a program whose rule has an expression. If that reads neither `g` nor `self`, it is in a function of its own."""
    import secrets  # noqa: F401, PLC0415 - the check sees a late import only if the module is loaded

    call, body = (expression, "x") if "g.x" in expression or "self." in expression else ("computed(g.x)", expression)
    return exec_source(SOURCE.replace("CALL", call).replace("EXPRESSION", body), name="<a program>")["P"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "words"),
    [
        ("time.time()", "calls time.time, which reads the clock"),
        ("seconds()", "calls seconds, which reads the clock"),
        ("datetime.datetime.now().year", "calls datetime.datetime.now, which reads the clock"),
        ("random.randint(1, 6)", "calls random.randint, which draws random numbers"),
        ("str(uuid.uuid4())", "calls uuid.uuid4, which draws random numbers"),
        ("hash(x)", "calls hash, which returns a different result in each process"),
        ("open(g.x).read()", "calls open, which reads from its own machine"),
        ("indirect()", "calls indirect, which calls stamp, which calls time.time"),
        ("imports_late()", "calls secrets.token_hex"),
        ("reads_a_file()", "calls read_text"),
        ("cached()", "calls os.environ"),
        ("self.helper()", "calls helper, which calls inner, which calls random.random"),
    ],
)
def test_a_rule_that_is_not_deterministic_is_rejected(expression, words):
    with pytest.raises(NotReplicable, match=f"noting.* cannot be replicated: .*{words}") as caught:
        replicated(program_with(expression))
    assert caught.value.hint


def test_functions_that_only_look_suspicious_are_accepted():
    harmless = "self.now, self.rand, seeded(g.x), recursive(3), shadows(g), math.sqrt(2), zlib.crc32(b''), datetime.timedelta(1).days"
    assert replicated(program_with(f"({harmless})")).__name__ == "ReplicatedP"


def test_allow_excuses_only_the_functions_that_it_names():
    with pytest.raises(NotReplicable) as caught:
        replicated(program_with("indirect()"))
    assert 'allow="stamp"' in caught.value.hint
    program = program_with("(indirect(), cached())")
    with pytest.raises(NotReplicable, match="cached"):
        replicated(program, allow="stamp")
    assert issubclass(replicated(program, allow=["stamp", "cached"]), program)


@pytest.mark.slow
def test_no_program_of_std_raises_a_false_alarm():
    programs = [value for name in std.__all__ if isinstance(value := getattr(std, name), type) and issubclass(value, Bloom)]
    assert len(programs) >= 49
    for program in programs:
        check_deterministic(program)


@pytest.mark.parametrize(
    ("arguments", "error", "words"),
    [
        ({"replicas": 0}, UsageError, "replicas=0"),
        ({"replicas": "3"}, UsageError, "replicas='3'"),
        ({"callbacks": "followers"}, UsageError, "callbacks='followers'"),
        ({"keeps": 5}, UsageError, "no argument 'keeps'"),
        ({"keep": -1}, ParameterError, "keep=-1"),
        ({"keep": 2.5}, ParameterError, "keep=2.5"),
        ({"pulse_s": "fast"}, ParameterError, "pulse_s='fast'"),
        ({"keep_s": None}, ParameterError, "keep_s=None"),
        ({"election_s": 0.1}, ParameterError, "too short for a heartbeat"),
        ({"allow": print}, UsageError, "needs the names of functions"),
        ({"allow": [print]}, UsageError, "needs the names of functions"),
    ],
)
def test_wrong_arguments(arguments, error, words):
    with pytest.raises(error, match=words) as caught:
        replicated(Tally, **arguments)
    assert caught.value.hint


def test_wrong_programs():
    class Clashing(Bloom):
        replica_log = table("x")

    with pytest.raises(UsageError, match="needs a program's class"):
        replicated(Tally())
    with pytest.raises(UsageError, match="replicated already"):
        replicated(Tallies)
    with pytest.raises(ReservedName, match="replica_log"):
        replicated(Clashing)


@dataclass(frozen=True)
class Quota:
    size: int


@attrs.frozen
class Policy:
    name: str
    quota: Quota


class Configured(Bloom):
    setting = param(None)


@pytest.mark.parametrize(
    "make",
    [
        lambda number: number,
        lambda number: {"limits": [number]},
        lambda number: {"wait": timedelta(number)},
        lambda number: frozendict(limit=number),
        Quota,
        lambda number: Policy("default", Quota(number)),
    ],
)
def test_the_version_shows_any_difference_in_a_param(make):
    first, equal, other = (ProgramVersion.of(Configured("g", setting=make(number))) for number in (1, 1, 2))
    assert first == equal
    assert first.differences(other) == "another value of setting"


def layout_with_enum(members):
    """Return the layout of a table whose column is an enum with these members."""
    source = 'from bloompy import Bloom, table\nclass P(Bloom):\n    painted = table("key -> colour: Colour", durable=True)\n'
    program = exec_source(source, {"__name__": __name__, "Colour": enum.Enum("Colour", members)})["P"]
    return DeclaredTables(program, None, "a replica").layouts["painted"]


@pytest.mark.parametrize(("value", "other"), [(1, 2), ("red", "blue")])
def test_the_layout_of_a_table_depends_on_the_values_of_an_enum_and_not_on_their_names(value, other):
    layout = layout_with_enum({"RED": value})
    assert layout_with_enum({"CRIMSON": value}) == layout
    assert layout_with_enum({"RED": other}) != layout
    assert layout_with_enum({"RED": value, "BLUE": other}) != layout

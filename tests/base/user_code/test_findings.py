"""What the checks must find at the end of a way, what they must leave alone, and what large objects cost."""

from __future__ import annotations

import json
import os
from datetime import UTC, datetime
from pathlib import Path

import attrs
import pytest

from bloompy import Bloom, std
from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.ownership import Owner, owner_of, owner_of_file
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.errors import DoubtfulTest, MisleadingRule, UsageError
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated
from bloompy_paxos.replication.errors import NotReplicable
from tests.base.user_code.promises import FLOW, PROGRAM, loaded, warnings_of
from tests.base.user_code.ways import FROM_FUNCTIONS, WAYS
from tests.flows.test_reuse import Committing
from tests.hash_seeds import printed_with_hash_seed

CALL = [WAYS["a call"]]
AROUND = """
import logging, os, queue, uuid
from datetime import datetime
from random import choice

GENERATOR = random.Random(1)
draw = GENERATOR.random
LOG = logging.getLogger("user")
QUEUE = queue.Queue()

@dataclasses.dataclass(frozen=True)
class Order:
    item: str
    id: uuid.UUID = dataclasses.field(default_factory=uuid.uuid4)
    def age_s(self): return time.time()

class Key:
    def __hash__(self): return hash("key")
    @classmethod
    def fresh(cls): return uuid.uuid4()

def matched(x):
    match x:
        case Order(item): return item

def with_module(source=random): return source.random()
def with_class(source=datetime): return source.now()
"""


def explored(program, row=(1,), **params):
    model = Model(allow="no properties")
    model.add(program, "a", **params)
    model.input("a", "given", row)
    try:
        model.explore(progress=False).raise_if_failed()
    except DoubtfulTest as doubt:
        return doubt.message
    return ""


@pytest.mark.parametrize("leaf", [
    "choice([1])", "GENERATOR.randint(1, 2)", "draw()", "random.Random().random()", "random.SystemRandom().random()", "os.urandom(1)",
    "datetime.now()", "time.gmtime()", "time.strftime('%H')", "Order(x)", "Key.fresh()", "with_module()", "with_class()",
    "getattr(random, 'random')()", "__import__('random').random()",
])
def test_sources_of_time_and_chance_are_refused(leaf):
    program = loaded(CALL, leaf, around=AROUND).Program
    for _ in range(2):
        with pytest.raises(MisleadingRule, match="Program.compute"):
            program()


@pytest.mark.parametrize("leaf", [
    "random.Random(x).random()", "random.Random(7).random()", "time.gmtime(x)", "datetime(2024, 1, x.day)", "datetime.fromtimestamp(x)",
    "isinstance(x, Order)", "isinstance(x, (int, Order))", "isinstance(x, Key | Order)", "matched(x)", "Key()", "LOG.info('%s', x)",
    "uuid.uuid5(uuid.NAMESPACE_DNS, x)", "x.time + x.random", "QUEUE.put(x)", "json.dumps(x)", "type(x) is Order",
])
def test_harmless_code_gives_no_warning(leaf):
    program = loaded(CALL, leaf, around=AROUND).Program
    assert warnings_of(program) + warnings_of(lambda: replicated(program)) == ""


@pytest.mark.slow
def test_our_own_rules_give_no_warning():
    from bloompy_fs.rules.datanode import DataNode
    from bloompy_fs.rules.namenode import NameNode
    from bloompy_mr.policies import jobtracker_class
    from bloompy_paxos import MultiPaxos
    from bloompy_paxos.replication.determinism import check_deterministic

    programs = [value for name in std.__all__ if isinstance(value := getattr(std, name), type) and issubclass(value, Bloom)]
    for program in [*programs, NameNode, DataNode, MultiPaxos, jobtracker_class()]:
        assert warnings_of(lambda program=program: check_deterministic(program)) == ""


def test_a_given_time_in_the_local_zone_troubles_only_replicas():
    program = loaded(CALL, "time.localtime(x)").Program
    assert warnings_of(program) == ""
    with pytest.raises(NotReplicable, match="time.localtime"):
        replicated(program)


def test_an_excused_function_gives_no_warning():
    module = loaded([WAYS["a constructor"]], "time.time() * 0")
    assert warnings_of(lambda: replicated(module.Program, allow="leaf")()) == ""

    class Excused(module.Program):
        __deterministic__ = "leaf"

    class Mistaken(module.Program):
        __deterministic__ = module.leaf

    assert warnings_of(lambda: replicated(Excused)) + warnings_of(Excused) + explored(Excused) == ""
    with pytest.raises(UsageError, match="needs the names of functions"):
        Mistaken()


@pytest.mark.usefixtures("misleading_rules")
def test_a_model_searches_params_and_the_values_in_rows():
    module = loaded([WAYS["a param"]], "x", around=AROUND)
    assert explored(module.Program) == ""
    assert "random numbers" in explored(module.Program, function=lambda x: module.choice([x]))
    module = loaded(CALL, "x.age_s() * 0", around=AROUND)
    assert "reads the clock" in explored(module.Program, row=(module.Order("lamp"),))


def test_views_follow_the_methods_of_values_in_rows():
    around = "TAX = 1\n@dataclasses.dataclass(frozen=True)\nclass Item:\n    def price(self): return TAX"
    module = loaded(CALL, "x", PROGRAM.replace('"x"', '"x: Item"').replace("{call}", "x.price()"), around)
    program = module.Program()
    program.given.insert((module.Item(),))
    program.tick()
    module.TAX = 2
    program.tick()
    assert program.result.rows() == {(2,)}


def test_what_a_function_counts_or_queues_recomputes_no_view():
    around = f"{AROUND}\nSTATS = types.SimpleNamespace(calls=0)\ndef count():\n    STATS.calls += 1"
    module = loaded(CALL, "count() or QUEUE.put(x)", around=around)
    programs = [module.Program(), module.Program()]
    for number in range(5):
        for program in programs:
            program.given.insert(number)
            program.tick()
            module.QUEUE.get()
    assert module.STATS.calls == 10


# -- flows


def run_with_work(folder: Path, leaf: str, around: str):
    """Return the result of a flow, and whether its step was reused."""
    if not (folder / "given.csv").exists():
        (folder / "given.csv").write_text("x\n1\n")
    flow = loaded(CALL, leaf, FLOW.replace("TYPE", "int"), around).Program(given=folder / "given.csv")
    report = flow.run(small=0, work=folder / "work", on=Committing(folder / os.urandom(4).hex()))
    return str(next(iter(flow.result)).value), report.steps[0].reused


@pytest.mark.slow
@pytest.mark.parametrize(("around", "leaf"), [
    ("label = string.Template('SETTING').substitute", "label()"),
    ("label = 'SETTING'.format", "label()"),
    ("import re\nfind = re.compile('SETTING').findall", "find('1 2')[0]"),
    ("pick = operator.itemgetter(SETTING)", "pick('012')"),
    ("class Rate(enum.Enum): ONLY = SETTING", "Rate.ONLY.value"),
    ("class Rate(msgspec.Struct): value: int = SETTING", "Rate().value"),
    ("class Rate(typing.NamedTuple): value: int = SETTING", "Rate().value"),
    ("def same(x): return x\nlabel = functools.wraps(same)(functools.partial(same, SETTING))", "label()"),
    ("class Label:\n    def __init__(self, text): self.text = text\n    def get(self): return self.text\n"
     "first, second = Label('').get, Label('SETTING').get", "first() + second()"),
])
def test_a_step_runs_again_if_an_object_holds_another_value(around, leaf, tmp_path):
    results = [run_with_work(tmp_path, leaf, around.replace("SETTING", setting)) for setting in "121"]
    assert results == [("1", False), ("2", False), ("1", True)]


@pytest.mark.slow
@pytest.mark.parametrize("way", [way.name for way in WAYS.values() if way.members and "without self" not in way.tags])
def test_a_step_runs_again_with_another_param(way, tmp_path):
    (tmp_path / "given.csv").write_text("x\n1\n")
    program = FLOW.replace("TYPE", "int").replace("{members}", "    rate = param(0)\n{members}")
    module = loaded([WAYS[way]], "x", program, inner="(lambda x: self.rate)")
    for rate in (1, 2):
        flow = module.Program(given=tmp_path / "given.csv", rate=rate)
        flow.run(small=0, work=tmp_path / "work", on=Committing(tmp_path / str(rate)))
        assert flow.result.rows() == {(rate, 1)}


@pytest.mark.slow
@pytest.mark.parametrize(("leaf", "is_spelled_out"), [
    ("os.environ['USERS_RATE']", True),
    ("os.environ.get('USERS_RATE', '0')", True),
    ("getenv('USERS_RATE')", True),
    ("os.getenv('users_rate'.upper())", False),
    ("dict(os.environ)['USERS_RATE']", False),
])
def test_a_step_runs_again_with_another_environment(leaf, is_spelled_out, tmp_path, monkeypatch):
    results = []
    for name, value in (("USERS_RATE", "1"), ("USERS_RATE", "2"), ("USERS_OTHER", "3")):
        monkeypatch.setenv(name, value)
        results.append(run_with_work(tmp_path, leaf, "import os\nfrom os import getenv"))
    assert results == [("1", False), ("2", False), ("2", is_spelled_out)]


@pytest.mark.slow
def test_each_way_has_the_same_digest_in_every_process():
    script = """
from bloompy_mr.flows.value_digests import digest
from tests.base.user_code.promises import loaded
from tests.base.user_code.ways import FROM_FUNCTIONS
for way in FROM_FUNCTIONS:
    print(way.name, "blind" in way.tags or digest(loaded([way], "x").step0).hex())
"""
    first, second = (printed_with_hash_seed(seed, script) for seed in (1, 2))
    assert first == second


def test_a_step_that_reads_a_file_is_not_reused(tmp_path):
    for _ in range(2):
        assert not run_with_work(tmp_path, f"Path({__file__!r}).read_text()[0]", "from pathlib import Path")[1]


@pytest.mark.parametrize(("call", "leaf"), [
    ("leaf(x)", "(1, (local(x),))"),
    ("leaf(x)", "Pair(1, local(x))"),
    ("leaf(x)", "Hour(local(x))"),
    ("leaf(x)", "Slot(local(x))"),
    ("leaf(x)['time']", "{'time': local(x)}"),
    ("tuple(leaf(x))", "(local(x) for _ in 'a')"),
    ("defined_later(x)", "x"),
    ("LATER['key'](x)", "x"),
])
def test_the_repeated_hour_has_two_keys_inside_other_values(call, leaf):
    around = """
from zoneinfo import ZoneInfo
def local(x): return x.astimezone(ZoneInfo("Europe/Berlin"))
Pair = collections.namedtuple("Pair", "number time")
Hour = dataclasses.make_dataclass("Hour", ["time"], frozen=True)
Slot = attrs.make_class("Slot", ["time"], frozen=True, slots=True)
LATER = {}
"""
    module = loaded(CALL, leaf, FLOW.replace("TYPE", "datetime").replace("{call}", call), around)
    module.defined_later = module.LATER["key"] = module.local
    flow = module.Program(given=[(datetime(2024, 10, 27, hour, 30, tzinfo=UTC),) for hour in (0, 1)])
    flow.tick()
    assert [row.count for row in flow.result] == [1, 1]


# -- large objects, and owners


@pytest.mark.parametrize("table", [
    "dict.fromkeys(range(50_000), abs)",
    "functools.reduce(lambda rest, _: [rest], range(50_000))",
    "functools.reduce(lambda rest, _: types.SimpleNamespace(rest=rest), range(3_000))",
])
def test_a_walk_keeps_its_budget_and_says_where_it_has_stopped(table):
    walk = Walk(QUICK_ITEMS)
    walk.add(loaded(CALL, "TABLE", around=f"TABLE = {table}").leaf)
    walk.run()
    assert len(walk.reached) <= QUICK_ITEMS
    assert [spot.place.chain()[0] for spot in walk.blind_spots] == ["TABLE"]


@pytest.mark.slow
def test_a_large_table_of_plain_values_hides_no_function():
    program = loaded(CALL, "TABLE[x]", around="TABLE = [(1, 'a')] * 1_100_000").Program
    assert warnings_of(lambda: replicated(program)) == ""


@pytest.mark.slow
def test_a_function_in_a_large_table_of_objects_is_found():
    around = "Entry = attrs.make_class('Entry', ['value'])\nTABLE = [Entry([number]) for number in range(20_000)]"
    module = loaded(CALL, "TABLE[x].value[0]", around=around)
    assert warnings_of(lambda: replicated(module.Program)) == ""
    module.TABLE[12_345].value[0] = lambda: module.time.time()
    assert "reads the clock" in warnings_of(lambda: replicated(module.Program))


def test_a_function_that_an_installed_package_calls_is_found():
    around = "exec(compile('def stamp(): return time.time()', '/site-packages/library.py', 'exec'), library := {'time': time})"
    program = loaded(CALL, "stamp()", around=f"{around}\nstamp = library['stamp']").Program
    with pytest.raises(NotReplicable, match="calls stamp, which calls time.time"):
        replicated(program)


@pytest.mark.parametrize("way", [way.name for way in FROM_FUNCTIONS])
def test_a_function_that_draws_is_called_for_each_row(way):
    def may_draw(function):
        walk = ImpurityWalk()
        walk.add(function)
        return walk.may_vary()

    assert may_draw(loaded([WAYS[way]], "random.random()").step0)
    assert "blind" in WAYS[way].tags or not may_draw(loaded([WAYS[way]], "x").step0)


def test_whose_code_is_this():
    definitions = (loaded, Bloom, replicated, json.dumps, os.path.join, int, os, attrs.evolve)
    assert list(map(owner_of, definitions)) == [Owner.USER, *[Owner.BLOOMPY] * 2, *[Owner.PYTHON] * 4, Owner.INSTALLED]
    assert owner_of_file("/home/ann/bloompy/queue.py") is Owner.USER

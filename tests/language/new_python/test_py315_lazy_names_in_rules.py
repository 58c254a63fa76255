"""A name from a `lazy` import behaves like one from a plain import, wherever a rule or a job reaches it."""

import pickle
import sys
from importlib import import_module

import pytest

from bloompy.errors import MisleadingRule, UnsupportedStatement
from bloompy_mr import Job
from bloompy_mr.jobs.jobfile import pickled
from bloompy_paxos import replicated
from bloompy_paxos.replication.errors import NotReplicable
from tests.base.user_code.conftest import without_users_modules  # noqa: F401 - this is a fixture
from tests.flows.test_reuse import Committing

TOOLS = "from time import time\nfrom bloompy import agg, row\nOFFSETS = [10]\ndef shifted(x): return x + OFFSETS[0]\n"
IMPORTS = {
    "from users_lib import tools": "tools.",
    "lazy from users_lib.tools import OFFSETS, agg, row, shifted, time": "",
    "lazy from users_lib import tools": "tools.",
    "lazy import users_lib.tools": "users_lib.tools.",
    "lazy import users_lib.tools as tools": "tools.",
    "import users_face": "users_face.",
    "__lazy_modules__ = ['users_lib.tools']\nfrom users_lib.tools import OFFSETS, agg, row, shifted, time": "",
}
"""Each way to import the tools, with the text that then stands for `@` before their names. The first is not lazy."""
_, *LAZY_IMPORTS = IMPORTS
PROGRAM = """
import bloompy, bloompy_mr
def function(x): return {body}
class Program(bloompy.Bloom):
    given = bloompy.table("x")
    result = bloompy.scratch("value")
    def helper(self, x): return len(self.given) * {body}
    @bloompy.rule
    def compute(self):
        self.result <= ({head} for g in self.given)
"""
FLOW = (
    PROGRAM.replace("bloompy.Bloom", "bloompy_mr.Flow")
    .replace('bloompy.table("x")', 'bloompy_mr.files("given.csv", "x: int")')
    .replace('scratch("value")', 'interface.output("value ->")')
)


def forget_modules():
    for name in [name for name in sys.modules if name.startswith("users_")]:
        del sys.modules[name]


@pytest.fixture(params=IMPORTS)
def load(request, tmp_path, monkeypatch):
    """A function that imports a program anew, given the head of its rule and the body of its function and helper."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    (tmp_path / "users_lib").mkdir()
    (tmp_path / "users_lib/__init__.py").touch()
    (tmp_path / "users_face.py").write_text(LAZY_IMPORTS[0])

    def load_program(head, body="x", program=PROGRAM, tools=TOOLS):
        forget_modules()
        prefix = IMPORTS[request.param]
        text = program.format(head=head.replace("@", prefix), body=body.replace("@", prefix))
        (tmp_path / "users_program.py").write_text(request.param + text)
        (tmp_path / "users_lib/tools.py").write_text(tools)
        return import_module("users_program")

    return load_program


def after_one_tick(module):
    program = module.Program()
    program.given.insert(1)
    program.tick()
    return program


def test_a_rule_cannot_name_the_clock(load):
    with pytest.raises(UnsupportedStatement, match="time is not allowed in a rule"):
        load("@time()")


def test_an_instance_refuses_the_clock_behind_a_function(load):
    with pytest.raises(MisleadingRule, match="(?s)time.*may get other rows"):
        load("function(g.x)", "@time()").Program()


def test_replicas_refuse_random_numbers_behind_a_function(load):
    with pytest.raises(NotReplicable, match="random.random"):
        replicated(load("@shifted(g.x)", tools=TOOLS + "lazy import random\ndef shifted(x): return random.random()").Program)


def test_row_and_agg_keep_their_meaning(load):
    assert after_one_tick(load("@row(value=@agg.sum(g.x + 1))")).result.rows() == {(2,)}


def test_an_aggregate_of_the_user_keeps_its_meaning(load):
    tools = TOOLS + "import bloompy\n@bloompy.aggregate\ndef shifted(values): return max(values) + 10\n"
    assert after_one_tick(load("@shifted(g.x)", tools=tools)).result.rows() == {(11,)}


@pytest.mark.parametrize("head", ["g.x + @OFFSETS[0]", "@shifted(g.x)", "function(g.x)", "self.helper(g.x)"])
def test_a_view_follows_a_constant(load, head):
    program = after_one_tick(load(head, "@shifted(x)"))
    assert program.result.rows() == {(11,)}
    sys.modules["users_lib.tools"].OFFSETS[0] = 20
    program.tick()
    assert program.result.rows() == {(21,)}


@pytest.mark.parametrize("load", LAZY_IMPORTS, indirect=True)
def test_an_import_that_no_rule_reaches_stays_lazy(load):
    after_one_tick(load("g.x", "@shifted(x)"))
    assert "users_lib.tools" not in sys.modules


@pytest.mark.parametrize("load", LAZY_IMPORTS, indirect=True)
def test_the_imported_module_may_import_the_program(load):
    assert after_one_tick(load("@shifted(g.x)", tools="from users_program import Program\n" + TOOLS)).result.rows() == {(11,)}


@pytest.mark.filterwarnings("ignore::RuntimeWarning")
@pytest.mark.parametrize("load", LAZY_IMPORTS, indirect=True)
def test_a_failing_import_raises_when_the_rule_uses_it(load):
    module = load("@shifted(g.x)", tools="import users_nothing")
    with pytest.raises(ImportError):
        after_one_tick(module)


def test_a_job_takes_the_imported_code_along(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "users_job.py").write_text("lazy import users_face\ndef function(x): return users_face.shifted(x)")
    (tmp_path / "users_face.py").write_text("lazy from users_tools import shifted")
    (tmp_path / "users_tools.py").write_text(TOOLS)
    code = pickled(Job(map=import_module("users_job").function))
    forget_modules()
    monkeypatch.undo()
    job, *_ = pickle.loads(code)
    assert job.map(1) == 11


def test_a_step_of_a_flow_runs_again_after_an_edit(load, tmp_path):
    (tmp_path / "given.csv").write_text("x\n1\n")
    for offset in (10, 200):
        module = load("*(function(g.x), 0)", "@shifted(x)", FLOW, TOOLS.replace("10", str(offset)))
        flow = module.Program(given=tmp_path / "given.csv")
        flow.run(small=0, work=tmp_path / "work", on=Committing(tmp_path / f"jobs{offset}"))
        assert flow.result.rows() == {(0,), (offset + 1,)}

"""The Python side of the playground, in this Python: what it makes of a visitor's file."""

from __future__ import annotations

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from bloompy.commands.tour.fault_trial import TrialPassed
from bloompy.commands.tour.narration import passed_text
from bloompy.testing.runner_session import current
from docs.playground import build
from docs.playground.compiling import is_left_out
from docs.playground.examples import EXAMPLES
from docs.playground.runner.bridge import Bridge
from docs.playground.runner.file_run import FileRun
from docs.playground.runner.messages import Request, Result
from docs.playground.toolchain import BuildError

ROOT = Path(__file__).parents[2]
TOUR = EXAMPLES["order"].request().source.replace("runs=200", "runs=10")
BUG = "self.cancelled <= (p.item for"
REPAIRED = TOUR.replace(BUG, "self.ready <~ ((p.shop, self.me, p.item) for")
MODEL = """
from bloompy import Bloom, table
from bloompy.testing.model_checker import Model
from bloompy.testing import exhaustive

class Shop(Bloom):
    item = table("name")

def built(model):
    model.add(Shop, "a")
    model.input("a", "item", ("bread",))
    model.always("nothing is there", lambda view: not len(view["a"].item))
    return model
"""
EXHAUSTIVE = f"{MODEL}\n@exhaustive\ndef test_shop(model):\n    built(model)\n"


def run(source: str, **fields: str) -> Result:
    return FileRun(Request("order.py", source, **fields)).run()


@pytest.mark.slow
def test_the_tour_fails_at_its_rule_and_its_advice_repairs_it() -> None:
    result = run(TOUR)
    assert (result.verdict, result.tests, result.has_page) == ("failed", {"test_order": "failed"}, True)
    lines = TOUR.split("\n")
    assert BUG in lines[result.line - 1]
    lines[result.line - 1] = " " * 8 + result.advice.split("\n")[-1].strip()
    repaired = run("\n".join(lines))
    assert (repaired.verdict, repaired.line, repaired.token, repaired.has_page) == ("passed", None, "", False)
    assert repaired.summary.startswith("It holds in all 10 runs")


@pytest.mark.slow
def test_a_token_repeats_its_run_without_a_search() -> None:
    token = run(TOUR).token
    assert run(TOUR.replace("runs=10", "runs=1"), test="test_order", replay=token).token == token
    assert "The run of the link does not fail" in run(REPAIRED, test="test_order", replay=token).summary
    for damaged in ("damaged", token[:-5], token.replace("bloompy1", "bloompy9")):
        result = run(TOUR, test="test_order", replay=damaged)
        assert (result.verdict, "replay token of this link" in result.summary) == ("mistake", True)


@pytest.mark.slow
def test_another_protocol_in_the_file_of_the_tour_gets_none_of_its_advice() -> None:
    results = [run(source.replace("def test_order", "def test_mine")) for source in (TOUR, REPAIRED)]
    assert [(result.verdict, result.advice) for result in results] == [("failed", ""), ("passed", "")]


@pytest.mark.parametrize(
    ("counts", "told"),
    [
        ({}, "no faults"),
        ({"delay": 19}, "19 messages late"),
        ({"drop": 1, "duplicate": 2, "crash": 1}, "1 message lost, 2 sent twice, 1 crash"),
        ({"corrupt": 2}, "2 corrupted frames"),
    ],
)
def test_a_pass_names_all_faults_with_their_nouns(counts: dict[str, int], told: str) -> None:
    assert passed_text(TrialPassed(5, Counter(counts)), Path("order.py")).startswith(f"✓ It holds in all 5 runs, with {told}.\n")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "told"),
    [
        ("raise ValueError('x' * 10**6)", "ValueError: xxx"),
        ("def test_a(): assert False, 'x\\n' * 10**5", "AssertionError: x"),
        ("def f(): g()\ndef g(): f()\nf()", "RecursionError"),
    ],
    ids=["long line", "many lines", "many frames"],
)
def test_a_huge_error_is_clipped(source: str, told: str) -> None:
    details = run(source).details
    assert told in details
    assert "…" in details
    assert len(details) < 5000


def test_a_folder_that_cannot_be_written_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "build").touch()
    monkeypatch.setattr(build, "SITE", tmp_path / "build" / "playground" / "site")
    with pytest.raises(BuildError, match="must be able to write into .*playground"):
        build.build()


@pytest.mark.parametrize("source", [EXHAUSTIVE, f"{MODEL}\nresult = built(Model()).explore()", f"{MODEL}\nbuilt(Model()).explore().raise_if_failed()"], ids=["test", "variable", "raised"])
def test_a_failed_exploration_is_drawn(source: str) -> None:
    bridge = Bridge(lambda text: None)
    result = json.loads(bridge.run(json.dumps({"file_name": "shop.py", "source": source})))
    assert (result["verdict"], result["has_page"]) == ("failed", True)
    story = json.loads(bridge.answer('{"place": "run/story"}'))["body"]
    assert "nothing is there" in story["headline"]["failure"]


def test_a_simulation_that_fails_outside_a_test_is_drawn() -> None:
    source = f"{TOUR}\nfrom bloompy.sim import Simulation\nsim = Simulation()\nnode = sim.add(Order, 'a')\n"
    result = run(source + "node.done.insert('lamp')\nnode.cancelled.insert('lamp')\nsim.run(until=1)\n")
    assert (result.verdict, result.has_page) == ("failed", True)


def test_tests_run_up_to_the_first_failure_or_alone() -> None:
    source = "def test_a(): pass\ndef test_b(): assert 1 > 2\ndef test_c(): pass\n"
    result = run(source)
    assert (result.verdict, result.line, result.tests) == ("failed", 2, {"test_a": "passed", "test_b": "failed", "test_c": "not run"})
    assert run(source, test="test_c").tests == {"test_a": "not run", "test_b": "not run", "test_c": "passed"}
    assert run(source.replace(">", "<")).summary == "All 3 tests pass."
    assert "has no test 'test_d'" in run(source, test="test_d").details


@pytest.mark.slow
@pytest.mark.parametrize(
    ("source", "line", "told"),
    [
        pytest.param(TOUR.replace("g.item for g", "g.iten for g"), 34, "did you mean item?", id="column"),
        pytest.param(TOUR.replace(BUG, "self.cancelled <= (1 / 0 for"), 35, "ZeroDivisionError", id="in a rule"),
        pytest.param("x = 1\ny = (", 2, "SyntaxError", id="syntax"),
        pytest.param("import sys\nsys.exit(3)", 2, "SystemExit: 3", id="exit"),
        pytest.param("def test_a():\n    raise KeyboardInterrupt", 2, "KeyboardInterrupt", id="interrupt"),
        pytest.param("error = ValueError('inside')\nraise ExceptionGroup('all', [error])", 2, "ValueError: inside", id="group"),
        pytest.param("import no_such_package", 1, "download the file", id="import"),
        pytest.param("def test_a(sim): pass", None, "nothing gives test_a its argument `sim`", id="fixture"),
        pytest.param("async def test_a(): assert False", None, "its code would never run", id="async"),
        pytest.param("class TestA:\n    def test_a(self): assert False", None, "tests in class TestA", id="class"),
    ],
)
def test_a_mistake_is_told_in_a_few_lines(source: str, line: int | None, told: str) -> None:
    session = current()
    result = run(source)
    assert result.verdict in ("mistake", "failed")
    assert result.line == line
    assert told in result.summary + result.details
    assert len(result.details.split("\n")) <= 15
    assert str(ROOT) not in result.details
    assert current() is session


def test_a_protocol_that_never_works_does_not_pass() -> None:
    result = run(TOUR.replace('shop.buy.insert("lamp")', "pass").replace("faults=Faults(drop=0.1, duplicate=0.1, delay=0.2)", "faults=None"))
    assert result.verdict == "failed"
    assert "the lamp is charged for and sent" in result.details


def test_questions_about_a_run_that_is_gone_are_refused() -> None:
    bridge = Bridge(lambda text: None)
    bridge.run(json.dumps({"file_name": "shop.py", "source": EXHAUSTIVE}))
    bridge.run(json.dumps({"file_name": "shop.py", "source": "raise ValueError('\\ud800')"}))
    assert json.loads(bridge.answer('{"place": "run/story"}'))["ok"] is False


AS_IN_A_BROWSER = """
import _thread, json, os, socket, sys, threading, time

def refuse(*arguments, **named):
    raise SystemExit("a browser cannot do this")

del time.thread_time
threading.Thread.start = _thread.start_new_thread = os.fork = socket.socket.__init__ = refuse
for name in ("anyio", "click", "cloudpickle", "google_crc32c", "httptools", "numpy", "IPython", "pytest", "sqlite3"):
    sys.modules[name] = None
from bloompy.base import os_compat
os_compat.HAS_THREADS = False

from docs.playground.runner.bridge import Bridge
bridge = Bridge(lambda text: None)
for source, questions in json.load(sys.stdin):
    result = json.loads(bridge.run(json.dumps({"file_name": "order.py", "source": source})))
    assert result["has_page"], result
    for question in questions:
        answer = json.loads(bridge.answer(json.dumps(question)))
        assert answer["ok"], (question, answer)
import bloompy.testing.fault_search.pages.showing
print(json.dumps([module.__file__ for name, module in sys.modules.items() if name.startswith("bloompy")]))
"""


@pytest.mark.slow
def test_it_needs_no_threads_no_servers_and_nothing_that_the_build_leaves_out() -> None:
    story = {"place": "run/story"}
    files = [
        (TOUR, [story, {"place": "run/why?row=0"}, {"place": "run/story?fork=undo/0"}]),
        (EXHAUSTIVE, [story]),
        (EXAMPLES["network"].request().source, [{"place": "about"}, story, {"place": "run/step", "order": {}}, {"place": "nodes/all"}]),
    ]
    done = subprocess.run([sys.executable, "-c", AS_IN_A_BROWSER], input=json.dumps(files), cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    imported = [Path(file).resolve().relative_to(ROOT.resolve()).as_posix() for file in json.loads(done.stdout)]
    assert "bloompy/inspection/ui/run/view.py" in imported
    assert [name for name in imported if is_left_out(name) or name == "bloompy/runtime/web/server.py"] == []

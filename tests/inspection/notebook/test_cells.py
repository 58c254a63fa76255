"""What results, errors and steps show in a cell, and what Tab completes. One shell runs all cells, because its start takes longest."""

from __future__ import annotations

import json
import re
from itertools import groupby

import pytest

from tests.inspection.notebook.cells import Shown, run_cells
from tests.inspection.notebook.rule_errors import FAILING_RULES, WRONG_CLASS, line_count

pytest.importorskip("IPython")

LOSSY = "faults=Faults(drop=0.5)"
HARMLESS = "runs=10, faults=Faults(duplicate=0.9)"

COMPLETED = {
    "node.hea": "node.heard",
    "node.heard.ins": "node.heard.insert",
    "node.program.hea": "node.program.heard",
    'sim["al': 'sim["alice',
    'sim["alice"].': 'sim["alice"].heard',
    "len(sim['b'].hea": "len(sim['b'].heard",
    "nodes[0].heard.to_p": "nodes[0].heard.to_pandas",
}
PRESS_TAB = f"""
from IPython.core.completer import provisionalcompleter
completer = get_ipython().Completer
with provisionalcompleter():
    lines = {{line: [line[:c.start] + c.text for c in completer.completions(line, len(line))] for line in {list(COMPLETED)}}}
print(json.dumps(lines))
"""
EXPLORING = {
    "start": 'sim = Simulation(); nodes = [sim.add(Tell, "alice"), sim.add(Tell, "b")]; node = nodes[0]; sim.settle()',
    "steps": 'node.say.insert("hi")\nwhile step := sim.step(): display(step); print(step, step == True)',
    "with jedi": f"get_ipython().Completer.use_jedi = True{PRESS_TAB}",
    "without jedi": f"get_ipython().Completer.use_jedi = False{PRESS_TAB}",
}
FAILED = {
    "campaign": f"campaign(hear, {LOSSY})",
    "shrunk": f"campaign(hear, {LOSSY}).failure",
    "outcome": f"campaign(hear, {LOSSY}).failure.outcome",
    "lineage": "lineage.lineage_driven(hear, end_of_faults_s=1)",
    "exploration": "lossy = hear_in(Model(loss=1)); explored = lossy.explore(); explored",
    "counterexample": "explored.counterexample",
    "report": "explored.counterexample.report()",
    "replay": "lossy.replay(explored.counterexample.token)",
}
PASSED = {
    "passed campaign": f"campaign(hear, {HARMLESS})",
    "passed outcome": "run_once(hear)",
    "passed exploration": "hear_in(Model()).explore()",
    "passed test": f"random_faults({HARMLESS})(hear)()",
    "passed test of a model": "exhaustive(hear_in)()",
    "confluence": 'from bloompy.testing.confluence import check_confluence\ncheck_confluence(Divide, {"put": [(1,), (2,)]}, runs=5)',
}
UNDECIDED = {
    "interrupted": f"def stop(sim):\n    if sim.seed == 2: raise KeyboardInterrupt\n    hear(sim)\ncampaign(stop, {HARMLESS})",
    "out of time": f"campaign(hear, {HARMLESS}, time_limit_s=0)",
    "test out of time": "random_faults(faults=Faults(), time_limit_s=0)(hear)()",
    "never reached": f'campaign(lambda sim: (hear(sim), sim.sometimes("rain", False)), {HARMLESS})',
    "no faults": "campaign(hear, runs=1, faults=Faults(drop=0.5))",
    "too many states": "hear_in(Model()).explore(max_states=1, walks=0)",
    "too many runs": "lineage.lineage_driven(hear, end_of_faults_s=1, max_runs=1)",
}
FAILED_TESTS = {
    "check": f"campaign(hear, {LOSSY}).check()",
    "random_faults": f"random_faults({LOSSY})(hear)()",
    "lineage_driven": "import bloompy.testing\nbloompy.testing.lineage_driven(hear)()",
    "exhaustive": "exhaustive(loss=1)(hear_in)()",
    "raise_if_failed": "explored.raise_if_failed()",
}
OTHERS = {
    "definition": WRONG_CLASS,
    "picture": "run_once(hear).sim",
    "callbacks": """\
def plain(row):
    raise ValueError("from a function")
async def coroutine(row):
    raise ValueError("from a coroutine")
for callback in (plain, coroutine):
    program = Divide(); program.inverse.on_insert(callback)
    with Node(program) as node:
        await node.call("put", (1,), reply="inverse")
sim = Simulation()
async def forgetful(node):
    asyncio.create_task(coroutine(None))
sim.add(Divide, "b", main=forgetful); sim.run(for_s=1); sim.close()""",
    "short": "random_faults(divide)()",
    "whole": "%tb",
    "not ours": 'json.loads("{")',
    "our bug": "Simulation.run(None)",
    "group": """\
async def fail():
    raise ValueError("the real mistake")
async def work(node):
    async with asyncio.TaskGroup() as group:
        group.create_task(fail())
sim = Simulation(); sim.add(Tell, "a", main=work); sim.run(until=1)""",
    "names": """\
from bloompy.language.analysis.checking import check
from bloompy.inspection.ui import save
rude = run_once(lambda sim: hear(sim, "rude"))
print(rude.error, Tell().explain(), check(Tell), Tell.dataflow().svg())
print(save(rude).read_text(), save(run_once(divide)).read_text())""",
    "fails after its runs": """\
from bloompy import scratch
from bloompy.testing import check_global
class Known(Bloom):
    friend = table("@node, to")
    known = scratch("@node, by")
    @rule
    def both_ways(self):
        self.known <= ((f.to, f.node) for f in self.friend)
check_global(Known, lambda network: None, nodes="ab", runs=2, faults=Faults())""",
    "rerun": """\
from bloompy.sim.vacuity.failure_comparison import kind_of
get_ipython().compile._filename_map[hear.__code__.co_filename] = 99  # A kernel does this when the cell runs again.
again = run_once(lambda sim: hear(sim, "rude"))
"cell [99]" in Tell.program_ir.rules[0].place, kind_of(again.error) == kind_of(rude.error)""",
}


@pytest.fixture(scope="module")
def shown() -> dict[str, Shown]:
    return run_cells({**EXPLORING, **FAILING_RULES, **FAILED, **PASSED, **UNDECIDED, **FAILED_TESTS, **OTHERS})


def marks(cell: Shown) -> list[str]:
    """Return the marks of the verdicts that a cell shows."""
    assert not cell.error, cell.error
    return re.findall("<p class='said[^>]*>(.) ", cell.html)


@pytest.mark.slow
def test_results_begin_with_their_verdict(shown: dict[str, Shown]) -> None:
    for mark, names in (("✗", FAILED), ("✓", PASSED), ("?", UNDECIDED)):
        assert {name: marks(shown[name]) for name in names} == {name: [mark] for name in names}
        for name in names:
            assert not re.search(r"[A-Z]\w*\(\w+=", shown[name].text), f"{name} is a list of attributes"


@pytest.mark.slow
def test_a_failure_has_one_picture_and_its_reason_and_no_markup_of_the_user(shown: dict[str, Shown]) -> None:
    for name in (*FAILED, *FAILED_TESTS):
        html = shown[name].html
        assert (html.count("<svg"), "is lost" in html, "cell [1], line 25" in html, "<b>hi" in html) == (1, True, True, False), name


def test_dollar_signs_of_the_user_begin_no_formula(shown: dict[str, Shown]) -> None:
    for name in (*FAILED, *PASSED, *UNDECIDED, *FAILED_TESTS, "picture"):
        assert re.match("<div class=.[^>]*mathjax_ignore tex2jax_ignore", shown[name].html), name


def test_a_logged_traceback_names_the_cell(shown: dict[str, Shown]) -> None:
    assert not shown["callbacks"].error
    logs = re.split("an on_insert callback raised|a task of the simulation has failed", shown["callbacks"].printed)[1:]
    places = [re.findall(r"cell \[\d+\], (line .*)\n +raise ValueError", log) for log in logs]
    in_function, in_coroutine = ["line 2, in plain"], ["line 4, in coroutine"]
    assert [place for place, _ in groupby(places)] == [in_function, in_coroutine]
    assert "ipykernel_" not in shown["callbacks"].printed


def test_a_failed_test_raises_a_short_error_with_one_headline(shown: dict[str, Shown]) -> None:
    for name in FAILED_TESTS:
        error = shown[name].error
        assert len(re.findall("b has no heard|b heard: it does not hold", error)) == 1, name
        assert line_count(shown[name]) <= 15, error


def test_an_error_in_a_rule_is_short_and_points_at_the_cell(shown: dict[str, Shown]) -> None:
    for name in FAILING_RULES:
        error = shown[name].error
        assert line_count(shown[name]) <= 15, error
        assert "in rule Divide.invert at cell [1], line 15\n  p = Row(x=0)\n" in error, error
        assert error.count("division by zero") == 1, error
        assert ".py" not in error + shown[name].printed, error
    assert "in rule Divide.invert at cell [1], line 15" in shown["in a node"].printed


def test_a_mistake_in_a_class_is_underlined(shown: dict[str, Shown]) -> None:
    place, source, underline, message, hint = shown["definition"].error.splitlines()
    assert re.fullmatch(r"cell \[\d+\], line 4", place)
    assert (source[underline.index("^") :][: underline.count("^")], message[:13], hint[:5]) == ("p.y", "UnknownColumn", "hint:")


def test_tb_shows_all_frames_and_other_errors_keep_theirs(shown: dict[str, Shown]) -> None:
    assert "bloompy/engine/" not in shown["short"].error
    assert "bloompy/engine/" in shown["whole"].error
    assert "decoder.py" in shown["not ours"].error
    assert "bloompy/sim/" in shown["our bug"].error


def test_a_check_that_fails_after_its_runs_shows_no_pass(shown: dict[str, Shown]) -> None:
    assert "check_global did not test known" in shown["fails after its runs"].error
    assert not shown["fails after its runs"].html


def test_a_group_of_errors_shows_what_is_inside(shown: dict[str, Shown]) -> None:
    assert "ValueError: the real mistake" in shown["group"].error
    assert "line 2, in fail" in shown["group"].error


def test_no_report_or_page_names_the_file_of_a_cell(shown: dict[str, Shown]) -> None:
    printed = shown["names"].printed
    assert not shown["names"].error
    assert not re.findall(r"ipykernel_|\b\d+\.py\b", printed)
    # These are the headlines of the two pages: the line of the invariant, and the line of the rule that divides.
    assert {"cell [1], line 29", "cell [1], line 15"} <= set(re.findall(r'"place": ?"(cell[^"]*)", ?"emphasis"', printed))


def test_a_failure_stays_the_same_when_its_cell_runs_again(shown: dict[str, Shown]) -> None:
    assert shown["rerun"].text == "(True, True)"


def test_a_step_in_a_cell_shows_what_happened(shown: dict[str, Shown]) -> None:
    steps = shown["steps"]
    assert "0.001 s: b receives from alice\n\ntell\n  to | text\n  b  | hi" in steps.text
    assert "0.001 s: b, tick 2\n\nheard\n  text\n+ hi" in steps.text
    assert "<td>+</td><td>hi</td>" in steps.html
    assert set(steps.printed.split()) == {"True"}


@pytest.mark.parametrize("cell", ["with jedi", "without jedi"])
def test_tab_completes_addresses_and_collections(shown: dict[str, Shown], cell: str) -> None:
    offered = json.loads(shown[cell].printed)
    assert {typed: offered[typed] for typed, whole in COMPLETED.items() if whole not in offered[typed]} == {}

"""`bloompy tour` as a visitor takes it: see it break, repair it as told, go on."""

from __future__ import annotations

import re
import sys
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from bloompy.commands.commands import main
from bloompy.commands.program_loader import load
from bloompy.commands.tour import routing_tour
from bloompy.commands.tour.command import own_copy
from bloompy.commands.tour.tour_topics import PAGES
from bloompy.inspection.ui import browser_launcher
from bloompy.sim import Simulation

FILE = Path("bloompy-tour/order.py")
HASTY = "self.cancelled <= (p.item for b in self.beat for p in self.promised if p.item not in self.done)"
"""The rule at fault."""


@pytest.fixture(autouse=True)
def _folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def tour(*options: str) -> Result:
    """A visit; each is a process of its own, which has not imported the file before."""
    sys.modules.pop("order", None)
    return CliRunner().invoke(main, ["tour", *options])


def edit(old: str, new: str) -> None:
    """A visitor changes the file."""
    text = FILE.read_text(encoding="utf-8")
    assert old in text
    FILE.write_text(text.replace(old, new), encoding="utf-8")


def replace_as_told(output: str) -> None:
    """Do what the tour says: in place of a line, another one."""
    found = re.search(r"In (\S+), replace line (\d+) by:\n\n  (.*)\n", output)
    assert found is not None, output
    path, line, new = found.groups()
    lines = Path(path).read_text(encoding="utf-8").splitlines()
    lines[int(line) - 1] = f"        {new}"
    Path(path).write_text("\n".join(lines) + "\n", encoding="utf-8")


@pytest.mark.slow
def test_it_breaks_is_repaired_as_told_and_then_stands_crashes_too(monkeypatch: pytest.MonkeyPatch) -> None:
    shown: list[str] = []
    monkeypatch.setattr(browser_launcher.webbrowser, "open", lambda address: shown.append(address) or True)
    first = tour()
    assert first.exit_code == 0, first.output
    assert "both_or_neither does not hold.\nOne fault is enough: go(item=lamp) from shop to depot is lost." in first.output
    assert "Your browser" not in first.output, "nobody sits before this terminal"
    assert "bank has done(item=lamp), depot has cancelled(item=lamp). The last row comes from order.py:35" in first.output
    page = Path("bloompy-tour/order.html").read_text(encoding="utf-8")
    assert '"failure":"both_or_neither","text":"does not hold","place":"order.py:39"' in page
    assert re.search(r"Shrinking reduced \d+ faults to 1\.", page)

    replace_as_told(first.output)
    edit("runs=200", "runs=100")
    second = tour()
    assert "✓ It holds in all 100 runs" in second.output
    assert "bloompy demo" in second.output

    edit("faults=Faults(drop=0.1, duplicate=0.1, delay=0.2)", "faults=Faults.mix()")  # "harder", it says
    assert "crashes" in (third := tour("--browser").output)
    assert "Your browser shows this run. Click a row to see why it is there: bloompy-tour/order.html" in third
    assert shown == [Path("bloompy-tour/order.html").resolve().as_uri()]
    edit('"item -> shop")', '"item -> shop", durable=True)')
    edit('"item, partner")', '"item, partner", durable=True)')
    edit('done = table("item")', 'done = table("item", durable=True)')
    assert "✓ It holds in all 100 runs" in (last := tour().output)
    assert "crashes" in last


@pytest.mark.slow
@pytest.mark.parametrize("columns", [80, 93, 200])
def test_the_diagram_cuts_no_row(columns: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", str(columns))
    [diagram] = [paragraph for paragraph in tour().output.split("\n\n") if "│" in paragraph]
    assert "…" not in re.sub("… .* later", "", diagram)
    assert diagram.count("(") == diagram.count(")")
    assert "partner=depot)" in diagram
    assert max(map(len, diagram.splitlines())) <= columns


@pytest.mark.slow
def test_to_cancel_nothing_is_no_repair() -> None:
    own_copy(FILE.name)
    edit("self.cancelled <=", "# self.cancelled <=")
    output = tour().output
    assert "✗ both or neither" in output
    assert "add to the rules of `partner`" in output


@pytest.mark.slow
def test_a_repair_beside_the_hasty_rule_is_told_which_rule_that_is() -> None:
    own_copy(FILE.name)
    again = "self.ready <~ ((p.shop, self.me, p.item) for b in self.beat for p in self.promised if p.item not in self.done)"
    edit(HASTY, f"{again}\n        {HASTY}")
    assert "replace line 36 by" in (output := tour().output), output


@pytest.mark.slow
def test_where_nothing_is_done_nothing_is_praised() -> None:
    own_copy(FILE.name)
    edit("self.done <= (g.item for g in self.go)", "")
    edit(HASTY, "")
    edit("runs=200", "runs=20")
    output = tour().output
    assert "✗ Nothing failed, but the protocol did not work either. This never happened in 20 runs:" in output
    assert "the lamp is charged for and sent" in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mistake", "told"),
    [
        ("self.canceled <= self.beat", r"line 35\n +self\.canceled <= self\.beat\n +\^+\n.*\[BLM201\].*\nhint: did you mean self\.cancelled\?"),
        ("self.cancelled <= (p for", r"line 35\n +self\.cancelled <= \(p for\n +\^\nSyntaxError"),
        ("self.cancelled <= (1 / 0 for p in self.promised)", r"line 35, in rule Order\.partner\n.*\n.*\nZeroDivisionError"),
    ],
)
def test_mistakes_are_told_with_their_line(mistake: str, told: str) -> None:
    own_copy(FILE.name)
    edit(HASTY, mistake)
    found = tour()
    assert found.exit_code == 1
    assert re.search(told, found.output), found.output
    assert "bloompy/testing" not in found.output


def test_what_is_there_is_never_overwritten() -> None:
    FILE.parent.mkdir()
    FILE.write_text("mine = 1\n", encoding="utf-8")
    found = tour()
    assert found.exit_code == 1
    assert "has no 'test_order'" in found.output
    assert FILE.read_text(encoding="utf-8") == "mine = 1\n"


@pytest.mark.parametrize("stop", PAGES)
def test_other_stops_are_pages_to_copy_from(stop: str) -> None:
    found = tour(stop)
    assert found.exit_code == 0
    assert found.output.startswith("# ")
    assert not FILE.exists()


@pytest.mark.slow
def test_famous_bugs_are_files_to_test() -> None:
    output = tour("bugs").output
    assert output.count("  pytest bloompy-tour/bugs/") == 9
    assert "pytest bloompy-tour/bugs/one_copy.py" in output
    assert "A write that was acknowledged is lost with the only machine that had it." in output
    test: Any = load("bloompy-tour/bugs/one_copy.py:test_bug")
    with pytest.raises(AssertionError):
        test()


def test_famous_bugs_say_that_they_need_pytest(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "pip install" not in tour("bugs").output
    monkeypatch.setattr("bloompy.commands.tour.command.find_spec", lambda name: None)
    assert tour("bugs").output.endswith("They need pytest, which is not installed here: pip install pytest\n")


@pytest.mark.slow
def test_a_network_is_shown_with_its_three_rules(monkeypatch: pytest.MonkeyPatch) -> None:
    shown: list[object] = []
    monkeypatch.setattr(routing_tour, "show_run", lambda target, *given: shown.append(load(target)))
    output = tour("network").output
    assert "three rules say what a route is" in output
    assert "  self.dist <= ((n.node, n.node, 0) for n in self.node)\n" in output
    assert "bloompy explain --rules bloompy-tour/network.py:Network distances" in output
    [sim] = shown
    assert isinstance(sim, Simulation)
    assert sim["a"].route["a", "e"].hop == "b"


def test_a_network_without_its_run_is_told_no_story() -> None:
    path = own_copy(routing_tour.FILE)
    path.write_text(path.read_text(encoding="utf-8").partition("WIRES")[0], encoding="utf-8")
    found = tour("network")
    assert found.exit_code == 1
    assert re.fullmatch(r"Error: bloompy-tour/network\.py has no 'network'.*\n", found.output), found.output

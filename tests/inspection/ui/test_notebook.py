"""The page in the cells of a notebook: without a server, and with buttons for a run that goes on."""

from __future__ import annotations

from threading import Event, Thread
from types import SimpleNamespace
from typing import Any

import pytest
from IPython.core.formatters import DisplayFormatter

from bloompy.errors import UsageError
from bloompy.inspection.ui.notebook_requests import answer
from bloompy.inspection.ui.run.controls import RUN_S, SimulationControls
from bloompy.inspection.ui.run_page_serving import _picture
from bloompy.sim import Simulation
from bloompy.testing.fault_search.pages.showing import site_of
from tests.sim.programs import Beat, Broadcast
from tests.testing.model_checker.models.two_phase import Hasty, two_phase


def broadcast() -> Simulation:
    sim = Simulation()
    for name in "abcd":
        sim.add(Broadcast, name)
    sim.settle()
    return sim


def events(sim: Simulation, kind: str) -> list[tuple[str, str]]:
    return [(one.node, one.peer) for one in sim.trace if one.kind == kind]


@pytest.mark.slow
def test_a_counterexample_displays_its_report_and_its_page_has_a_still_picture() -> None:
    counterexample = two_phase(2, Hasty).explore().counterexample
    assert counterexample is not None
    report = counterexample.report()
    assert DisplayFormatter().format(report)[0]["text/plain"] == str(report)
    assert "step 5" in _picture(counterexample._run_outcome().history)


def test_a_message_under_way_is_held_delivered_and_dropped() -> None:
    sim = broadcast()
    hand = SimulationControls(sim)
    sim["a"].put.insert("hello")
    hand.obey("step", {})
    to_b, to_c, _ = (one.frame for one in sim.trace if one.kind == "send" and one.node == "a")
    hand.obey("hold", {"frame": to_b})
    hand.obey("drop", {"frame": to_c})
    hand.obey("run", {})
    assert ("hello",) not in sim["b"].got
    assert events(sim, "drop") == [("a", "c")]
    hand.obey("deliver", {"frame": to_b})
    assert ("hello",) in sim["b"].got
    with pytest.raises(UsageError, match="has arrived, or is lost"):
        hand.obey("drop", {"frame": to_c})


def test_nodes_crash_restart_and_are_cut_off_by_hand() -> None:
    sim = broadcast()
    hand = SimulationControls(sim)
    hand.obey("crash", {"node": "a"})
    assert not sim["a"].up
    hand.obey("restart", {"node": "a"})
    hand.obey("cut", {"node": "b"})
    assert hand.can().isolated_nodes == ["b"]
    sim["a"].put.insert("hello")
    hand.obey("run", {})
    assert ("hello",) in sim["c"].got
    assert ("hello",) not in sim["b"].got
    hand.obey("heal", {})
    assert hand.can().isolated_nodes == []
    with pytest.raises(UsageError, match="nothing is left to happen"):
        hand.obey("step", {})
    for order, given in (("jump", {}), ("crash", {"node": "z"}), ("drop", {"frame": "x"})):
        with pytest.raises(UsageError):
            hand.obey(order, given)


def test_run_goes_on_where_only_timers_are_left() -> None:
    sim = Simulation()
    node = sim.add(Beat, "a")
    sim.run(until=1)
    before = len(node.beats)
    SimulationControls(sim).obey("run", {})
    assert sim.now == 1 + RUN_S
    assert len(node.beats) > before


def test_two_pages_of_one_run_take_turns() -> None:
    sim = broadcast()
    first, second = SimulationControls(sim), SimulationControls(sim)
    obeyed = Event()

    def crash() -> None:
        first.obey("crash", {"node": "a"})
        obeyed.set()

    with sim.turn:
        turn, third = sim.turn, SimulationControls(sim)
        assert sim.turn is turn
        thread = Thread(target=crash)
        thread.start()
        second.obey("crash", {"node": "b"})
        third.obey("crash", {"node": "c"})
        assert not obeyed.is_set()
    thread.join()
    assert [node.address for node in sim.up] == ["d"]


def test_ipython_in_a_terminal_shows_where_the_page_is(monkeypatch: pytest.MonkeyPatch) -> None:
    formatter = DisplayFormatter(active_types=["text/plain"])
    monkeypatch.setattr("IPython.get_ipython", lambda: SimpleNamespace(display_formatter=formatter))
    with broadcast().ui() as page:
        shown, _ = formatter.format(page)
        assert shown == {"text/plain": f"<page at {page.url}>"}


def test_what_a_cell_asks_is_answered_as_a_server_would() -> None:
    site = site_of(broadcast())

    def ask(**asked: Any) -> dict[str, Any]:
        return answer(site, {"view": "v", "id": 1, **asked})

    assert ask(page=True)["page"].startswith("<!doctype html>\n<html data-inside=")
    assert ask(place="about")["body"]["views"]["run"] is True
    assert ask(place="run/jump", order={}) == {"view": "v", "id": 1, "ok": False, "body": ask(place="run/jump", order={})["body"]}
    assert ask(place="elsewhere")["ok"] is False


def test_without_anywidget_a_cell_has_the_picture_and_says_what_would_bring_more(monkeypatch: pytest.MonkeyPatch) -> None:
    shown: list[str] = []
    monkeypatch.setattr("bloompy.inspection.notebook.inline_run_display.find_spec", lambda name: None)
    monkeypatch.setattr("IPython.display.display", lambda one: shown.append(one.data))
    broadcast().ui()._ipython_display_()
    [html] = shown
    assert "<svg" in html
    assert "pip install &#x27;bloompy[notebook]&#x27;" in html

"""The page in a real browser: what people see and do there, in one browser for all tests, since its start takes longest."""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from enum import Enum
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest
from msgspec import to_builtins

from bloompy import Bloom, Node, interface, periodic, rule, table
from bloompy.base.limits import Limits
from bloompy.commands.serving.launchers import free_addresses
from bloompy.commands.tour.protocols.network import wired
from bloompy.inspection.ui import save, show
from bloompy.inspection.ui.authentication import PUBLIC, AuthenticatedSite, with_key
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy.inspection.ui.notebook_requests import answer
from bloompy.inspection.ui.page import page as html
from bloompy.inspection.ui.request_routing import EmptyView, PageSite
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.server import WebServer
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.testing import run_once
from bloompy.testing.fault_search.pages.showing import site_of
from tests.inspection.failures.test_named_rows import election
from tests.inspection.ui.browser import Page, browser, expect
from tests.inspection.ui.cluster import Clerk, Porter, running
from tests.inspection.ui.run.orders import LAMP, lost, ordering
from tests.inspection.ui.scripted_servers import START, Stage, shop
from tests.sim.programs import Broadcast
from tests.testing.fault_search.lineage.programs.routes import joined
from tests.testing.model_checker.models.two_phase import Hasty, two_phase


@pytest.fixture(scope="module")
def page() -> Iterator[Page]:
    with browser() as found:
        yield found


def site(live: bool = False) -> PageSite:
    views = {"run": EmptyView("Nobody <b>runs</b>.", "bloompy </script> run"), "nodes": EmptyView("No nodes.")}
    return PageSite("<i>a try", "live, <b>here</b>", live, views)


# --- every view -------------------------------------------------------------------------------------------------


def test_what_is_not_there_says_what_brings_it(page: Page) -> None:
    with BackgroundServer(WebServer(site())) as server:
        page.goto(server.url)
        expect(page.locator("h1")).to_have_text("Nobody <b>runs</b>.")
        expect(page.locator("pre")).to_have_text("bloompy </script> run")
        expect(page.locator("#state")).to_have_text("live, <b>here</b>")
        page.goto(f"{server.url}#nodes")
        expect(page.locator("h1")).to_have_text("No nodes.")
        expect(page.locator("nav a")).to_have_count(0)


def test_the_help_explains_the_view_that_is_shown(page: Page) -> None:
    with BackgroundServer(WebServer(site())) as server:
        page.goto(f"{server.url}#nodes")
        expect(page.locator("h1")).to_have_text("No nodes.")
        page.keyboard.press("?")
        expect(page.get_by_role("dialog")).to_contain_text("Stood still:")
        expect(page.get_by_role("dialog")).not_to_contain_text("In an incident:")
        expect(page.get_by_role("dialog").locator("button, h3")).to_have_text(["Close", "Keys", "This view"])
        page.goto("about:blank")


def test_a_counterexample_and_an_example_of_a_model_show_steps_and_reasons(page: Page, tmp_path: Path) -> None:
    model = two_phase(2, Hasty)
    model.sometimes("tm hears", lambda view: len(view["tm"].ready) > 0)
    result = model.explore()
    assert result.counterexample is not None
    page.goto(result.counterexample.save(tmp_path / "wrong.html").as_uri())
    expect(page.locator("h1")).to_contain_text("consistent: it does not hold")
    expect(page.locator("#panel")).to_contain_text("ResourceManager.phases")
    for label in ("start", "step 1", "step 5"):
        expect(page.locator("svg text").get_by_text(label, exact=True)).to_be_visible()
    page.goto(result.example("tm hears").save(tmp_path / "example.html").as_uri())
    expect(page.locator("h1")).to_have_text("✓ tm hears: it is true after 2 steps")
    page.goto("about:blank")


def test_only_views_that_show_something_have_tabs_and_keys(page: Page) -> None:
    sim = Simulation()
    sim.add(Broadcast, "a")
    sim.settle()
    whole = site_of(sim).views
    views = {"run": EmptyView("Not yet."), "nodes": whole["nodes"], "jobs": EmptyView("No jobs.")}
    tabs, current = page.locator("nav a"), page.locator("nav a[aria-current]")
    with BackgroundServer(WebServer(PageSite("a try", "live", True, views))) as server:
        page.goto(server.url)
        expect(tabs).to_have_text(["Nodes"])
        page.keyboard.press("2")
        assert "#" not in page.url
        views["run"] = whole["run"]
        expect(tabs).to_have_text(["Run", "Nodes"])
        expect(current).to_have_text("Nodes")  # the new tab takes nobody away
        page.keyboard.press("1")
        expect(current).to_have_text("Run")
        views["run"] = EmptyView("Closed.")
        expect(page.locator("h1")).to_have_text("Closed.")
        expect(tabs).to_have_text(["Nodes"])
        views["run"] = whole["run"]  # a link waits for its view
        expect(current).to_have_text("Run")
        page.goto(f"{server.url}#constructor")
        page.keyboard.press("?")
        expect(page.locator("#digits")).to_have_text("12Run, Nodes")
        page.goto("about:blank")


def test_a_page_whose_server_has_gone_says_so_and_comes_back(page: Page) -> None:
    [address] = free_addresses(1)  # The system could give a port of its own choice to another process meanwhile.
    with BackgroundServer(WebServer(site(live=True), address)) as server:
        page.goto(server.url)
        expect(page.locator("h1")).to_be_visible()
    page.wait_for_function(
        "() => { lastAnswerAt -= 1000; showConnectionState(); return $('state').textContent.includes('no answer for'); }"
    )  # seconds pass
    with BackgroundServer(WebServer(site(live=True), address)):
        expect(page.locator("#state")).to_have_text("live, <b>here</b>")


def test_a_browser_gets_in_by_the_address_and_stays_in(page: Page) -> None:
    entrance = AuthenticatedSite(site())
    with BackgroundServer(WebServer(entrance, secret="a secret of the tests", public=PUBLIC, key=entrance.keys.lasting)) as server:
        page.goto(server.url)
        expect(page.locator("h1")).to_have_text("This page opens only with its key.")
        page.goto(with_key(server.url, entrance.keys.passing()))
        expect(page.locator("h1")).to_have_text("Nobody <b>runs</b>.")
        assert "key" not in page.url
        page.reload()
        expect(page.locator("h1")).to_have_text("Nobody <b>runs</b>.")
        with page.expect_popup() as opened:
            page.evaluate("url => { open(url) }", f"{server.url}#run")
        expect(opened.value.locator("h1")).to_have_text("Nobody <b>runs</b>.")
        opened.value.close()


# --- Run --------------------------------------------------------------------------------------------------------


def test_a_saved_run_explains_its_rows_and_ends_otherwise(page: Page, tmp_path: Path) -> None:
    page.goto(save(lost(), tmp_path / "run.html", test=ordering, forks=4).as_uri())
    expect(page.locator("h1")).to_contain_text("✗ both_or_neither does not hold")
    expect(page.locator("nav a")).to_have_text(["Run"])
    chips, asked, why = page.locator(".chip"), page.locator(".line.asked"), page.locator("ul.why")
    expect(chips).to_have_text([re.compile(r"^done\("), re.compile(r"^cancelled\(")])

    # The depot's row: what it rests on is blue, and the lost message is named.
    chips.nth(1).click()
    expect(why).to_contain_text(f"✕ go(item={LAMP}) never came")
    expect(why).to_contain_text("for p in self.promised")
    expect(page.locator(".msg.asked")).to_have_count(1)
    before = asked.count()
    chips.nth(0).press("Enter")
    expect(page.locator(".msg.asked")).to_have_count(5)
    assert asked.count() > before
    expect(chips.nth(0)).to_be_focused()

    # Values are text; keys go through time and nodes; a row is chosen by the keyboard, which stays where it was.
    page.keyboard.press("Home")
    expect(page.locator("#when")).to_contain_text("1/9")
    page.keyboard.press("ArrowDown")
    expect(page.locator(".who h2")).to_have_text("bank")
    row = page.locator("tr[tabindex]", has_text="<img src=x")
    expect(row).to_contain_text(LAMP)
    row.focus()
    page.keyboard.press("Enter")
    expect(row).to_be_focused()
    expect(row).to_have_attribute("aria-selected", "true")
    page.keyboard.press("ArrowRight")
    expect(page.locator(".who h2")).to_have_text("depot")
    assert page.locator("img").count() == 0

    page.keyboard.press("f")
    page.get_by_role("button", name="Deliver it instead").click()
    expect(page.locator("h1")).to_have_text("✓ every invariant holds")
    expect(page.locator(".said p")).to_contain_text("from shop to depot arrives")
    page.get_by_role("button", name="Back to the run").click()
    expect(page.locator("h1")).to_contain_text("does not hold")
    page.get_by_role("button", name="Crash").click()
    expect(page.locator(".said p")).to_contain_text("If depot crashes before its tick 3")
    page.get_by_role("button", name="Back to the run").click()
    page.locator(".msg.lost").dispatch_event("click")
    expect(page.locator("table", has_text="would have added")).to_contain_text(f"donewould have addeditem{LAMP}")
    expect(page.get_by_text("Click a row")).to_have_count(1)
    page.locator(".head", has_text="shop").click()
    expect(page.get_by_text("Click a row")).to_have_count(1)


@pytest.mark.parametrize(("frame", "lost_to"), [(3, ["bank", "depot"]), (4, ["depot"])])
def test_messages_that_a_crash_kept_from_leaving_are_drawn_as_lost(page: Page, tmp_path: Path, frame: int, lost_to: list[str]) -> None:
    outcome = run_once(ordering, schedule=Schedule((Decision("crash", ("shop", "send", frame), [None, "kill"]),)))
    page.goto(save(outcome, tmp_path / "run.html", test=ordering, forks=0).as_uri())
    tooltips = page.locator("g:has(> .msg.lost) > title")
    expect(tooltips).to_have_text([re.compile(rf"^shop → {node}: lost, shop went down before sending\s+go\(") for node in lost_to])
    page.locator(".msg.lost").last.dispatch_event("click")
    expect(page.locator(".who")).to_contain_text("shop → depot, lost at 0.002 s")


def test_a_run_with_long_texts_fits_a_small_window(page: Page, tmp_path: Path) -> None:
    def test(sim: Simulation) -> None:
        node, *_ = [sim.add(Broadcast, name) for name in "abcd"]
        node.put.insert("long " * 60)
        sim.settle()
        assert not sim["b"].got, "x" * 200

    page.set_viewport_size({"width": 1280, "height": 720})
    try:
        page.goto(save(run_once(test), tmp_path / "run.html", test=test, forks=0).as_uri())
        expect(page.locator("h1")).to_contain_text("xxx")
        assert page.evaluate("[document.documentElement, $('said'), $('stage')].map(one => one.scrollWidth - one.clientWidth)") == [0, 0, 0]
        expect(page.locator("#stage")).to_contain_text("+got(")  # the notes beside the ticks
    finally:
        page.set_viewport_size({"width": 1440, "height": 900})


class Adding(Bloom):
    add = interface.input("number: int")
    constructor = table("number: int")  # objects of JavaScript have something of this name

    @rule
    def up(self) -> None:
        self.constructor <= ((a.number + 1,) for a in self.add)


def test_rows_have_names_and_comments_and_show_what_has_changed(page: Page, tmp_path: Path) -> None:
    page.goto(save(run_once(election), tmp_path / "run.html").as_uri())
    for text in ("vote(term=1)", "vote: a vote for the receiver", "role: CANDIDATE → LEADER", "progress(peer=b, term: 0 → 1)"):
        expect(page.locator("#stage")).to_contain_text(text)
    expect(page.locator("#panel tr.new", has_text="same").locator("td")).to_have_text(["~", "b", "0 → 1", "same"])
    expect(page.locator("caption", has_text="role")).to_have_attribute("title", "what this node is now")
    page.get_by_role("button", name="CANDIDATE", exact=True).press("Enter")
    expect(page.locator("tr.gone[aria-selected=true]")).to_contain_text("CANDIDATE")
    page.goto("about:blank")


def test_a_program_stepped_by_hand_is_a_run_of_one_node(page: Page) -> None:
    program = Adding(provenance=True)
    program.add.insert((1,))
    program.tick()
    with show(program) as shown:
        page.goto(shown.url)
        expect(page.locator("h1")).to_have_text("Adding: 1 tick")
        expect(page.locator("ul.why")).to_contain_text("self.constructor <= ((a.number + 1,)")
        program.add.insert((41,))
        program.tick()
        expect(page.locator("tr.new")).to_contain_text("42")
        expect(page.locator("table", has_text="constructor").locator("tbody tr")).to_have_count(2)


def test_a_link_is_cut_and_the_rows_that_went_tell_why(page: Page) -> None:
    sim = Simulation()
    joined(sim)
    with show(sim) as shown:
        page.goto(shown.url)
        page.get_by_role("button", name="a", exact=True).click()
        page.locator("tr[title='a, c, b, 3']").click()
        why = page.locator("ul.why")
        expect(why).to_contain_text("self.route <= ((l.node, d.to, agg.argmin")
        expect(why).to_contain_text("dist(node=b, to=c, cost=2)")
        expect(page.locator(".msg.asked")).to_have_count(2)
        page.get_by_text("as each node runs it").first.click()
        expect(why).to_contain_text("for d in self.dist_copy")
        page.get_by_role("button", name="b", exact=True).first.click()
        page.locator(".acts", has_text="Cut the link to").get_by_role("button", name="c").click()
        expect(page.get_by_role("button", name="Heal")).to_be_visible()
        expect(page.locator(".acts", has_text="Cut the link to").get_by_role("button", name="c")).to_be_disabled()
        events = len(sim.trace)
        sim["b"].link.delete(("b", "c"))
        sim.run(for_s=0)
        expect(page.locator("h1")).to_contain_text(f"{len(sim.trace)} events")
        assert len(sim.trace) > events
        page.keyboard.press("End")
        gone = page.locator(":is(tr.gone, tr.new button)[title='b, c, c, 2']")
        while not gone.count() and re.search(r"\b1/", page.locator("#when").text_content() or "") is None:
            page.keyboard.press("ArrowUp")
        gone.first.click()
        expect(page.locator(".reason").first).to_contain_text(
            "while b had link(node='b', to='c', cost=2), then it was deleted from outside"
        )


@pytest.mark.slow  # why a row expired takes seconds
def test_orders_lead_to_the_end_of_the_run(page: Page) -> None:
    with show(wired()) as shown:
        page.goto(f"{shown.url}#run")
        expect(page.locator(".who")).to_contain_text("0.012 s")  # where the page opens: the routes were found then
        expect(page.locator("h3", has_text="In flight")).to_have_count(0)
        page.get_by_role("button", name="b", exact=True).first.click()
        page.locator(".acts", has_text="Cut the link to").get_by_role("button", name="c").click()
        expect(page.locator("#when")).to_contain_text("1 s")
        for until in ("1.001 s", "2.001 s"):
            page.get_by_role("button", name="Run", exact=True).click()
            expect(page.locator("#when")).to_contain_text(until)
            expect(page.locator(".who h2")).to_have_text("b")
        page.locator(":is(tr.gone, tr.new button)[title='b, d, c, 2']").first.click()
        expect(page.locator(".reason").first).to_contain_text("while b had heard(node='c', hears=True), then it expired")
        page.get_by_role("button", name="Step", exact=True).click()
        expect(page.locator("tr.gone[title='b, d, c, 2']")).to_have_count(0)


_CELL = """
async (script) => {
  const { default: { render } } = await import("data:text/javascript;base64," + btoa(unescape(encodeURIComponent(script))));
  const told = [];
  const model = {
    get: (trait) => ({ still: "one", height: 460 })[trait], on: (event, callback) => told.push(callback), off() {},
    send: async (message) => { const reply = await window.kernel(message); for (const callback of told) callback(reply); },
  };
  render({ model, el: document.getElementById("one") });
}
"""


def test_the_cell_of_a_notebook_steps_its_run_by_hand(page: Page) -> None:
    """What is dropped there never arrives, and the picture for later is out of the way."""
    sim = Simulation()
    for name in "abcd":
        sim.add(Broadcast, name)
    sim.settle()
    own = site_of(sim)
    sim["a"].put.insert("hello")
    page.goto("about:blank")
    page.expose_function("kernel", lambda message: answer(own, message))
    page.set_content("<body><div data-still='one'>a picture</div><div id='one'></div></body>")
    page.evaluate(_CELL, files("bloompy.inspection.notebook").joinpath("widget.js").read_text(encoding="utf-8"))
    cell = page.frame_locator("#one iframe")
    cell.get_by_role("button", name="Hold messages").click()
    cell.get_by_role("button", name="Heal").wait_for()
    cell.get_by_role("button", name="Step").click()
    cell.get_by_text("a → b  note(text=hello)").wait_for()
    assert not page.locator("[data-still=one]").is_visible()
    cell.get_by_role("button", name="Drop").nth(1).click()
    cell.locator("#stage path.cross").first.wait_for()
    cell.get_by_role("button", name="Deliver").first.click()
    cell.get_by_role("cell", name="hello").first.wait_for()
    assert [one.frame.destination for link in sim.network.links for one in link.held] == ["d"]


# --- Map --------------------------------------------------------------------------------------------------------


def test_the_tour_begins_with_a_map_on_which_links_are_cut_and_mended(page: Page) -> None:
    sim = wired()
    head, below, used = page.locator("h1"), page.locator(".said p"), page.locator(".wire.used")
    with show(sim) as shown:
        page.goto(shown.url)
        expect(page.locator("nav a")).to_have_text(["Map", "Run", "Nodes"])
        expect(head).to_have_text("5 nodes know 20 routes")
        expect(below).to_contain_text("a reaches e via b, c and d at cost 4.")
        expect(used).to_have_count(4)

        page.get_by_role("button", name="Cut the link between b and c").click()
        expect(head).to_have_text("b–c is cut: 12 routes changed")
        expect(below).to_contain_text("a reaches e via d at cost 6, not 4. The first route changed after 0.65 s")
        expect(used).to_have_count(2)
        expect(page.locator("ul.why .fact").first).to_have_text("route(node=a, to=e, hop=d, cost=6)")
        expect(page.locator("ul.why")).to_contain_text("link(node=a, to=d, cost=5)")
        assert sim["a"].route["a", "e"].hop == "d"

        # On the way there, a and b sent to each other.
        for _ in range(4):
            page.keyboard.press("ArrowUp")
        expect(below).to_contain_text("a does not reach e: b sends back to a, in a loop.")

        # The keyboard does the same, and stays on the link.
        link = page.get_by_role("button", name="link between d and e")
        link.press("Enter")
        expect(head).to_have_text("d–e is cut: 8 routes disappeared")
        expect(below).to_contain_text("a has no route to e.")
        page.keyboard.press("Space")
        expect(head).to_have_text("d–e is mended: 8 routes appeared")
        expect(link).to_be_focused()
        expect(page.locator(".wire.cut")).to_have_count(1)

        page.get_by_role("button", name="Node c").click()
        page.locator("tr[data-key='row:route:b']").click()
        expect(below).to_contain_text("c reaches b via d and a at cost 7.")
        expect(page.locator("ul.why .fact").first).to_have_text("route(node=c, to=b, hop=d, cost=7)")
        page.get_by_role("button", name="See its messages").click()
        expect(page.locator("nav a[aria-current]")).to_have_text("Run")
        expect(page.locator("tr[aria-selected=true]")).to_have_attribute("title", "c, b, d, 7")
        expect(page.locator(".msg.asked").first).to_be_attached()
        page.goto("about:blank")


def test_an_answer_that_arrives_during_a_click_does_not_swallow_it(page: Page) -> None:
    held: list[Any] = []
    page.route("**/map/why?*", lambda route: held.append(route), times=1)
    with show(wired()) as shown:
        page.goto(shown.url)
        expect(page.locator("h1")).to_have_text("5 nodes know 20 routes")
        while not held:
            page.wait_for_timeout(20)
        page.get_by_role("button", name="Node c").hover()
        page.mouse.down()
        held[0].continue_()
        # Only the explanation fills this part of the panel. Wait until the page has it, whether or not it has drawn it.
        page.wait_for_function("() => VIEWS.map.panel().some((part) => part?.querySelector('ul.why'))")
        page.mouse.up()
        expect(page.get_by_role("button", name="Node c")).to_have_attribute("aria-pressed", "true")
        expect(page.locator("ul.why .fact").first).to_contain_text("route(node=c, ")
        page.goto("about:blank")


@pytest.mark.parametrize("hindrance", ["a press", "selected text"])
def test_news_that_had_to_wait_for_the_user_is_drawn_afterwards(page: Page, hindrance: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        "bloompy.inspection.ui.run.background_worker.PATIENCE_S", 60.0
    )  # The progress of a slow answer would replace the headline.
    sim = wired()
    with show(sim) as shown:
        page.goto(shown.url)
        expect(page.locator("ul.why .fact").first).to_be_visible()
        # The explanation of the new route would cause a redraw of its own, so it never arrives.
        page.route("**/map/why?*", lambda route: None)
        if hindrance == "a press":
            page.locator("h1").hover()
            page.mouse.down()
        else:
            page.locator("h1").select_text()
        page.evaluate("() => ask('map/cut', {}, { order: { node: 'b', peer: 'c' } })")
        page.wait_for_function("() => isRedrawPending")
        expect(page.locator("h1")).to_have_text("5 nodes know 20 routes")
        if hindrance == "a press":
            page.mouse.up()
        else:
            page.evaluate("() => getSelection().removeAllRanges()")
        expect(page.locator("h1")).to_have_text("b–c is cut: 12 routes changed")
        page.goto("about:blank")
        page.unroute_all(behavior="ignoreErrors")


def test_any_simulation_that_sends_messages_has_a_map(page: Page) -> None:
    sim = Simulation()
    for name in "abcd":
        sim.add(Broadcast, name)
    sim.settle()
    with show(sim) as shown:
        page.goto(shown.url)
        expect(page.locator("nav a")).to_have_text(["Run", "Nodes"])
        sim["a"].put.insert("hello")
        sim.settle()
        page.get_by_role("link", name="Map").click()
        page.get_by_role("button", name="Cut the link between a and c").click()
        expect(page.locator("h1")).to_have_text("a–c is cut")
        sim["a"].put.insert("again")
        sim.settle()
        expect(page.locator("tr.bad")).to_have_attribute("title", "c, 2, 1, cut")
        page.goto("about:blank")


# --- Nodes ------------------------------------------------------------------------------------------------------

SCROLLED = """() => {
  const narrow = h("style", {}, ".across{width:80px}"), table = () => document.querySelector(".across");
  document.head.append(narrow); table().scrollLeft = 30; redraw();
  const found = [table().scrollLeft, $("panel").scrollWidth <= $("panel").clientWidth];
  narrow.remove(); return found;
}"""


def test_a_simulated_cluster_has_rivers_and_leaves_out_the_figures_that_it_has_not(page: Page) -> None:
    sim = Simulation(seed=1)
    for name, other in ("ab", "ba"):
        node = sim.add(Clerk, name)
        node.boss.insert(("a",))
        node.other.insert((other,))
    sim.run(until=0.5)
    sim["b"].crash()
    sim.run(until=1)
    with show(sim) as shown:
        page.goto(f"{shown.url}#nodes")
        expect(page.locator("h1")).to_have_text("✕ b is down for 0.5 s")
        expect(page.locator(".present .label")).to_have_text(["ticks/s", "messages"])
        expect(page.locator(".rivers .cross")).to_have_count(1)
        expect(page.locator(".story b")).to_have_text(["b went down", "a became the leader"])
        page.locator(".head").first.click()
        expect(page.get_by_text("by new rows")).to_be_visible()  # its rules are not timed
        page.keyboard.press("Home")
        expect(page.locator("h1")).to_have_text("All is well")


def test_a_late_answer_about_another_table_does_not_undo_a_click(page: Page) -> None:
    sim = Simulation()
    sim.add(Clerk, "a").boss.insert(("a",))
    sim.run(until=0.5)
    held: list[Any] = []
    with show(sim) as shown:
        page.goto(f"{shown.url}#nodes")
        page.locator(".head").first.click()
        page.get_by_role("button", name=re.compile("^boss")).click()
        expect(page.locator("caption")).to_contain_text("boss")
        page.route("**/nodes/node?*table=boss*", lambda route: held.append(route), times=1)
        while not held:
            page.wait_for_timeout(20)
        page.get_by_role("button", name=re.compile("^other")).click()
        expect(page.get_by_role("button", name=re.compile("^other"))).to_have_attribute("aria-pressed", "true")
        with page.expect_request("**/nodes/node?*") as next_poll:
            held[0].continue_()
        assert "table=other" in next_poll.value.url
        page.goto("about:blank")


class Staged:
    """Scripted servers as the source of the page, with `stories` of the test's own."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.lock = stage, threading.Lock()
        self.stories: list[dict[str, Any]] = []

    def answer(self, question: str, given: Mapping[str, str]) -> Any:
        with self.lock:
            roll, now = self.stage.roll, self.stage.now
            if question == "all":
                return roll.history.overview_json(int(given["after"]), now, missing=roll.missing(now))
            if question == "links":
                return to_builtins(roll.history.links(int(given["moment"])))
            return self.stories if question == "stories" else {"holds": None, "error": "It has no tables."}

    @contextmanager
    def opened(self, page: Page) -> Iterator[None]:
        with BackgroundServer(WebServer(PageSite("", "live", True, {"nodes": self}))) as server:
            page.goto(server.url)
            yield
            page.goto("about:blank")


EVIL = "<img src=x>"


def test_the_page_says_what_is_wrong_and_goes_to_what_happened(page: Page) -> None:
    stage = shop("a:1", "a:2")
    staged, boss, headline = Staged(stage), stage.servers["boss:1"], page.locator("h1")
    usual = [0.1, 0.05, 2**20, 10, [0.002, 0.004], {"s": 0.004, "text": "stat /quick"}]
    boss |= {"each": usual, "frames": {"a:1": 3}, "recording": {"on": True, "why": "", "gaps": [[START + 1, START + 3, "too busy"]]}}
    stage.servers["a:2"] |= {"each": [0.01, 0, None, 0, [], None], "recording": {"on": False, "why": EVIL, "gaps": []}}
    stage.run(6)
    with staged.opened(page):
        expect(headline).to_have_text("All is well")
        expect(page.locator(".aside b")).to_have_text(["3", "20", "4.0 ms"])
        expect(page.locator(".present")).to_contain_text("30 %")
        gap = re.compile(r"^boss was not recorded from \d\d:\d\d:41 to \d\d:\d\d:43: too busy\.$")
        expect(page.locator(".remark")).to_have_text([f"a-till-disk2 does not record: {EVIL}.", gap])
        with staged.lock:
            stage.servers["a:1"] |= {"each": stage.servers["a:2"]["each"], "recording": stage.servers["a:2"]["recording"]}
            stage.run(1)
        both = f"a-till-disk1 and a-till-disk2 do not record. The reason is the same for each: {EVIL}."
        expect(page.locator(".remark")).to_have_text([both, gap])
        with staged.lock:
            boss["each"] = [*usual[:4], [1.5], {"s": 1.5, "text": f"stat {EVIL}"}]
            stage.run(0.5)
            boss["each"] = usual
            stage.run(2)
        expect(headline).to_have_text("All servers are up, some requests are slow")
        expect(page.locator(".request").first).to_contain_text(f"stat {EVIL}boss1.5 s")
        with staged.lock:
            boss["knows"][0][2] = stage.now
            stage.run(2)
        expect(headline).to_contain_text("boss counts a-till-disk1 as gone since")
        expect(page.locator(".said p")).to_contain_text("a-till-disk1 still answers this page")
        with staged.lock:
            stage.kill("a:1")
            story = {"id": "1", "at": stage.now, "until": None, "open": True, "mark": "down", "wrong": True, "text": EVIL}
            spell = {"at": stage.now + 1, "until": None, "open": True, "title": "33 chunks have one copy left"}
            staged.stories = [story | {"title": "a-till-disk1 went down", "spells": [spell]}]
            stage.run(3)
        expect(headline).to_have_text("✕ a-till-disk1 is down for 3 s: 33 chunks have one copy left")
        with staged.lock:
            stage.kill("boss:1")
        expect(headline).to_have_text("✕ Nobody leads the Boss nodes")

        # A story takes the picture to its moment and back. The keyboard stays where it is.
        page.locator(".story").press("Enter")
        expect(headline).to_have_text("✕ a-till-disk1 is down for 1 s")
        expect(page.locator(".story")).to_be_focused()
        page.locator(".request").first.click()
        expect(page.locator(".aside b")).to_have_text(["3", "20", "1.5 s"])
        page.keyboard.press("ArrowRight")
        expect(page.locator(".present .ask")).to_have_text(["6"])  # messages a second, to the first till
        page.keyboard.press("Escape")
        page.keyboard.press("Escape")
        expect(page.locator("#when")).to_contain_text("now")
        assert page.locator("img").count() == 0


def test_the_page_names_servers_that_cannot_serve_many_elections_and_mixed_versions(page: Page) -> None:
    stage = shop("a:1", "a:2")
    staged, headline, below = Staged(stage), page.locator("h1"), page.locator(".said p")
    stage.servers["boss:1"]["version"] = "0.2.0"
    stage.servers["a:2"]["version"] = "0.1.0"
    stage.servers["a:1"] |= {"version": "0.2.0", "healthy": False, "why": f"no boss: {EVIL}"}
    stage.run(1)
    with staged.opened(page):
        expect(headline).to_have_text("a-till-disk1 cannot serve")
        expect(below).to_contain_text(f"a-till-disk1: no boss: {EVIL}.")
        expect(below).to_contain_text("Versions are mixed: 0.1.0 at a-till-disk2; 0.2.0 at a-till-disk1 and boss.")
        with staged.lock:
            story = {"id": "1", "at": START, "until": None, "open": True, "mark": "elections", "wrong": True, "spells": []}
            staged.stories = [story | {"title": "The leader keeps changing", "text": "boss waited for its disk."}]
        expect(headline).to_have_text("The leader keeps changing")
        expect(below).to_contain_text("boss waited for its disk.")
        page.get_by_role("button", name="a-till-disk1, a:1").click()
        expect(page.locator(".facts")).to_contain_text("version0.2.0")
        expect(page.locator(".remark").first).to_contain_text("It cannot serve: no boss")
        assert page.locator("img").count() == 0


def test_of_many_servers_those_that_matter_have_columns_on_any_screen(page: Page) -> None:
    stage = shop(*(f"a:{port}" for port in range(99)))
    stage.servers["a:70"]["each"] = [0.5, 0, None, 0, [], None]
    stage.kill("a:50")
    stage.run(5)
    stage.roll.history.moment(stage.members["a-till-disk1"], int(2 * START) - 100)  # it remembers more than the leader
    with Staged(stage).opened(page):
        names = [stage.roll.history.members[address].name for address in ("boss:1", "a:50", "a:70")]
        expect(page.locator(".head")).to_have_text([*names, "97 more"])
        page.keyboard.press("Home")
        expect(page.locator("h1")).to_have_text("Not every server remembers this time")
        page.keyboard.press("End")
        page.set_viewport_size({"width": 390, "height": 800})
        try:
            expect(page.locator(".head")).to_have_count(4)
            page.locator(".head.shared").click()
            expect(page.locator(".head")).to_have_count(100)
            assert page.evaluate("document.documentElement.scrollWidth") == 390
        finally:
            page.set_viewport_size({"width": 1440, "height": 900})


def test_a_large_program_counts_new_rows_after_a_click(page: Page, monkeypatch: pytest.MonkeyPatch) -> None:
    class Large(Bloom):
        beat = periodic(0.05)
        last = table("-> n: int")

        @rule
        def beating(self):
            self.last <+- ((self.step,) for _ in self.beat)

    monkeypatch.setattr("bloompy.engine.incremental.evaluator.WARM", 0)
    monkeypatch.setattr("bloompy.runtime.observing.introspection.FEW_RULES", 0)
    with Node(Large(), "127.0.0.1:0") as node, closing(cluster_site([node.address])) as site, BackgroundServer(WebServer(site)) as server:
        page.goto(server.url)
        page.get_by_role("button", name=re.compile(f", {node.address}$")).click()
        expect(page.locator("#panel")).to_contain_text("A busy leader can lose")
        expect(page.locator(".meter")).to_have_count(0)
        page.get_by_role("button", name="Count new rows").click()
        expect(page.locator(".meter")).to_contain_text("Large.beating")
        expect(page.get_by_role("button", name="Count new rows")).to_have_count(0)


class Colour(Enum):
    RED = 1


class Stock(Bloom):
    put = interface.input("key, amount: int")
    stock = table("key -> amount: int")

    @rule
    def store(self) -> None:
        self.stock <+- ((p.key, p.amount) for p in self.put)


@pytest.mark.slow
@pytest.mark.parametrize("is_real", [False, True], ids=["simulated", "real"])
def test_the_why_of_a_row_with_any_key_follows_the_row(page: Page, is_real: bool) -> None:
    keys = [("a", (1, 2)), b"\xff", frozenset({1}), *([] if is_real else [Colour.RED])]  # A recording needs the column's type for an enum.
    with ExitStack() as stack:
        if is_real:
            # The recorder must not pause, however busy this machine is.
            node = stack.enter_context(Node(Stock(), "127.0.0.1:0", limits=Limits(recorded_share=1.0)))
            site = stack.enter_context(closing(cluster_site([node.address])))
            url, program = stack.enter_context(BackgroundServer(WebServer(site))).url, node.program
        else:
            sim = Simulation()
            url, program = stack.enter_context(show(sim)).url, sim.add(Stock, "a")

        def put(key: Any, amount: int) -> None:
            program.put.insert((key, amount))
            if not is_real:
                sim.run(for_s=1)

        for amount, key in enumerate(keys, 700):
            put(key, amount)
        page.goto(f"{url}#nodes")
        page.locator(".head").click()
        explained = page.locator("ul.why .fact").first
        for amount in range(700, 700 + len(keys)):
            page.get_by_role("cell", name=str(amount), exact=True).click()
            expect(explained).to_contain_text(f"amount={amount}")
        expect(page.locator("#panel")).to_contain_text("No rule has derived a row since then")
        put(keys[-1], 800)
        expect(explained).to_contain_text("amount=800")
        expect(page.locator(".meter")).to_contain_text("Stock.store")
        page.goto("about:blank")


def test_the_ages_of_rows_grow_while_nothing_happens(page: Page) -> None:
    sim = Simulation()
    sim.add(Stock, "a").put.insert(("tea", 1))
    sim.run(for_s=0.075)
    with show(sim) as shown:
        page.goto(f"{shown.url}#nodes")
        page.locator(".head").click()
        expect(page.locator("tr.new td").last).to_have_text("75 ms ago")
        sim.run(for_s=142)
        expect(page.locator("tr.new td").last).to_have_text("2 min ago")
        page.goto("about:blank")


def test_a_cluster_is_seen_from_one_of_its_nodes(page: Page) -> None:
    with running(secret="a secret of the tests", profile=True) as nodes:
        first, second, *_ = (node.address for node in nodes)
        with BackgroundServer(WebServer(site := cluster_site([second], "a secret of the tests"))) as server:
            page.goto(server.url)
            expect(page.locator("h1")).to_have_text("All is well")
            expect(page.locator(".said p")).to_contain_text(re.compile(r"^clerk-\d+ leads"))
            expect(page.locator(".group")).to_have_text(["Clerks", "Porters"])
            expect(page.locator(".head")).to_have_count(4)
            page.get_by_role("button", name=re.compile(f", {first}$")).click()
            expect(page.locator(".who")).to_contain_text("leads since")
            expect(page.locator(".river.leads").first).to_be_visible()
            # its tables, what changed last first; text stays text
            page.get_by_role("button", name=re.compile("^note")).click()
            expect(page.locator("caption")).to_contain_text("note")
            expect(page.locator("tr.new td").nth(2)).to_contain_text("<b>&amp;")
            # a table that is wider than the panel scrolls in its place, and stays there when all is drawn anew
            assert page.evaluate(SCROLLED) == [30, True]
            page.get_by_placeholder("Find").fill("<b>")
            expect(page.locator("caption")).to_contain_text(re.compile(r"(\d+) of \1 rows"))
            page.get_by_placeholder("Find").fill("nowhere")
            expect(page.locator("caption")).to_contain_text("0 of ")
            page.get_by_placeholder("Find").fill("")
            # why a row is there, and what its rule costs
            page.locator("tr.new").last.click()
            expect(page.locator(".why .rule").first).to_contain_text("self.note <+- (row(t)")
            expect(page.locator(".why")).to_contain_text(re.compile(r"from (clerk|porter)-\d+ at "))
            expect(page.locator(".meter").first).to_contain_text("Clerk.telling")
            # why a row is missing, and the tables of an earlier moment
            page.get_by_label("A row that is missing").press_sequentially("note(text=-1)", delay=100)  # the page is redrawn meanwhile
            page.keyboard.press("Enter")
            expect(page.locator(".lacking")).to_contain_text("Clerk.")
            page.locator("h1").click()
            page.keyboard.press("ArrowUp")
            expect(page.get_by_role("heading", name="Tables")).to_contain_text("after tick")
            page.keyboard.press("End")
            # a view that the programs name
            assert site.views["files"].answer("now", {"a": "b"})[0]["answer"]["given"] == {"a": "b"}  # type: ignore[union-attr]
            assert not hasattr(site.views["jobs"], "answer")
            # one goes
            nodes[3].__exit__(None, None, None)
            expect(page.locator("h1")).to_contain_text(re.compile(r"porter-\d+ is down for"))
            expect(page.locator(".head.down")).to_have_count(1)
            page.keyboard.press("f")
            expect(page.locator(".who")).to_contain_text(re.compile(r"porter-\d+down since"))
            page.keyboard.press("Home")
            expect(page.locator("#when")).not_to_contain_text("now")
            expect(page.locator(".who")).not_to_contain_text("down since")
        site.close()


def test_a_cluster_that_does_not_answer_is_named_and_waited_for(page: Page) -> None:
    [address] = free_addresses(1)
    with BackgroundServer(WebServer(site := cluster_site([address]))) as server:
        page.goto(server.url)
        expect(page.locator("h1")).to_have_text(f"{address} does not answer")
        expect(page.locator(".said p")).to_contain_text("refused. Is it running")
        expect(page.locator("#state.lost")).to_contain_text("no node answers")
        with Node(Porter(), address):
            expect(page.locator(".said p")).to_contain_text(f"porter-{address.rpartition(':')[2]} is up")
            expect(page.locator("#state:not(.lost)")).to_contain_text("live")
            # of one node the same is said on top and beside it
            page.keyboard.press("ArrowRight")
            figures = page.evaluate(
                "['.aside div:last-child b', '.facts div:nth-child(2) b'].map(one => document.querySelector(one).textContent)"
            )
            assert figures[0] == figures[1]
        expect(page.locator("h1")).to_have_text(re.compile(r"^✕ porter-\d+ is down for \d+ s$"))
    site.close()


NAMES = {
    ("127.0.0.1:1", "127.0.0.1:2"): ["1", "2"],
    ("10.0.0.5:8001", "10.0.0.6:8001"): ["5", "6"],
    ("10.0.0.5:8001", "10.0.0.5:8002", "10.0.7.6:8001"): ["0.5:8001", "0.5:8002", "7.6:8001"],
    ("a.x.org:1", "b.x.org:1", "b.x.org:2"): ["a:1", "b:1", "b:2"],
    ("10.0.0.5:8001", "host:8001"): ["10.0.0.5", "host"],
    ("n0", "10.0.0.5:8001"): ["n0", "10.0.0.5:8001"],
    (): [],
}


def test_columns_have_names_that_fit_and_tell_nodes_apart(page: Page) -> None:
    page.goto("about:blank")
    page.set_content(html({"about": {"title": "", "state": "", "live": False, "views": {}}}))
    assert {addresses: page.evaluate("(ids) => [...shortNames(ids).values()]", addresses) for addresses in NAMES} == NAMES

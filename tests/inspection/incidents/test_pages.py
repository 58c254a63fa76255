"""An incident of real nodes on the page: why across nodes, what it says where it cannot explain, and its commands."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from attrs import evolve
from click.testing import CliRunner, Result

from bloompy import rule
from bloompy.base.limits import Limits
from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import wait_for
from bloompy.engine.provenance.why_not import why_not
from bloompy.errors import UsageError
from bloompy.inspection.incidents import Incident, lazy_replay
from bloompy.inspection.incidents.merged_trace import merge_windows
from bloompy.inspection.incidents.provenance import IncidentProvers
from bloompy.inspection.ui import save, show
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy.inspection.ui.incident.view import IncidentView
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.server import WebServer
from tests.inspection.incidents import shops
from tests.inspection.incidents.shops import buy, saved, trader
from tests.inspection.ui.browser import browser, expect

ITEMS = ("secret-tea", "secret-milk", "secret-salt")


@pytest.fixture(scope="module")
def traded(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, float]:
    """The directory of two nodes, and a time after the first item. In the end the depot rejects an order, and stops."""
    directory = tmp_path_factory.mktemp("traded")
    with trader(directory, "shop") as shop, trader(directory, "depot") as depot:
        buy(shop, depot, ITEMS[0])
        between = time.time()
        buy(shop, depot, *ITEMS[1:])
        shop.program.want.insert((depot.address, "poison", 987_654))
        wait_for(lambda: any(one.failures for one in RecordingReader(directory / "depot-db.recording").windows()), "the failed tick")
    return directory, between


@pytest.fixture
def incident(traded: tuple[Path, float]) -> Incident:
    return saved(traded[0], since=traded[1])


def asked(view: IncidentView, question: str, **given: Any) -> Any:
    while "busy" in (found := view.answer(question, {name: str(one) for name, one in given.items()})):
        pass
    return found


def row_of(story: Any, table: str, item: str) -> int | None:
    lists = [changes for moment in story["moments"] for changes in (moment.get("changes", ()), *moment.get("hidden_changes", {}).values())]
    inserted = [change for changes in lists for change in changes if change["how"] == "+"]
    return next(change.get("fact") for change in inserted if (change["table"], change["row"][0]) == (table, item))


@pytest.mark.slow
@pytest.mark.parametrize("stretch", [1, 1_000])
def test_why_goes_across_nodes_and_ticks_keep_their_numbers(incident: Incident, stretch: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lazy_replay, "STRETCH_TICKS", stretch)
    view = IncidentView(incident)
    story = asked(view, "story")
    facts = asked(view, "why", row=row_of(story, "got", ITEMS[2]))["facts"].values()
    ways = [(one["node"], one["collection"], one["derivation"]["how"]) for one in facts]
    assert ways == [("shop", "got", "rule"), ("shop", "sent", "message"), ("depot", "order", "message"), ("shop", "want", "inserted")]
    depot = next(one for one in incident.windows if one.header.name == "depot")
    assert depot.header.step > 0
    assert [depot.tick(one["tick"]).inserted["booked"][0][0] for one in facts if one["node"] == "depot"] == [ITEMS[2]]
    [old] = asked(view, "why", row=row_of(story, "got", ITEMS[0]))["facts"].values()
    assert old["derivation"]["how"] == "earlier"
    assert story["forks"] is False


def test_why_not_goes_across_nodes(incident: Incident) -> None:
    recorded = IncidentProvers(merge_windows(incident))
    recorded.read()
    shop = next(one for one in recorded.joined.windows if one.name == "shop")
    answer = str(why_not(recorded.prover(shop.address, 1), "got", ("poison",), None, recorded))
    assert "no node recorded such a message in this incident" in answer
    assert "Trader.delivering" in answer


@pytest.mark.slow
def test_a_row_from_the_disk_is_explained_by_the_life_before(tmp_path: Path) -> None:
    with trader(tmp_path, "shop") as shop, trader(tmp_path, "depot") as depot:
        buy(shop, depot, "tea")
    with trader(tmp_path, "shop", shop.address) as shop, trader(tmp_path, "depot") as depot:
        buy(shop, depot, "milk")
    recorded = IncidentProvers(merge_windows(saved(tmp_path)))
    recorded.read()
    prover = recorded.prover(shop.address, 2)
    [way] = prover.derivations(prover.fact(0, "got", ("tea",)))
    assert (way.how, way.premises[0].incarnation) == ("restored", 1)


def test_without_the_program_the_page_has_messages_and_tables_and_says_why_not_more(incident: Incident) -> None:
    foreign = [evolve(one, header=evolve(one.header, module="theirs")) for one in incident.windows]
    story, whole = (asked(IncidentView(one), "story") for one in (evolve(incident, windows=foreign), incident))
    assert story["arrows"] == whole["arrows"] != []
    assert row_of(story, "got", ITEMS[2]) is None
    assert story["unexplained_nodes"]["shop"]["text"] == "shop ran Trader, but theirs is not imported."
    assert "--program theirs:Trader" in story["unexplained_nodes"]["shop"]["hint"]


def test_other_rules_explain_nothing(incident: Incident) -> None:
    class Trader(shops.Trader):
        @rule
        def receiving(self):
            self.got <= ((one.item,) for one in self.sent if one.item)

    story = asked(IncidentView(evolve(incident, programs=[Trader])), "story")
    assert "the rules of Trader are not those that ran: 1 rule changed, first in Trader.receiving" in story["headline"]["emphasis"]
    assert row_of(story, "got", ITEMS[2]) is None


def test_another_function_explains_nothing(incident: Incident, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shops, "label", str.upper)
    view = IncidentView(incident)
    with pytest.raises(UsageError, match=r"does not repeat tick \d+ of depot"):
        asked(view, "why", row=row_of(asked(view, "story"), "got", ITEMS[2]))


def run(*words: object) -> Result:
    return CliRunner().invoke(main, ["incident", "save", *map(str, words)])


def test_a_page_with_hidden_values_has_none(traded: tuple[Path, float], tmp_path: Path) -> None:
    values = re.compile(r"secret-|poison'|\"poison|987_?654")
    assert run(traded[0], tmp_path / "open.html").exit_code == 0
    assert len(set(values.findall((tmp_path / "open.html").read_text()))) >= 3
    assert (tmp_path / "open.html").stat().st_mode & 0o777 == 0o600
    assert run(traded[0], tmp_path / "hidden.html", "--hide-values").exit_code == 0
    text = (tmp_path / "hidden.html").read_text()
    assert not values.findall(text)
    assert re.search(r'\{"table":"booked","how":"\+","row":\["text\d+","n\d+"\]\}', text)
    assert "InvariantViolation" in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("a.run", "name a cluster, or the recordings"),
        ("{d} {d}", "does not end in .run or .html"),
        ("{d} a.run --hide-values", "name it a.html"),
        ("{d} nowhere/a.run", "there is no directory nowhere"),
        ("{d} there.run", "there.run exists"),
        ("there.run a.run", "there.run is empty"),
        ("gone a.run", "no recording at gone: it does not exist"),
        ("{d} a.run --since 25:00", "is not a time"),
        ("{d} a.run --since 30", "is not a time"),
        ("{d} a.run --last nan", "not a number"),
        ("{d} a.run --since 1:00 --last 3", "not both"),
        ("{d} a.run --since 2999-01-01T10:00", "is not before the end"),
        ("{d} a.run --until 2001-01-01T10:00", "The recordings that you named go from"),
    ],
)
def test_wrong_commands_write_nothing(traded: tuple[Path, float], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: str, said: str) -> None:
    monkeypatch.chdir(tmp_path)
    Path("there.run").touch()
    done = run(*words.format(d=traded[0]).split())
    assert (done.exit_code != 0, said in done.output) == (True, True), done.output
    assert [one.name for one in tmp_path.iterdir()] == ["there.run"]


@pytest.fixture(scope="module")
def lonely(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, str, str]]:
    """A running shop whose depot has gone: their directory and addresses."""
    directory = tmp_path_factory.mktemp("lonely")
    with trader(directory, "shop") as shop:
        with trader(directory, "depot") as depot:
            shop.program.partner.insert((depot.address,))
            buy(shop, depot, "tea")
        yield directory, shop.address, depot.address


@pytest.mark.slow
def test_the_command_says_whose_recording_is_missing_and_adds_it(lonely: tuple[Path, str, str], tmp_path: Path) -> None:
    (directory, shop, depot), file = lonely, tmp_path / "a.run"
    done = run("--connect", shop, "--last", 600, file)
    assert f"The recording of {depot} is missing: it does not answer." in done.output
    assert f"bloompy incident save {file} DIRECTORY {file}" in done.output
    assert Incident.read(file).windows[0].goes_on
    done = run(file, directory, file)
    assert ("of depot, shop" in done.output, "missing" in done.output) == (True, False)
    assert len(Incident.read(file).windows) == 2


def test_the_directory_of_a_local_cluster_stands_for_all_its_servers(tmp_path: Path) -> None:
    (tmp_path / "inner").mkdir()
    with trader(tmp_path, "shop") as shop, trader(tmp_path / "inner", "depot") as depot:
        buy(shop, depot, "tea")
    assert "of depot, shop" in run(tmp_path, tmp_path / "a.run").output


@pytest.mark.slow
@pytest.mark.parametrize(("size", "why"), [(0, "it is switched off"), (10**6, "it could not write: FileExistsError")])
def test_the_command_names_a_server_that_does_not_record(tmp_path: Path, size: int, why: str) -> None:
    (tmp_path / "shop-db.recording").touch()
    with trader(tmp_path, "shop", limits=Limits(recorded_bytes=size)) as shop:
        wait_for(lambda: shop.recorder is None or not shop.recorder.state()["on"], "the first write")
        done = run("--connect", shop.address, tmp_path / "a.run")
    assert f"shop: it does not record ({why}" in done.output
    assert ("--set record=0" in done.output, "name its store" in done.output) == (True, False)


def test_a_wrong_secret_is_not_taken_for_a_missing_recording(tmp_path: Path) -> None:
    with trader(tmp_path, "shop", secret="the right secret") as shop:
        done = run("--connect", shop.address, "--secret", "another secret, as long", tmp_path / "a.run")
    assert "does not know the secret" in done.output
    assert "Error: no server answers, so nothing was saved" in done.output


def test_in_a_browser(incident: Incident, lonely: tuple[Path, str, str], tmp_path: Path) -> None:
    with browser() as page:
        with show(incident) as shown:
            page.goto(shown.url)
            expect(page.locator("h1")).to_contain_text("depot failed in tick", timeout=60_000)
            expect(page.locator("#panel")).to_contain_text("no_poison")
            expect(page.locator("table", has_text="its input").locator("td")).to_contain_text(["depot", "shop", "poison", "987654"])
            page.get_by_role("button", name="shop", exact=True).click()
            page.get_by_role("row", name=ITEMS[2]).last.click()
            expect(page.locator(".why")).to_contain_text("sent by depot in tick", timeout=60_000)
            expect(page.get_by_text("What if")).to_have_count(0)
        page.goto(save(incident, tmp_path / "a.html").as_uri())
        expect(page.locator(".head")).to_have_text(["depot", "shop"])
        with closing(cluster_site([lonely[1]], opens=True)) as site, BackgroundServer(WebServer(site)) as server:
            page.goto(server.url)
            expect(page.locator("#views a")).to_have_text(["Nodes"], timeout=60_000)
            page.locator("li.story", has_text="started").first.click()
            with page.expect_download(timeout=60_000) as download:
                page.get_by_role("button", name="Save").click()
            assert [one.header.name for one in Incident.read(download.value.path()).windows] == ["shop"]
            page.get_by_role("button", name="Open as a run").click()
            expect(page.locator("#views a")).to_have_text(["Run", "Nodes"], timeout=60_000)
            expect(page.locator("#said")).to_contain_text("No recording of", timeout=60_000)
            expect(page.locator("line.unknown").first).to_be_attached()


@pytest.mark.slow
def test_a_page_that_a_server_serves_opens_no_incident(lonely: tuple[Path, str, str]) -> None:
    with closing(cluster_site([lonely[1]])) as site:
        assert "incident" not in site.about().views

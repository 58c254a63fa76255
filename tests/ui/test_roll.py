"""Whom the page of a running cluster asks, who is who, and who is down: with scripted servers and a clock of the test's own."""

from __future__ import annotations

from collections import Counter

import pytest

from bloompy.errors import UsageError
from bloompy.ui.cluster.history import KEPT
from bloompy.ui.cluster.names import new_name
from bloompy.ui.cluster.roll import FORGOTTEN_S, Roll
from bloompy.ui.cluster.who import Half, Who, read_who
from tests.ui.stage import START, Stage, shop


def test_names_are_those_given_or_host_and_kind_with_a_number() -> None:
    assert new_name("east", "DataNode", "h", "10.0.0.5:1", {"west"}) == "east"
    assert new_name("east", "DataNode", "h", "10.0.0.5:1", {"east"}) == "east#2"
    assert new_name("", "DataNode", "rack7.example.org", "10.0.0.5:1", {"rack7-datanode1"}) == "rack7-datanode2"
    assert new_name("", "DataNode", "", "10.0.0.5:1", ()) == "10.0.0.5-datanode1"
    assert new_name("", "DataNode", "laptop", "127.0.0.1:1", ()) == "datanode1"


@pytest.mark.parametrize("hangs_up", [True, False])
def test_a_server_that_starts_again_at_another_port_goes_on_in_its_column(hangs_up: bool) -> None:
    stage = shop("a:1", "a:2")
    stage.kill("a:1") if hangs_up else stage.servers.pop("a:1")
    stage.run(3)
    assert stage.downs() == {"a-till1": [[5, None]]}
    stage.start("a:3", identity="disk of a:1")
    stage.servers["boss:1"] |= {"knows": [["a:3", "Till", None], ["a:1", "Till", START]], "frames": {"a:1": 1}}
    stage.run(30)
    assert {name: one.address for name, one in stage.members.items()} == {"boss": "boss:1", "a-till1": "a:3", "a-till2": "a:2"}
    assert stage.downs() == {"a-till1": [[5, 8]]}
    assert (stage.roll.history.down(), stage.roll.missing(stage.now)) == ([], [])


def test_a_copy_of_a_running_server_and_a_stranger_at_an_old_port_are_other_servers() -> None:
    stage = shop("a:1", "a:2")
    stage.start("a:3", identity="disk of a:1", began=stage.now - 1)
    stage.kill("a:2")
    stage.start("a:2", "Safe", identity="new")
    stage.servers["boss:1"]["knows"] += [["a:3", "Till", None]]
    stage.run(3)
    assert set(stage.members) == {"boss", "a-till1", "a-till2", "a-till3", "a-safe1"}
    assert stage.downs() == {"a-till2": [[5, None]]}
    assert stage.roll.history.down() == []  # that address is in use
    stage.run(FORGOTTEN_S + 20)
    assert "a-till2" not in stage.members


def test_a_server_that_was_down_before_anybody_looked_is_not_down_beside_itself() -> None:
    stage = Stage("boss:1")
    stage.start("boss:1", "Boss", name="boss", knows=[["a:1", "Till", START - 60], ["a:9", "Till", START - 7200]])
    stage.run(5)
    assert stage.downs() == {"a:1": [[-60, None]]}
    assert stage.roll.missing(stage.now) == [("a:9", "Till", 7205)]
    stage.start("a:2", identity="disk")
    stage.servers["boss:1"]["knows"] = [["a:2", "Till", None]]
    stage.run(1)
    assert (set(stage.members), stage.downs()) == ({"boss", "a-till1"}, {})


def test_the_page_knows_since_when_the_leader_counts_a_server_as_gone() -> None:
    stage = shop("a:1")
    stage.kill("a:1")
    stage.run(2)
    assert stage.members["a-till1"].gone is None
    stage.servers["boss:1"]["knows"] = [["a:1", "Till", START + 4]]
    stage.run(2)
    assert stage.members["a-till1"].gone == ("boss", START + 7.5)
    assert stage.roll.history.servers(stage.now)["a:1"] == {"name": "a-till1", "down_s": 4, "mute": False}
    stage.servers["boss:1"]["knows"] = [["a:1", "Till", None]]
    stage.run(1)
    assert stage.members["a-till1"].gone is None


def test_a_server_that_stood_still_was_silent_and_not_down() -> None:
    stage = shop("a:1")
    stopped = stage.servers.pop("a:1")
    stage.run(6)
    assert stage.downs() == {"a-till1": [[5, None]]}
    assert [(one["downs"], one["silences"]) for one in stage.roll.history.told(0, stage.now)["nodes"]][1] == ([], [[START + 5, None]])
    stage.servers["a:1"] = stopped
    stage.answer("a:1")
    assert (stage.downs(), stage.members["a-till1"].silences) == ({}, [[START + 5, START + 11]])


@pytest.mark.parametrize("away_s", [3, 3600, -100])
@pytest.mark.parametrize("round_first", [True, False])
def test_a_gatherer_that_was_away_calls_nobody_down(away_s: float, round_first: bool) -> None:
    """It stands still with questions open. Then it finds old answers and ended connections, before or after its timer."""
    stage = shop("a:1", "a:2")
    stage.roll.round(stage.now)
    stage.now += away_s
    if round_first:
        stage.roll.round(stage.now)
    for address in ("boss:1", "a:1"):
        stage.answer(address, late_s=max(0, away_s))
    stage.roll.hung_up("a:2", stage.now)
    for _ in range(12):
        assert stage.downs() == {}
        stage.run(0.5)
    assert [(one.silences, len(one.leads)) for one in stage.members.values()] == [([], 1), ([], 0), ([], 0)]
    assert stage.roll.contacts["a:1"].shift == 0
    assert len(stage.roll.history.unseen) == (away_s == 3600)


def test_the_time_in_which_nobody_looked_does_not_count_as_down() -> None:
    stage = shop("a:1", "a:2")
    stage.now += 100
    stage.kill("a:1")
    del stage.servers["a:2"]  # without a sign
    stage.now += 3000
    stage.run(30)
    assert stage.downs() == {"a-till1": [[105, None]], "a-till2": [[3105.5, None]]}


def test_a_server_whose_clock_is_behind_is_shown_by_the_clock_of_the_page() -> None:
    stage = Stage("a:1")
    stage.start("a:1", behind_s=100, recording={"on": True, "why": "", "gaps": [[START - 99, START - 98, "too busy"]]})
    stage.run(5)
    (one,) = stage.members.values()
    assert (max(one.moments), one.until) == (2 * stage.now - 1,) * 2
    assert one.recording == {"on": True, "why": "", "gaps": [[START + 1, START + 2, "too busy"]]}


def test_of_many_servers_most_take_turns_and_no_moment_is_missed() -> None:
    stage = shop(*(f"a:{port}" for port in range(99)))
    stage.roll.watched = "a:7"
    stage.run(2)
    stage.asked.clear()
    stage.run(10)
    assert Counter(stage.asked.values()) == {20: 2, 5: 98}
    assert all(len(one.moments) == max(one.moments) - min(one.moments) + 1 for one in stage.members.values())
    stage.kill("a:50")
    assert stage.roll.history.down() == ["a:50"]


def test_a_client_that_left_just_before_anybody_looked_is_not_a_server_that_is_down() -> None:
    roll = Roll(["boss:1"], lambda address: "")
    roll.round(START)
    halves = [Half(int(START / 0.5) - back, 1, {"client:1": 1}, 0, False) for back in range(16, 0, -1)]
    for step in range(40):
        now = START + step * 0.5
        roll.heard("boss:1", Who("Boss", now, [] if step else halves, "boss:1", began=START - 60), now)
        roll.round(now + 0.5)
    assert list(roll.history.members) == ["boss:1"]


def test_nothing_grows_while_clients_come_and_go_and_a_server_wanders() -> None:
    stage = shop("a:0")
    for turn in range(1, 60):
        stage.kill(f"a:{turn - 1}")
        stage.start(f"a:{turn}", identity="disk of a:0")
        stage.start(f"client:{turn}", "client", client=True)
        stage.servers["boss:1"] |= {"knows": [[f"a:{turn}", "Till", None]], "frames": {f"client:{turn}": 1}}
        stage.run(30)
    history, till = stage.roll.history, stage.members["a-till1"]
    assert set(stage.members) == {"boss", "a-till1"}
    assert stage.asked["client:30"] == 1
    assert len(stage.roll.contacts) == len(stage.roll.addresses) <= 4
    assert len(history.servers(stage.now)) <= 10
    assert len(till.moments) <= KEPT + 30
    assert len(till.downs) <= 31


def test_a_page_gets_only_what_has_changed_even_if_that_is_old() -> None:
    stage = shop("a:1")
    history, till = stage.roll.history, stage.members["a-till1"]
    first = history.told(0, stage.now)
    history.moment(till, till.until - 8).cpu_s = 0.25
    second = history.told(first["revision"], stage.now)
    assert (first["whole"], second["whole"]) == (True, False)
    assert [[row[:4] for row in one["moments"]] for one in second["nodes"]] == [[], [(till.until - 8, 1, 0, 0.25)]]
    assert shop().roll.history.told(second["revision"], stage.now)["whole"]  # the page's server has started again


def test_answers_with_half_characters_are_read_and_others_are_refused_in_words() -> None:
    assert read_who(b'{"kind": "\\udc80", "now": 1, "halves": [], "new": 1}').kind == "\udc80"
    for answer, words in ((b'{"error": "no store"}', "no store"), (b'{"kind": 1}', "cannot read"), (b"[", "cannot read"), (b"\xff", "cannot")):
        with pytest.raises(UsageError, match=words):
            read_who(answer)

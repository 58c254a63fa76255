"""The stories of the Nodes page claim what is known, and no more. No test here waits for a clock."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

import pytest

from bloompy.inspection.ui.cluster.event_log.collector import EventLogCollector, PollAnswer
from bloompy.inspection.ui.cluster.event_log.number_formatting import duration_text, rows_text
from bloompy.runtime.observing.election_churn import CALM_S
from bloompy.runtime.observing.event_log import KEPT_S, EventLog, Note
from tests.campaigns.seeds import Seeds

ONE, NONE = {"text": "chunks have one copy left", "rank": 1}, {"text": "chunks have no copy left", "rank": 0}
FEW = {"text": "chunks have too few copies", "rank": 2}


class Process:
    """What a node would answer. Its clock is ahead by `ahead_s`; the tests give all times by the page's clock."""

    def __init__(self, name: str, address: str, began: float, ahead_s: float) -> None:
        self.name, self.address, self.ahead_s, self.began = name, address, ahead_s, began + ahead_s
        self.kind, self.diary, self.state = "NameNode" if name[0] == "n" else "DataNode", EventLog(), "runs"
        self.fellows = frozenset(("n1:1", "n2:1", "n3:1") if name[0] == "n" else ())

    def note(self, kind: str, at: float, until: float | None = None, **more: Any) -> Note:
        more |= {"seen": more["seen"] + self.ahead_s} if "seen" in more else {}
        return self.diary.add(kind, at + self.ahead_s, None if until is None else until + self.ahead_s, **more)

    def end(self, note: Note, until: float, **more: Any) -> None:
        self.diary.change(note, until=until + self.ahead_s, **more)

    def saw(self, kind: str, other: Process, at: float, **more: Any) -> Note:
        about = {"address": other.address, "identity": other.name if other.kind == "DataNode" else "", "of": other.kind}
        return self.note(kind, at, at if kind == "hung up" else None, **about, **more)

    def has(self, story: dict[str, Any], rows: int, at: float) -> Note:
        return self.note("rows", at, **story, rows=rows, most=rows, ended=False)


class Scene:
    """Three NameNodes, of which n1 leads, and two DataNodes. All started long ago, and it is 1,000 s now."""

    def __init__(self, seed: int) -> None:
        self.teller, self.now, self._dice, self.all = EventLogCollector(), 1_000.0, random.Random(seed), dict[str, Process]()
        self.n1, self.n2, self.n3, self.d1, self.d2 = (self.start(name, began=0.0) for name in ("n1", "n2", "n3", "d1", "d2"))
        self.reign = self.n1.note("leads", 1.0)

    def start(self, name: str, port: int = 1, began: float | None = None) -> Process:
        ahead_s = self._dice.choice([0.0, -3_600.0, 7.0])
        one = self.all[f"{name}:{port}"] = Process(name, f"{name}:{port}", self.now if began is None else began, ahead_s)
        one.note("started", one.began - ahead_s, one.began - ahead_s)
        return one

    def kill(self, one: Process, seen: bool = True) -> None:
        one.state = "dead"
        if seen:
            self.teller.hung_up(one.address, self.now)

    def look(self, seconds: float) -> None:
        for _ in range(round(seconds / 0.5)):
            self.now += 0.5
            self.teller.round(self.now, {address: one.state == "dead" for address, one in self.all.items() if one.state != "runs"})
            for address, one in self.all.items():
                if one.state == "runs":
                    own = self.now + one.ahead_s
                    notes = one.diary.notes_since(self.teller.version(address), own)
                    self.teller.record_answer(PollAnswer(one.name, one.name, address, one.kind, one.name, one.began, own, one.fellows, notes), self.now)

    def stories(self) -> list[dict[str, Any]]:
        return [one for one in reversed(self.teller.stories_json(self.now)) if one["at"] > 100]

    def told(self) -> list[str]:
        return [f"{'open: ' * one['open']}{one['title']}. {one['text']}".strip() for one in self.stories()]


def with_random_clocks(test: Callable[[Scene], None]) -> Callable[[Seeds], None]:
    """Turn a test of a scene into a campaign. The seed decides how far the clock of each server is off."""

    @pytest.mark.campaign(size=3)
    def in_each_scene(seeds: Seeds) -> None:
        for seed in seeds:
            test(Scene(seed))

    return in_each_scene


@with_random_clocks
def test_a_calm_cluster_has_started_and_elected_a_leader_and_after_a_day_not_even_that(scene: Scene) -> None:
    scene.look(5)
    told = [(one["title"], one["text"], one["mark"], one["wrong"]) for one in scene.teller.stories_json(scene.now)]
    assert told == [("n1 became the leader", "", "leads", False), ("5 servers started", "They are d1, d2, n1, n2 and n3.", "back", False)]
    scene.now += KEPT_S - 1_000
    scene.look(1)
    assert scene.teller.stories_json(scene.now) == []


@with_random_clocks
def test_a_datanode_dies_its_chunks_are_copied_and_it_returns_at_another_port(scene: Scene) -> None:
    scene.look(5)
    scene.kill(scene.d1)
    scene.look(3)
    assert scene.told() == ["open: d1 went down."]
    [first] = scene.stories()
    scene.n1.saw("missed", scene.d1, 1_008.1, seen=1_004.5)
    rows = [scene.n1.has(ONE, 33, 1_008), scene.n1.has(FEW, 33, 1_008)]
    scene.look(1)
    assert scene.told() == ["open: d1 went down. 33 chunks have one copy left."]
    for note in rows:
        scene.n1.end(note, 1_009.6, ended=True, rows=0)
    scene.look(11)
    scene.start("d1", port=2)
    scene.look(1)
    assert scene.told() == [
        "d1 went down. 33 chunks had one copy left. That was over 4.6 s after it went down.",
        "d1 is back. It was down for 15.0 s. Its address is now d1:2.",
    ]
    story = scene.stories()[0]
    assert (story["id"], story["at"], story["until"], story["nodes"]) == (first["id"], 1_005, 1_020, ["d1", "n1"])
    assert [(one["at"], one["title"]) for one in story["spells"]] == [(1_008, "33 chunks had one copy left")]


@with_random_clocks
def test_chunks_are_not_blamed_on_one_of_two_and_the_worst_comes_first(scene: Scene) -> None:
    scene.look(5)
    for one, at in ((scene.d1, 1_008), (scene.d2, 1_010)):
        scene.kill(one)
        scene.n1.saw("missed", one, at, seen=1_004.5)
    scene.n1.has(ONE, 30, 1_008)
    scene.n1.has(NONE, 1, 1_010)
    scene.look(6)
    assert scene.told()[2:] == ["open: 1 chunk has no copy left. 30 chunks have one copy left."]
    scene.kill(scene.n1)
    scene.look(1)
    assert scene.told()[2] == "1 chunk had no copy left. 30 chunks had one copy left. n1 did not see how that ended."


@pytest.mark.parametrize(
    ("closed_at", "saw_the_end", "told_until"),
    [(1_010.1, False, 1_005), (1_010.1, True, 1_010.1), (1_015, False, 1_015), (1_004, False, 1_004)],
)
def test_a_leader_that_wakes_up_deposed_says_nothing_about_the_chunks_during_its_stall(
    closed_at: float, saw_the_end: bool, told_until: float
) -> None:
    """Nobody remembers the term of the successor, whose process has ended since."""
    scene = Scene(seed=0)
    scene.now = 1_020
    shortage = scene.n1.has(ONE, 1, 1_002)
    scene.n1.note("still", 1_005, 1_010, cpu_s=0.0, disk_s=0.0)
    scene.n1.end(shortage, closed_at, ended=saw_the_end)
    scene.look(1)
    [spell] = [spell for story in scene.stories() for spell in story["spells"]]
    assert spell["until"] == pytest.approx(told_until)


@with_random_clocks
def test_the_leader_dies_another_leads_and_a_request_waits(scene: Scene) -> None:
    scene.look(5)
    scene.kill(scene.n1)
    scene.look(0.5)
    assert scene.told() == ["open: n1, the leader, went down. No other server has said that it leads."]
    scene.n2.note("leads", 1_005.8)
    scene.n2.note("slow", 1_005.1, 1_006.8, slowest={"text": "stat /a", "s": 1.7})
    scene.n2.note("slow", 1_020, 1_021.2, slowest={"text": "rm /b", "s": 1.2})
    scene.look(20)
    scene.start("n1")
    scene.look(1)
    assert scene.told() == [
        "n1, the leader, went down. n2 became the leader 0.8 s later. Meanwhile stat /a took 1.7 s at n2.",
        "rm /b took 1.2 s. n2 answered it.",
        "n1 is back. It was down for 20.5 s.",
    ]


@with_random_clocks
def test_a_stopped_leader_is_never_down_and_never_back(scene: Scene) -> None:
    scene.look(5)
    scene.n1.state = "stopped"
    scene.n3.note("leads", 1_005.5)
    scene.look(4)
    assert scene.told() == ["open: n1, the leader, does not answer. n3 became the leader about 0.5 s later."]
    scene.n1.state = "runs"
    scene.n1.note("still", 1_005.1, 1_009.1, cpu_s=0.01, disk_s=0.0)
    scene.n1.end(scene.reign, 1_009.1)
    scene.n1.note("slow", 1_005.1, 1_009.1, slowest={"text": "stat /a", "s": 4.0})  # n3 may have answered it
    scene.look(4)
    assert scene.told() == ["n1, the leader, stood still for 4.0 s. It used almost no processor time. n3 became the leader about 0.4 s later."]


@with_random_clocks
def test_servers_that_stand_still_together_share_a_story(scene: Scene) -> None:
    for one, at, until in ((scene.n1, 500, 505.1), (scene.d1, 500.1, 505.2), (scene.d2, 500, 505.1), (scene.n2, 500, 520)):
        one.note("still", at, until, cpu_s=0.3 * (until - at), disk_s=0.0)
    scene.look(1)
    assert sorted(scene.told()) == ["3 servers stood still for 5.0 s. They are d1, d2 and n1.", "n2 stood still for 20.0 s."]


@with_random_clocks
def test_a_broken_connection_is_not_a_death(scene: Scene) -> None:
    scene.look(5)
    scene.teller.hung_up("d1:1", scene.now)
    scene.n1.saw("hung up", scene.d1, scene.now)
    scene.d1.state = "cut off"
    scene.look(1)
    assert scene.told() == []
    scene.look(4)
    scene.d1.state = "runs"
    scene.look(1)
    assert scene.told() == ["d1 did not answer for 5.5 s. Its process did not end."]


@with_random_clocks
def test_time_in_which_the_page_did_not_ask_is_nobodys_silence(scene: Scene) -> None:
    scene.look(5)
    scene.now += 60
    scene.d1.state = "slow"
    scene.look(1.5)
    scene.d1.state = "runs"
    scene.look(1)
    assert scene.told() == []


@with_random_clocks
def test_a_death_that_nobody_saw_in_time_gets_no_length(scene: Scene) -> None:
    scene.look(5)
    scene.now += 60
    scene.kill(scene.d1)  # the page's server wakes up, and so does the one witness
    scene.n1.note("still", 1_010, 1_064.9, cpu_s=20.0, disk_s=0.0)
    scene.n1.saw("hung up", scene.d1, 1_065)
    scene.look(2)
    scene.start("d1")
    scene.look(1)
    assert scene.told() == [
        "d1 went down. This is its last sign of life; nobody saw it end.",
        "n1, the leader, stood still for 54.9 s.",
        "d1 is back.",
    ]


@with_random_clocks
def test_a_page_that_is_opened_later_finds_what_the_others_noted(scene: Scene) -> None:
    for witness in (scene.n2, scene.n3):
        witness.saw("hung up", scene.n1, 500, led=True)
        witness.saw("hung up", scene.d1, 600)
        witness.saw("hung up", scene.d1, 700)
        witness.saw("hung up", scene.d2, 800)
    scene.n2.note("leads", 500.04)
    scene.n2.saw("missed", scene.d2, 803, seen=799.5)
    scene.n2.has(ONE, 7, 803)
    scene.start("n1", began=520)
    scene.start("d1", port=2, began=710)
    del scene.all["d1:1"]
    scene.kill(scene.d2, seen=False)
    scene.look(1)
    assert scene.told() == [
        "n1, the leader, went down. n2 became the leader 40 ms later.",
        "n1 is back. It was down for 20.0 s.",
        "d1 closed its connections. Nobody saw whether its process ended.",
        "d1 went down.",
        "d1 is back. It was down for 10.0 s.",
        "open: d2-datanode-d2 went down. 7 chunks have one copy left.",
    ]


@with_random_clocks
def test_a_server_that_was_seen_after_its_connections_ended_was_not_down_all_the_time(scene: Scene) -> None:
    scene.n1.saw("hung up", scene.d1, 700)
    scene.n1.saw("missed", scene.d1, 783, seen=780)  # it ran again, was stopped, and was killed when n1 had given it up
    scene.start("d1", port=2, began=787)
    del scene.all["d1:1"]
    scene.look(1)
    assert scene.told() == [
        "d1 closed its connections. Nobody saw whether its process ended.",
        "d1 went down. This is its last sign of life; nobody saw it end.",
        "d1 is back.",
    ]


@with_random_clocks
def test_leaders_change_without_any_outage_and_groups_are_told_apart(scene: Scene) -> None:
    other = scene.start("n9", began=0.0)
    other.fellows = frozenset(["n9:1"])
    scene.look(5)
    scene.n1.end(scene.reign, 1_003)
    second = scene.n2.note("leads", 1_003.1)
    other.note("leads", 1_004)
    scene.kill(scene.n1)
    scene.n2.end(second, 1_005.5)
    scene.look(5)
    assert scene.told() == ["n2 became the leader. n1 led before.", "n9 became the leader.", "open: n1 went down.", "open: n2 ceased to lead."]


@with_random_clocks
def test_a_new_process_is_asked_for_all_its_notes_whatever_its_predecessor_had_told(scene: Scene) -> None:
    for at in range(5):
        scene.d1.note("hung up", at, at, address="n1:1", identity="", of="NameNode")
    scene.look(5)
    scene.kill(scene.d1)
    scene.look(1)
    scene.start("d1").note("still", 1_006.1, 1_007.3, cpu_s=0.0, disk_s=1.1)
    scene.look(2)
    assert scene.told()[-1] == "d1 stood still for 1.2 s. It was in the middle of a write to its disk."


def test_a_late_first_answer_does_not_move_a_start() -> None:
    teller = EventLogCollector()
    teller.record_answer(PollAnswer("a", "a", "a:1", "Shop", "", began=100.0, now=100.5), now=101.7)
    assert [one["at"] for one in teller.stories_json(102)] == [100.0]


def test_a_server_that_has_lost_its_column_is_known_by_its_identity() -> None:
    teller = EventLogCollector()
    teller.record_answer(PollAnswer("a:1", "a", "a:1", "Shop", "store", began=100.0, now=200.0), now=200.0)
    teller.round(201, {"a:1": True})
    teller.record_answer(PollAnswer("a:2", "a", "a:2", "Shop", "store", began=2_000.0, now=2_001.0), now=2_001.0)
    assert [(one["title"], one["open"], one["nodes"]) for one in teller.stories_json(2_002)][:2] == [
        ("a is back", False, ["a:2"]),
        ("a went down", False, ["a:2"]),
    ]


def test_numbers_in_words() -> None:
    assert [duration_text(one) for one in (-1, 0.042, 0.099, 4.56, 600, 9_000)] == ["10 ms", "40 ms", "0.1 s", "4.6 s", "10 min", "2.5 h"]
    texts = ("orders are late", "deliveries have no driver", "batches are open", "boxes are open", "cases are open", "no milk")
    assert [rows_text(1, text, past=True) for text in texts] == [
        *("1 order was late", "1 delivery had no driver", "1 batch was open", "1 box was open", "1 case was open", "no milk: 1")
    ]
    assert rows_text(1_200, texts[0], past=False) == "1,200 orders are late"


@with_random_clocks
def test_many_elections_are_one_story_with_the_causes_that_the_members_know(scene: Scene) -> None:
    scene.look(1)
    scene.n1.end(scene.reign, 1_001.0)
    for turn in range(6):
        (scene.n2, scene.n3)[turn % 2].note("leads", 1_001.0 + 2 * turn, 1_003.0 + 2 * turn if turn < 5 else None)
    scene.n1.note("elections", 1_001.0, 1_011.0, count=6, cause="")
    scene.n2.note("elections", 1_003.0, 1_011.0, count=5, cause="waited for its disk")
    scene.look(20)
    assert scene.told() == ["open: The leader keeps changing: 6 elections in 10.0 s. n2 waited for its disk."]
    scene.look(CALM_S)
    assert scene.told() == ["The leader kept changing: 6 elections in 10.0 s. n2 waited for its disk."]


@with_random_clocks
def test_a_heartbeat_that_waited_for_a_stalled_server_does_not_revive_its_sender(scene: Scene) -> None:
    scene.look(5)
    scene.kill(scene.d1)
    scene.look(7)
    scene.n2.note("still", 1_004.5, 1_008.0, cpu_s=0.0, disk_s=0.0)
    scene.n2.saw("missed", scene.d1, 1_011.0, seen=1_008.01)
    scene.look(1)
    assert [story for story in scene.told() if "d1" in story] == ["open: d1 went down."]

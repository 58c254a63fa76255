"""A picture of a replicated log shows commands and the rounds of reads, and no bookkeeping."""

import html
import re
from contextlib import suppress

import pytest

from bloompy import Bloom, interface, module, rule, table
from bloompy.errors import CallTimeout
from bloompy.inspection.pictures.change_notes import brief_text
from bloompy.inspection.pictures.spacetime import SpaceTime
from bloompy.inspection.ui.notebook_requests import answer
from bloompy.runtime.transports.value_codec import ENCODER
from bloompy.sim import Simulation
from bloompy.testing.fault_search.pages.showing import site_of
from bloompy_paxos import ReplicatedKeyValueStore, SimulatedGroup, replicated
from bloompy_paxos.boom import BoomPaxos
from bloompy_paxos.common.batches import value_of


class SmallStore(ReplicatedKeyValueStore):
    log = module(BoomPaxos)


def drawn_text(group: SimulatedGroup) -> str:
    return " ".join(map(str.strip, re.findall(r">([^<>]+)</text>", group.picture(width=940).svg())))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("store", "round_of_read"), [(ReplicatedKeyValueStore, ("heartbeat(", "alive(")), (SmallStore, ("accept(", "accepted("))]
)
def test_a_write_a_pause_and_a_read(store: type[ReplicatedKeyValueStore], round_of_read: tuple[str, str]) -> None:
    group = SimulatedGroup(store)
    group.put("ann", "x", 1)
    group.sim.run(for_s=0.5)
    write = drawn_text(group)
    assert "=(…, (put, x, 1))" in write
    assert not re.search(r"\b(session|answered|undecided|_\w+)[(:]", write)
    group.sim.run(for_s=0.5)
    assert group.picture().story.arrows == []
    group.get("bob", "x")
    read = drawn_text(group)
    assert all(message in read for message in round_of_read)

    leader = group.elect()
    group.sim.partition([leader, "bob"])
    with suppress(CallTimeout):
        group.get("bob", "x", replica=leader, limit_s=0.1)
    story = group.picture().story
    assert any(story.label(arrow).startswith(round_of_read[0]) for arrow in story.arrows if arrow.fate == "lost")


class Notes(Bloom):
    write = interface.input("no: int, text: str")
    erase = interface.input("no: int")
    note = table("no: int -> text: str", durable=True)

    @rule
    def keep(self):
        self.note <= self.write
        self.note <- (n for e in self.erase for n in self.note(no=e.no))


@pytest.mark.slow
def test_the_log_of_a_replicated_class_shows_its_entries_and_who_leads_or_is_down() -> None:
    sim = Simulation()
    group = sim.add(replicated(Notes), "notes", show_log=True)
    group.write.insert((1, "hello"))
    sim.run_until(lambda: len(group.note), limit_s=30)
    old = group.leader
    old.crash()
    group.erase.insert((1,))
    sim.run_until(lambda: not len(group.note), limit_s=30)
    whole = SpaceTime(sim.trace, limit=1_000, width=3_000)
    for picture in (html.unescape(whole.svg()), whole.text(400, note_lines=None)):
        assert "\\x" not in picture
        for entry in (f"‹{old.address} begins to lead›", ": +note(no=1, text=hello)›", ": -note(no=1)›", "‹input of notes."):
            assert entry in picture
    assert re.search(rf"{group.leader.address}: leading since [\d.]+ s; {old.address}: down since", whole.svg())
    site = site_of(sim)
    while "busy" in (story := answer(site, {"place": "run/story"})["body"]):
        pass
    assert "\\x" not in str([story["moments"], story["arrows"]])
    assert [leaders["nodes"] for leaders in story["leaders"]] == [[old.address], [], [group.leader.address]]


def test_a_shortened_value_keeps_its_commands() -> None:
    commands = tuple(("ann", number, ENCODER.encode(("add", number))) for number in range(3))
    assert brief_text(value_of(0.5, commands, ())) == "(…, (add, 0), (add, 1), 1 more command)"
    assert "(add, 0)" in brief_text(((1, (1, "a"), value_of(0.5, commands[:1], ())),))
    assert brief_text((7, "a_session_of_ann", ("put", "x", 1), "a_very_long_name_of_a_request")) == "(7, …, (put, x, 1), …)"
    assert brief_text((0.5, b"other", 1, ())) == "(0.5, b'other', 1, ())"

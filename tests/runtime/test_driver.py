"""The life of a node in virtual time: when it ticks, what it does with input that fails, and in which order things leave it."""
# ruff: noqa: B015
# mypy: disable-error-code="operator"
# fmt: off

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, channel, interface, loopback, rule, stdio, table
from bloompy.base.limits import Limits
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.runtime.stores import EmbeddedStore, MemoryStore
from tests.runtime.programs import Beat, Doomed, Inverse, KeyValue, Watched
from tests.runtime.rig import Rig

# --- ticks ------------------------------------------------------------------------------------------------------


def test_an_idle_node_does_not_tick() -> None:
    rig = Rig(KeyValue())
    rig.run(4000)
    rig.driver.wake()  # as a request to another node does, or a timer that comes early
    rig.run()
    assert rig.counters.ticks == 1  # the first tick of every start
    rig.put("v")
    rig.run(4000)
    assert rig.counters.ticks == 3  # the message, and its `<+-` that changes the tables
    rig.put("v")
    assert rig.counters.ticks == 4  # `<+-` of the same row changes nothing


def test_timers_fire_by_the_clock_and_go_on_when_it_is_set_back() -> None:
    rig = Rig(Beat())
    rig.run(35)
    assert list(rig.program.beats) == [(1, 1010.0), (2, 1020.0), (3, 1030.0)]
    assert rig.counters.ticks == 4
    rig.clock.set(-935.0)
    rig.driver.turn()  # the loop's own clock has not jumped: its timer comes
    rig.run(25)
    assert [row.time for row in rig.program.beats][3:] == [110.0, 120.0]


def test_messages_that_wait_share_a_tick_and_replies_a_frame() -> None:
    rig = Rig(KeyValue())
    rig.run()
    for number in range(5):
        rig.receive("put", ("me", "c", number, f"k{number}", 0))
    rig.receive("put", ("me", "d", 9, "k9", 0))
    rig.run()
    assert [(to, len(rows)) for to, _, rows in rig.sent()] == [("c", 5), ("d", 1)]
    assert rig.counters.ticks == 3


def test_a_tick_takes_no_more_messages_than_it_may() -> None:
    rig = Rig(KeyValue(), Limits(tick_rows=4, mailbox_rows=8))
    rig.receive("put", *[("me", "c", number, f"k{number}", 0) for number in range(10)])
    assert rig.wires.pauses == ["pause"]
    rig.run()
    assert [len(rows) for _, _, rows in rig.sent()] == [4, 4, 2]
    assert rig.wires.pauses == ["pause", "resume"]


def test_a_few_large_messages_fill_the_mailbox() -> None:
    rig = Rig(KeyValue(), Limits(mailbox_bytes=10_000))
    for number in range(3):
        assert rig.wires.pauses == []
        rig.receive("put", *[("me", "c", 2 * number + half, f"k{number}{half}", "x" * 2_000) for half in (0, 1)])
    assert rig.wires.pauses == ["pause"]
    rig.run()
    assert (rig.wires.pauses, rig.driver.mailbox.size_bytes, len(rig.program.data)) == (["pause", "resume"], 0, 6)


class Echo(Bloom):
    start = interface.input("to, n")
    ping = channel("@to, n")
    again = loopback("n: int")
    seen = table("what: str, n: int")
    out = stdio()

    @rule
    def pass_on(self):
        self.ping <~ self.start
        self.again <~ ((p.n + 1,) for p in self.ping)
        self.seen <= (("ping", p.n) for p in self.ping)
        self.seen <= (("again", a.n) for a in self.again)
        self.out <~ ((str(p.n),) for p in self.ping)


def test_messages_to_oneself_never_leave() -> None:
    rig = Rig(Echo())
    rig.program.start.insert(("me", 1))
    rig.run()
    assert set(rig.program.seen) == {("ping", 1), ("again", 2)}
    assert rig.wires.sent == []
    assert rig.counters.ticks == 3


def test_what_is_no_address_is_set_aside_and_the_rest_is_sent() -> None:
    rig = Rig(Echo())
    rig.program.start.insert((5, 1), ("you", 2), (None, 3), ("you", object()))
    rig.run()
    assert rig.sent() == [("you", "ping", [("you", 2)])]
    assert [(name, error) for name, _, error in rig.letters()] == [("ping", "UsageError"), ("ping", "UsageError"), ("ping", "WireError")]


@pytest.mark.parametrize("error", [BrokenPipeError(), UnicodeEncodeError("ascii", "é", 0, 1, "ordinal not in range")])
def test_a_terminal_that_takes_nothing_does_not_end_the_node(error: Exception, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*args: object, **options: object) -> None:
        raise error

    rig = Rig(Echo())
    monkeypatch.setattr("builtins.print", refuse)
    rig.receive("ping", ("me", 1))
    rig.run()
    assert rig.failures == []
    assert ("ping", 1) in set(rig.program.seen)


# --- input that fails -------------------------------------------------------------------------------------------


def divisions(*zeros: int) -> list[tuple[str, str, int, int]]:
    return [("me", "c", number, 0 if number in zeros else 1) for number in range(7)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "collection", "rows", "bad", "error", "kept", "left"),
    [
        (Inverse, "request", divisions(0), [0], "ZeroDivisionError", "seen", 6),
        (Inverse, "request", divisions(0, 2, 5), [0, 2, 5], "ZeroDivisionError", "seen", 4),
        (Inverse, "request", divisions(*range(7)), [*range(7)], "ZeroDivisionError", "seen", 0),
        (Inverse, "ask", [(1, 0), (2, 4)], [0], "ZeroDivisionError", "seen", 1),
        (Watched, "ask", [("me", 5), ("me", 50), ("me", 6)], [1], "InvariantViolation", "kept", 2),
        (KeyValue, "data", [("a", 1), ("a", 2), ("b", 1)], [1], "KeyConflict", "data", 1),  # all changes of one key
        (KeyValue, "data", [("k\ud800", 1), ("k", 2)], [0], "WireError", "data", 1),  # no encoding takes it, so no store
    ],
)
def test_what_fails_is_set_aside_and_all_else_takes_part(
    program: type[Bloom], collection: str, rows: Any, bad: list[int], error: str, kept: str, left: int, tmp_path: Path
) -> None:
    store = EmbeddedStore(tmp_path / "state.db") if program is KeyValue else None
    rig = Rig(program(), store=store)
    if getattr(program, collection).kind == "channel":
        rig.receive(collection, *rows)
    else:
        getattr(rig.program, collection).insert(*rows)
    rig.run()
    assert sorted(rig.letters()) == [(collection, rows[number], error) for number in bad]
    assert len(getattr(rig.program, kept)) == left
    assert rig.counters.dead_letters == len(bad)
    assert rig.failures == []
    if store:
        store.close()


def test_a_tick_that_fails_without_input_ends_the_node_and_blames_no_message() -> None:
    rig = Rig(Doomed())
    rig.driver.machine.look_ahead(False)  # as for an error that is too far ahead
    rig.run()
    rig.program.limit.insert((1,))
    rig.driver.turn()
    rig.program.ask.insert((7,))
    rig.run()
    assert [type(error) for error in rig.failures] == [ZeroDivisionError]
    assert rig.driver.stopped
    assert list(rig.program.limit) == [(1,)]
    assert rig.counters.dead_letters == 0


@pytest.mark.slow
def test_dead_letters_do_not_grow_for_ever() -> None:
    rig = Rig(Inverse())
    for start in range(0, 1_100, 275):
        rig.receive("request", *[("me", "c", start + n, 0) for n in range(275)])
        rig.run()
    assert len(rig.program.dead_letter) == 1000
    assert min(letter.no for letter in rig.program.dead_letter) == 101


# --- commit, send, call back ------------------------------------------------------------------------------------


def test_commit_comes_before_sending_and_that_before_callbacks() -> None:
    events: list[str] = []

    class Watching(MemoryStore):
        def write(self, change: DurableChanges) -> None:
            events.append(f"write {sorted(change.upserted)}")

        def sync(self) -> None:
            events.append("sync")

    rig = Rig(KeyValue(), store=Watching())
    rig.wires.send = lambda address, frame: events.append(f"send to {address}")  # type: ignore[method-assign]
    rig.program.put.on_insert(lambda row: events.append("callback"))
    rig.put("v")
    assert events == ["write ['copy', 'data']", "sync", "send to c", "callback"]


def test_callbacks_may_raise_and_add_others(caplog: pytest.LogCaptureFixture) -> None:
    rig, seen = Rig(Inverse()), list[Any]()

    def first(row: Any) -> None:
        rig.program.seen.on_insert(seen.append)
        raise ValueError("no good")

    rig.program.request.on_insert(first)
    for number in (1, 2):
        rig.receive("request", ("me", "c", number, 1))
        rig.run()
    assert rig.counters.callback_errors == 2
    assert "no good" in caplog.text
    assert (2,) in seen
    assert [rows for _, _, rows in rig.sent()] == [[("c", 1, 100)], [("c", 2, 100)]]
    assert rig.failures == []


def test_keyboard_interrupt_is_no_dead_letter() -> None:
    rig = Rig(Inverse())

    def interrupt(row: object) -> None:
        raise KeyboardInterrupt

    rig.program.request.on_insert(interrupt)
    rig.receive("request", ("me", "c", 1, 1))
    with pytest.raises(KeyboardInterrupt):
        rig.run()
    assert rig.counters.dead_letters == 0


def test_what_was_staged_before_the_stop_still_takes_part_also_where_it_is_split() -> None:
    rig = Rig(Inverse())
    rig.run()
    rig.program.ask.insert(*[(number, number % 4) for number in range(16)])
    rig.driver.stop()
    held = {row[0] for row in rig.program.seen}
    assert held == {number for number in range(16) if number % 4}
    rig.program.ask.insert((17, 1))
    rig.run()
    assert {row[0] for row in rig.program.seen} == held

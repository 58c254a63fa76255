"""A node that keeps many rows together does what a node does that handles them one by one."""
# fmt: off

from __future__ import annotations

import math
from random import Random

import pytest
from msgspec.msgpack import encode

from bloompy import Bloom, channel, exec_source, interface, rule
from bloompy.base.limits import Limits
from bloompy.engine import listeners
from bloompy.engine.incremental import tick_binding
from bloompy.errors import RowError
from bloompy.program import machine_of
from bloompy.runtime.callback_runner import CallbackRunner
from bloompy.runtime.counters import Counters
from bloompy.runtime.driver import Driver
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.recording.recorder import Recorder
from bloompy.runtime.ticks import mailbox
from bloompy.runtime.transports.batching_codec import BatchingCodec
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.sim.clock import CallQueue, NodeClock
from tests.runtime.recording.recorded import ROOMY, Later
from tests.runtime.rig import Wires

SOURCE = """
from bloompy import Bloom, agg, channel, rule, scratch, table

class Server(Bloom):
    {batch}
    request = channel("@to: str, sender: str, no: int -> value{type}")
    vault = table("sender, no -> value{private}")
    reply = channel("@sender: str, no: int -> value{type}")
    note = channel("@to: str, no: int")
    following = scratch("sender, no")
    seen = table("sender, no -> count", default=0)

    @rule
    def serve(self):
        self.reply <~ ((r.sender, r.no, r.value) for r in self.request if 1 // (r.no - 13) < 5)
        {more}
"""
JOINS = """self.following <= ((r.sender, r.no) for r in self.request if (r.to, r.sender, r.no + 1) in self.request)
        self.note <~ ((r.sender, self.request[r.to, r.sender, r.no].no) for r in self.request if r.no % 50 == 49)"""
STORES = """self.vault <+- ((r.sender, r.no, r.value) for r in self.request)"""
VIEWS = """self.seen <= ((r.sender, r.no, agg.count()) for r in self.request)"""
VALUES = {
    ": str": lambda number: f"secret {number}",
    ": float": lambda number: [number, 0.5, -0.0][number % 3],
    "": lambda number: math.nan if number % 300 == 0 else [f"secret {number}", number, None, True, 1.0][number % 5],
}
VARIANTS = [
    {"batch": "", "type": ": str", "private": "", "more": ""},
    {"batch": "", "type": ": str", "private": ": str = private", "more": STORES},
    {"batch": '__batch__ = "all"', "type": ": float", "private": "", "more": JOINS},
    {"batch": '__batch__ = "all"', "type": "", "private": "", "more": VIEWS},
]


class BatchWires(Wires):
    frame_bytes = 1_000_000
    secret = b"the same key for the hashes of private values"

    def takes_batches(self, address):
        return address != "old"


def random_rows(random, value_of):
    """Return the rows of a frame. They may repeat a row or a key, fail in the rule (number 13), or have a value of the wrong type."""
    first = random.choice([0, *range(20, 2_000, 40)])
    sender = random.choice(["ann", "ann", "old", "me"])
    rows = [["me", sender, number, value_of(number)] for number in range(first, first + random.choice([1, 31, 32, 33, 90]))]
    if random.random() < 0.3:
        position, value = random.choice([(0, "another"), (1, "bob"), (2, first), (2, "text"), (3, b"bytes")])
        random.choice(rows)[position] = value
    if random.random() < 0.1:
        rows.append(rows[0])
    return rows


def frame_of(rows, as_batch):
    names = "@to sender no value"
    if not as_batch:
        return encode([("request", rows), ("@", names)])
    columns = [values[0] if type(values[0]) is str and len(set(values)) == 1 else values for values in zip(*rows, strict=True)]
    columns[2] = [row[2] for row in rows]
    return encode({"channel": "request", "names": names, "count": len(rows), "columns": columns})


def outcome(variant, seed, directory, with_batches):
    """Run a node on random frames. Return all that can be observed of it, and the number of batch frames that it has sent."""
    random = Random(seed)
    program = exec_source(SOURCE.format(**variant))["Server"]()
    machine = machine_of(program)
    machine.move("me", seed)
    agenda = CallQueue(1000.0)
    wires = BatchWires()
    counters = Counters()
    refusals = []
    called = []
    program.request.on_insert(called.append)
    program.request.on_insert(lambda row: called.append(1 / (row.no % 97)))
    codec = BatchingCodec(program.program_ir, 1000, wires.frame_bytes) if with_batches else FrameCodec(program.program_ir, 1000)
    recorder = Recorder(program, directory, ROOMY, Later(), wires)
    limits = Limits(tick_rows=random.choice([64, 1000]))
    driver = Driver(machine, codec, NodeClock(agenda, None), wires, None, limits, counters, pytest.fail, recorder)
    driver.refuse = lambda peer, reason, error: refusals.append((reason, str(error)))
    callbacks = CallbackRunner(counters)
    driver.results.run_callback = callbacks.run
    if with_batches:
        driver.results.run_batch = callbacks.run_batch
        driver.runner.make_batches = codec.make_batches
    for _ in range(25):
        for _ in range(random.choice([1, 1, 2, 4])):
            driver.receive("peer", frame_of(random_rows(random, VALUES[variant["type"]]), with_batches))
        while (call := agenda.pop(agenda.now)) is not None:
            call.callback()
    recorder.close()
    [window] = RecordingReader(directory).windows()
    observed = {
        "sent": [(address, codec.decode(frame, pytest.fail)) for address, frame in wires.sent],
        "refusals": refusals,
        "callbacks": (called, counters.callback_errors),
        "dead letters": [(letter.row, letter.error) for letter in program.dead_letter],
        "table": sorted(program.seen),
        "recorded ticks": [(tick.batch.events, tick.sent, tick.inserted.get("seen")) for tick in window.ticks],
        "recorded frames": [(frame.rows, frame.step) for frame in window.received],
    }
    # Texts also tell 1 from 1.0 and True, and make NaN equal itself.
    return {name: repr(value) for name, value in observed.items()}, sum(frame[0] == 0x84 for _, frame in wires.sent)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("variant", VARIANTS, ids=["echo", "private", "joins", "views"])
def test_batches_change_no_tick_recording_or_error(variant, seed, tmp_path, monkeypatch):
    actual, batch_count = outcome(variant, seed, tmp_path / "batches", with_batches=True)
    for module in (listeners, mailbox, tick_binding):
        monkeypatch.setattr(module, "MANY_ROWS", math.inf)
    expected, _ = outcome(variant, seed, tmp_path / "rows", with_batches=False)
    assert batch_count
    assert [name for name in expected if actual[name] != expected[name]] == []
    recorded = b"".join(path.read_bytes() for path in (tmp_path / "batches").iterdir())
    assert (b"batch frames" in recorded) != bool(variant["private"])
    if variant["private"]:
        assert b"secret 1" not in recorded


class Relay(Bloom):
    order = channel("@to: str, no: int, text")
    loose = interface.input("no, text")
    typed = channel("@to: str, no: int, text: str")
    passed = channel("@to: str, no: int, text: str")

    @rule
    def relay(self):
        self.typed <~ ((o.to, o.no, o.text) for o in self.order)
        self.passed <~ (("you", t.no, t.text) for t in self.loose)


@pytest.mark.parametrize(("collection", "row"), [("order", ("me", 1, 2)), ("loose", (True, "a")), ("loose", (1, None))])
def test_a_rule_checks_each_value_that_is_not_copied_from_a_column_of_the_same_type(collection, row):
    program = Relay()
    machine_of(program).move("me")
    machine_of(program).deliver(collection, row)
    with pytest.raises(RowError):
        program.tick()

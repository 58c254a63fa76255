"""The frames of 681e0285, which name no columns, can still be read, because recordings contain them. Saved runs also number frames."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from bloompy import Bloom, Node, channel, interface, row, rule, table
from bloompy.base.limits import Limits
from bloompy.commands.serving.launchers import wait_for
from bloompy.engine.provenance.why_graph_builder import graph
from bloompy.inspection.incidents import Incident
from bloompy.inspection.incidents.merged_trace import merge_windows
from bloompy.inspection.incidents.provenance import IncidentProvers
from bloompy.inspection.incidents.recording_merge import recordings_at, with_recordings
from bloompy.runtime.transports import MemoryNetwork, UdpTransport
from bloompy.runtime.transports.connections.authentication_handshake import TAG_BYTES
from bloompy.runtime.transports.frame_codec import FrameCodec
from bloompy.sim import Simulation
from tests.compat.kept_places import extracted
from tests.runtime.recording.recorded import first_difference

LETTERS = {"pay": [("b", "ann", "bob", 250)], "ping": [("b", 1)]}
FRAME = b"\x92\x92\xa3pay\x91\x94\xa1b\xa3ann\xa3bob\xcc\xfa\x92\xa4ping\x91\x92\xa1b\x01"
DATAGRAM = bytes.fromhex("f98e51c50f5105175dd07dc7e89ebe5d9401ab3132372e302e302e313a31ab3132372e302e302e313a32c41f") + FRAME
"""From 127.0.0.1:1 to 127.0.0.1:2, with the secret "s"."""


class Sender(Bloom):
    go = interface.input("count")
    pay = channel("@to, payer, payee -> cents: int")
    ping = channel("@to, no")

    @rule
    def send(self):
        self.pay < ~(("b", "ann", f"bob {n:02}", n) for g in self.go for n in range(g.count))


CODEC = FrameCodec(Sender.program_ir, 1000)


def never(*given):
    pytest.fail(f"refused: {given}")


# --- kept bytes -------------------------------------------------------------------------------------------------


def test_a_frame_without_names_matches_by_position():
    assert dict(CODEC.decode(FRAME, never)) == LETTERS


def test_datagrams_in_both_directions(monkeypatch):
    came, went = [], []
    monkeypatch.setattr("bloompy.runtime.transports.udp.user_secret", lambda: b"s")
    transport = UdpTransport("127.0.0.1:0", address="127.0.0.1:2")
    transport._receiver = SimpleNamespace(receive=lambda *given: came.append(given), refuse=never)
    transport._socket = SimpleNamespace(sendto=lambda datagram, target: went.append(datagram))
    transport.take(DATAGRAM, "peer")
    assert came == [("127.0.0.1:1 (peer)", FRAME)]

    transport.send("127.0.0.1:1", *CODEC.encode(LETTERS, 1000, never))
    version, sender, destination, frame = msgspec.msgpack.decode(went[0][TAG_BYTES:], type=tuple[int, str, str, bytes])
    assert (version, sender.partition(" (")[0], destination, frame) == (1, "127.0.0.1:2", "127.0.0.1:1", FRAME)


@pytest.mark.parametrize(
    ("frame_bytes", "rows"),
    [(35, [1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1]), (65, [3, 3, 3, 3]), (109, [3, 3, 3, 3]), (110, [6, 6]), (199, [6, 6]), (200, [12])],
)
def test_the_simulator_splits_rows_into_the_same_frames(frame_bytes, rows):
    """Replay tokens refer to frames by number. These are the numbers of rows in the frames of that release."""
    sim = Simulation(limits=Limits(frame_bytes=frame_bytes), allow="undeliverable")
    sim.add(Sender, "a").go.insert(12)
    sim.run(for_s=1)
    assert [len(event.rows["pay"]) for event in sim.trace if event.kind == "send"] == rows


# --- recordings -------------------------------------------------------------------------------------------------


# The kept recording has the rules of these two classes, so do not change them. They declare the columns of `pay` in different orders.
class Payer(Bloom):
    order = interface.input("payer, payee")
    pay = channel("@to, payer, payee")

    @rule
    def send(self):
        self.pay < ~(row(o, to="b") for o in self.order)


class Bank(Bloom):
    pay = channel("@to, payee, payer")
    paid = table("payer, payee")

    @rule
    def book(self):
        self.paid <= (row(p) for p in self.pay)


def record_payment(directory):
    network = MemoryNetwork()
    payer = Node(Payer(), transport=network.join("a"), recording=directory / "a.recording")
    bank = Node(Bank(), transport=network.join("b"), recording=directory / "b.recording")
    with bank, payer:
        payer.program.order.insert(("ann", "bob"))
        wait_for(lambda: len(bank.program.paid) == 1, "the payment")


def check_incident(directory, paid):
    """The recorded ticks run again, and `why` follows the row that the bank has to the input of the payer."""
    found = with_recordings(Incident([]), recordings_at(directory))
    found.write(directory / "payment.run")
    incident = Incident.read(directory / "payment.run", [Payer, Bank])
    assert [first_difference(window, incident.program(window)) for window in incident.windows] == [None, None]
    past = IncidentProvers(merge_windows(incident))
    past.read()
    prover = past.prover("b", 1)
    why = graph(prover, prover.fact(prover.replay.last, "paid", paid))
    assert ("a", "order", ("ann", "bob")) in [(fact.node, fact.collection, fact.row) for fact in why.derivations]


def test_an_incident_of_today_is_explained_across_the_channel(tmp_path):
    record_payment(tmp_path)
    check_incident(tmp_path, ("ann", "bob"))


def test_an_incident_of_that_release_shows_how_the_values_changed_places(tmp_path):
    """That release has run `record_payment`."""
    check_incident(extracted(Path(__file__).with_name("frames") / "payment-681e028.tar.xz", tmp_path), ("bob", "ann"))

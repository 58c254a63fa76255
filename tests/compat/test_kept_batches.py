"""Batch frames stay readable, on the wire and in recordings, and only go to peers that announce them.

To add a recording: `python -m tests.compat.test_kept_batches DIRECTORY`.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from attrs import evolve

from bloompy import Node, exec_source
from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.explainer.tick_index import TickIndex
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.transports.batching_codec import BatchingCodec
from tests.compat.releases import ROOT, previous_sources, python_for, running
from tests.runtime.recording.recorded import Stepped

SOURCE = """
from bloompy import Bloom, channel, interface, row, rule

class Echo(Bloom):
    todo = interface.input("server, no, text")
    request = channel("@server: str, client: str, no: int -> text: str")
    reply = channel("@client: str, no: int -> text: str")

    @rule
    def echo(self):
        self.request <~ (row(t, client=self.me) for t in self.todo)
        self.reply <~ (row(r) for r in self.request)
"""
SERVE = f"""
import sys
from bloompy import Node, exec_source

with Node(exec_source({SOURCE!r})["Echo"](), listen="127.0.0.1:0") as node:
    print(node.address, flush=True)
    sys.stdin.read()
"""
Echo = exec_source(SOURCE)["Echo"]
CODEC = BatchingCodec(Echo.program_ir, 1_000, 100_000)
FRAME = b"\x84\xa7channel\xa5reply\xa5names\xaf@client no text\xa5count\x02\xa7columns\x93\xa3ann\x92\x01\xcd\x01\x00\x92\xa1a\xa1b"
KEPT = sorted(Path(__file__).with_name("recorded_batches").glob("*/"))
TODO = [("server", number, f"text {number}") for number in range(40)]


def test_a_kept_frame():
    assert CODEC.decode(FRAME, pytest.fail) == [("reply", [("ann", 1, "a"), ("ann", 256, "b")])]


@pytest.mark.parametrize("directory", KEPT or [None], ids=lambda path: path and path.name)
def test_a_kept_recording(directory):
    assert b"batch frames" in next(directory.iterdir()).read_bytes()
    [window] = RecordingReader(directory).windows()
    assert [tick.sent for tick in window.ticks] == [{"request": [(server, "ann", number, text) for server, number, text in TODO]}]
    # Only the frame has this address, and not as a pickle, but a search must still find it.
    [files] = RecordingReader(directory).stretches()
    assert len([*TickIndex(files, {}).forwards("request", ["ann"], 0)]) == 1


@pytest.mark.slow
@pytest.mark.parametrize("listen", ["127.0.0.1:0", None])
@pytest.mark.parametrize("is_previous", [False, True])
def test_batch_frames_flow_both_ways_unless_the_peer_is_of_the_previous_release(is_previous, listen, tmp_path_factory, monkeypatch):
    sources = previous_sources(tmp_path_factory) if is_previous else ROOT
    first_bytes = []
    decode = BatchingCodec.decode
    monkeypatch.setattr(BatchingCodec, "decode", lambda codec, frame, refuse: first_bytes.append(frame[0]) or decode(codec, frame, refuse))
    program = Echo()
    replies = []
    program.reply.on_insert(lambda reply: replies.append((reply.no, reply.text)))
    with (
        subprocess.Popen([python_for(sources), "-c", SERVE], stdin=subprocess.PIPE, **running(sources)) as server,
        Node(program, listen=listen) as node,
    ):
        address = server.stdout.readline().strip()
        # The first round opens the connections, so it has no greeting to go by.
        for rounds in (1, 2):
            program.todo.insert(*((address, number, text) for _, number, text in TODO))
            wait_for(lambda rounds=rounds: len(replies) == rounds * len(TODO), "the replies")
        assert node._transport.takes_batches(address) != is_previous
    assert replies == [(number, text) for _, number, text in TODO] * 2
    assert (first_bytes[-1] == FRAME[0]) != is_previous


def make(directory: str) -> None:
    header_of = RecordingHeader.of
    RecordingHeader.of = lambda program, name: evolve(header_of(program, name), source="")  # no path of this machine
    program = Echo()
    program._machine.move("ann")
    node = Stepped(program, Path(directory))
    record = node.machine.on_tick
    node.machine.on_tick = lambda batch, tick: CODEC.make_batches(tick.sent) or record(batch, tick)
    program.todo.insert(*TODO)
    program.tick()
    node.recorder.close()


if __name__ == "__main__":
    make(sys.argv[1])

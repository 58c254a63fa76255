"""Real nodes record: beside their store, with frames that both ends number alike, also when they fail or are killed."""

from __future__ import annotations

import shutil
import threading
from contextlib import suppress
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from bloompy import Bloom, Node, channel, interface, invariant, rule, table
from bloompy.base.limits import Limits
from bloompy.commands.commands import main
from bloompy.commands.options import settings_option
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import BloomError, InvariantViolation
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.recording.replay import instance_of
from bloompy.runtime.stores import MemoryStore
from bloompy_paxos.cluster import LocalCluster
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from tests.runtime.recording.recorded import check_replays


class Echo(Bloom):
    go = interface.input("peer: str, n: int")
    ping = channel("@peer: str, sender: str, n: int")
    pong = channel("@peer: str, n: int")
    heard = table("n: int", durable=True)

    @rule
    def rules(self):
        self.ping <~ ((one.peer, self.me, one.n) for one in self.go)
        self.pong <~ ((one.sender, one.n) for one in self.ping)
        self.heard <= ((one.n,) for one in self.pong)


def test_both_ends_give_a_frame_the_same_number(tmp_path: Path) -> None:
    with Node(Echo(), "127.0.0.1:0", store=tmp_path / "a.db") as a, Node(Echo(), "127.0.0.1:0", store=tmp_path / "b.db") as b:
        for round_ in range(3):
            a.program.go.insert(*((b.address, 10 * round_ + n) for n in range(3)))
            wait_for(lambda round_=round_: len(a.program.heard) == 3 * round_ + 3, "the answers")
        wait_for(lambda: RecordingReader(tmp_path / "a-db.recording").windows(), "the timer of the recorder")
    (mine,), (theirs,) = (RecordingReader(tmp_path / f"{name}-db.recording").windows() for name in "ab")
    assert all(path.is_file() for path in tmp_path.glob("a.db*"))  # as scripts of backups expect
    for sender, receiver in ((mine, theirs), (theirs, mine)):
        assert [(one.number, one.rows) for one in sender.sent] == [(one.number, one.rows) for one in receiver.received]
        assert len({one.number for one in sender.sent if one.number > 0}) == 3
        assert {one.peer for one in receiver.received} == {sender.header.address}
        for sent, came in zip(sender.sent, receiver.received, strict=True):
            assert sender.tick(sent.step).end <= sent.time
            assert came.time <= receiver.tick(came.step).start
    assert sum(wait.what == "disk" for wait in mine.waits) == 3


def test_the_rows_of_a_frame_may_take_several_ticks(tmp_path: Path) -> None:
    with (
        Node(Echo(), "127.0.0.1:0", store=MemoryStore()) as a,
        Node(Echo(), "127.0.0.1:0", recording=tmp_path, limits=Limits(tick_rows=2), store=MemoryStore()) as b,
    ):
        a.program.go.insert(*((b.address, n) for n in range(5)))
        wait_for(lambda: len(a.program.heard) == 5, "the answers")
    assert [sorted(row[2] for row in one.rows["ping"]) for one in RecordingReader(tmp_path).windows()[0].received] == [[0, 1, 2, 3, 4]]


def test_a_temporary_directory_goes_with_its_node() -> None:
    with Node(Echo(), store=MemoryStore()) as node:
        wait_for(lambda: node.recorder.directory, "the first file")
    assert not node.recorder.directory.exists()


class Doomed(Bloom):
    count = table("-> n: int")

    @rule
    def rules(self):
        self.count <+- ((one.n + 1,) for one in self.count)

    @invariant
    def small(self):
        (one for one in self.count if one.n > 20)  # further than a node looks ahead


def test_a_node_that_an_error_ends_keeps_its_recording() -> None:
    program = Doomed()
    program.count.insert((0,))
    with pytest.raises(InvariantViolation), Node(program) as node:
        wait_for(lambda: node.state != "running", "its end")
    (window,) = RecordingReader(node.recorder.directory).windows()
    shutil.rmtree(node.recorder.directory)
    assert [tick.inserted for tick in window.ticks] == [{"count": [(n,)]} for n in range(20)]
    assert "small" in window.failures[0].error
    assert "small" in window.ended[1]


def test_the_recording_can_be_switched_off(tmp_path: Path) -> None:
    @click.command()
    @settings_option("")
    def serve(settings: dict[str, int]) -> None:
        with Node(Echo(**settings), store=tmp_path / "a.db") as node:
            print(node.recorder and node.recorder._ring.allowed_bytes)

    assert CliRunner().invoke(serve, ["--set", "record=0"]).output == "None\n"
    assert not (tmp_path / "a-db.recording").exists()
    assert CliRunner().invoke(serve, ["--set", "recorded_bytes=200000"]).output == "200000\n"
    assert CliRunner().invoke(serve, []).output == "64000000\n"
    assert "at least 100000" in CliRunner().invoke(serve, ["--set", "recorded_bytes=64MB"]).output


@pytest.mark.slow
def test_servers_that_a_command_starts_do_not_record_either(tmp_path: Path) -> None:
    @click.command()
    @settings_option("")
    def serve(settings: dict[str, int]) -> None:
        with LocalCluster(1, tmp_path, processes=True) as cluster, cluster.client() as client:
            client.put("key", 1)

    CliRunner().invoke(serve, ["--set", "record=0"], catch_exceptions=False)
    assert any(tmp_path.rglob("replica.db"))
    assert not any(tmp_path.rglob("*.recording"))


@pytest.mark.parametrize("text", ["abc", "5", "-1", "64MB", "_"])
def test_a_wrong_size_in_the_environment_is_named(text: str, tmp_path: Path) -> None:
    result = CliRunner().invoke(main, ["fs", "serve", str(tmp_path)], env={"BLOOMPY_RECORDED_BYTES": text}, catch_exceptions=False)
    assert result.output.startswith(f"Error: BLOOMPY_RECORDED_BYTES={text}: give a whole number of bytes")


def test_the_size_is_a_known_variable() -> None:
    assert "RECORDED_BYTES" not in CliRunner().invoke(main, ["config"], env={"BLOOMPY_RECORDED_BYTES": "0"}, catch_exceptions=False).output


def test_a_command_sets_the_share_of_its_nodes() -> None:
    @click.command()
    @settings_option("")
    def serve(settings: dict[str, int]) -> None:
        print(Limits().recorded_share, settings)

    assert CliRunner().invoke(serve, ["--set", "recorded_share=0.5"]).output == "0.5 {}\n"
    assert CliRunner().invoke(serve, []).output == "0.03 {}\n"
    for wrong in ("0", "20", "20%", "nan"):
        assert "at most 1" in CliRunner().invoke(serve, ["--set", f"recorded_share={wrong}"]).output


@pytest.mark.slow
def test_a_leader_that_is_killed_while_it_writes(tmp_path: Path) -> None:
    with LocalCluster(1, tmp_path, processes=True) as cluster, cluster.client(timeout_s=2) as client:

        def put() -> None:
            for number in range(10**6):
                if is_killed.is_set():
                    return
                with suppress(BloomError):  # A put may also time out while the leader lives.
                    client.put("key", number)

        is_killed = threading.Event()
        thread = threading.Thread(target=put, daemon=True)
        thread.start()
        wait_for(lambda: any(tmp_path.rglob("*.recording")), "the first file")
        tape = RecordingReader(next(tmp_path.rglob("*.recording")))
        wait_for(lambda: any(file.notes and file.notes[-1].step > 300 for file in tape.files()), "some ticks")
        cluster.kill(cluster.addresses[0])
        is_killed.set()
        thread.join()
    (window,) = tape.windows()
    assert window.ended is None
    assert any(tick.inserted.get("kvs.store") for tick in window.ticks)
    assert check_replays(window, instance_of(ReplicatedKeyValueStore, window.header), 2) > 300

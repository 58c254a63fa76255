"""The log and the checkpoints of a group, its records of calls and its dead letters are bounded in bytes."""

from __future__ import annotations

import gc
import random
from unittest.mock import Mock

import pytest

from bloompy import Bloom, channel, rule, table
from bloompy.engine import dead_letter_limits
from bloompy.errors import RequestFailed
from bloompy_paxos.replication import driver, replica
from bloompy_paxos.replication.leading import call_records, leader
from bloompy_paxos.replication.state import checkpoints, committed
from bloompy_paxos.replication.state.entries import decode_command, encode
from tests.groups.replicated_programs import followers, started
from tests.groups.shared_classes import replicated
from tests.groups.test_calls import FAULTS, result

pytestmark = pytest.mark.slow


class Wire(Bloom):
    put = channel("@to, no -> key, text")  # None deletes the row
    fetch = channel("@to, client, id -> size")
    fail = channel("@to, no -> text")
    said = channel("@client, id -> data")


class Docs(Wire):
    doc = table("key -> text")
    runs = table("client, id -> times", default=0)

    @rule
    def serve(self):
        self.doc <+- ((p.key, p.text) for p in self.put if p.text is not None)
        self.doc <- ((p.key,) for p in self.put if p.text is None)
        self.doc <+- ((f.no, int(f.text)) for f in self.fail)
        for f in self.fetch:
            self.runs <+- (f.client, f.id, self.runs[f.client, f.id].times + 1)
            self.said <~ (f.client, f.id, bytes(f.size))


class BatchedDocs(Docs):
    __batch__ = "all"


@pytest.fixture
def entry_sizes(monkeypatch):
    """The size of each entry that a leader has proposed."""
    sizes = []
    pieces_of = replica.pieces_of

    def measured(effects, *arguments):
        sizes.append(len(encode(effects)))
        return pieces_of(effects, *arguments)

    monkeypatch.setattr(replica, "pieces_of", measured)
    return sizes


def fetch(client, id, size):
    return client.call("fetch", ("g", client.address, id, size), reply="said", timeout_s=300)


def test_an_entry_has_only_the_net_change_of_each_row(entry_sizes):
    sim, group = started(replicated(Docs))
    client = sim.add(Wire, "client")
    rng = random.Random(0)
    expected = {}
    for burst in range(10):
        puts = [(rng.randrange(4), rng.choice([None, *"abc"])) for _ in range(30)]
        puts = [(key, letter and 1_000 * letter) for key, letter in puts]
        client.send("put", *(("g", (burst, no), key, text) for no, (key, text) in enumerate(puts)))
        sim.run(for_s=1)
        expected = {key: text for key, text in (expected | dict(puts)).items() if text is not None}
        assert [dict(member.doc.rows()) for member in group.members] == [expected] * 3
    assert 1_000 < max(entry_sizes) < 5_000


def test_large_replies_cost_only_their_own_data_and_no_call_runs_twice(monkeypatch):
    monkeypatch.setattr(call_records, "MAX_RECORD_BYTES", 100_000)
    sim, group = started(replicated(Docs))
    idle, small, large = (sim.add(Wire, name) for name in ("idle", "small", "large"))
    for client in (idle, small, large):
        result(sim, fetch(client, 0, 0))
    links = [sim.link(member.address, client) for member in group.members for client in ("small", "large")]
    for link in links:
        link.drop = 1.0
    small_reply = fetch(small, 1, 10)
    large_reply = fetch(large, 1, 20_000)
    for number in range(8):
        result(sim, fetch(sim.add(Wire, f"reader{number}"), 0, 20_000))
        records = group.leader._host.replica.state.tables.read(call_records.CALLS)
        assert sum(len(data) for *_, data in records.values()) <= 100_000
    assert result(sim, fetch(idle, 1, 1)).data == bytes(1)
    for link in links:
        link.drop = 0.0
    assert result(sim, small_reply).data == bytes(10)
    with pytest.raises(RequestFailed, match="has run, but the group has erased the outcome"):
        result(sim, large_reply)
    assert {run.times for run in group.leader.runs} == {1}


@pytest.mark.campaign(size=2)
def test_a_burst_of_large_replies_is_spread_over_entries(monkeypatch, entry_sizes, seeds):
    monkeypatch.setattr(leader, "ENTRY_REPLY_BYTES", 3_000)
    for seed in seeds:
        sim, group = started(replicated(Docs), seed, faults=FAULTS if seed else None)
        client = sim.add(Wire, "client")
        replies = [fetch(client, id, 1_000) for id in range(30)]
        assert [result(sim, reply).id for reply in replies] == list(range(30))
        sim.run_until(lambda: group.leader is not None and len(group.leader.runs) == 30)  # noqa: B023
        assert {run.times for run in group.leader.runs} == {1}
    assert 3_000 < max(entry_sizes) < 10_000


def test_calls_that_share_a_tick_get_their_replies_without_filling_the_entry(monkeypatch, entry_sizes):
    monkeypatch.setattr(call_records, "MAX_RECORD_BYTES", 100_000)
    sim, _ = started(replicated(BatchedDocs))
    client = sim.add(Wire, "client")
    replies = [fetch(client, id, 20_000) for id in range(20)]
    assert [len(result(sim, reply).data) for reply in replies] == [20_000] * 20
    assert max(entry_sizes) < 110_000


@pytest.mark.parametrize("is_group", [False, True])
def test_large_dead_letters_push_out_older_ones(monkeypatch, is_group):
    monkeypatch.setattr(dead_letter_limits, "DEAD_LETTER_BYTES", 35_000)
    sim, server = started(replicated(Docs) if is_group else Docs, dead_letters="allow")
    client = sim.add(Wire, "client")

    def letters_after(*texts):
        for text in texts:
            client.send("fail", ("g", 0, text))
            sim.run(for_s=1)
        return sorted(letter.no for letter in (server.leader if is_group else server).dead_letter)

    assert letters_after(*["x" * 10_000] * 5) == [3, 4, 5]
    if is_group:
        server.leader.crash()
        sim.run(for_s=5)
    assert letters_after("x" * 10_000) == [4, 5, 6]
    assert letters_after("x" * 50_000) == [7]
    assert letters_after("x", "y") == [8, 9]


def test_a_failed_request_leaves_no_garbage():
    sim, group = started(replicated(BatchedDocs), dead_letters="allow")
    client = sim.add(Wire, "client")
    gc.collect()
    gc.disable()
    try:
        client.send("fail", ("g", 0, "x"), ("g", 1, "y"), ("g", 2, "z"))
        sim.run(for_s=1)
        client.send("put", ("g", 3, "key", "text"))
        sim.run(for_s=1)
        proposals = [one for one in gc.get_objects() if type(one) is leader.Proposal and one.effects.changes]
    finally:
        gc.enable()
    assert len(group.leader.dead_letter) == 3
    assert proposals == [group.leader._host.replica.leader._proposal]


def log_bytes(member):
    """The size of all votes, which a member keeps as long as the decided entries."""
    return sum(len(value[1]) for _, _, value in member._host.replica.port.read("vote").values())


def test_a_follower_that_is_always_within_an_entry_truncates_its_log(monkeypatch):
    sim, group = started(replicated(Docs, keep_bytes=10_000, piece_bytes=1_000))
    follower = followers(group)[0]
    port = follower._host.replica.port
    release_results = follower._host.replica.release_results

    def release_within_an_entry():
        if port.news and (piece := decode_command(port.news[-1].command)).place < piece.count - 1:
            release_results()

    monkeypatch.setattr(follower._host.replica, "release_results", release_within_an_entry)
    client = sim.add(Wire, "client")
    for no in range(30):
        client.send("put", ("g", no, no % 3, f"{no:5000}"))
        sim.run(for_s=0.1)
        assert log_bytes(follower) < 50_000
    follower.crash()
    follower.restart()
    sim.run(for_s=1)
    assert follower.doc.rows() == {(no % 3, f"{no:5000}") for no in range(27, 30)}


@pytest.mark.parametrize("sizes", [[1_000] * 40, [10] * 40, [10, 20_000, 10, 10], [0], [10] * 20 + [3_000] * 30])
def test_the_slices_of_a_checkpoint_are_bounded_in_bytes(monkeypatch, sizes):
    monkeypatch.setattr(checkpoints, "SLICE_BYTES", 5_000)
    table = Mock(number=1, stored_form=list)
    rows = {b"%d" % key: bytes(size) for key, size in enumerate(sizes)}
    writer = checkpoints.CheckpointWriter()
    writer.note(table, rows)
    writer.begin(checkpoints.Progress())
    slices = []
    while writer.is_writing:
        slices.append(writer.next_slice().upserted.get(checkpoints.ROWS, []))
    assert {key[4:]: row for written in slices for key, row in written} == rows
    assert max(sum(len(row) for _, row in written) for written in slices) <= 5_000 + max(sizes)
    assert len(slices) <= 1 + sum(sizes) // 5_000


@pytest.mark.parametrize("sizes", [[10] * 20 + [3_000] * 30, [3_000, 10, 10] * 20])
def test_a_snapshot_of_a_few_large_rows_has_small_slices(monkeypatch, sizes):
    monkeypatch.setattr(committed, "SNAPSHOT_SLICE_BYTES", 5_000)
    monkeypatch.setattr(committed, "UNSLICED_BYTES", 20_000)
    sim, group = started(replicated(Docs, keep=2))
    follower = followers(group)[0]
    state = group.leader._host.replica.state
    assert not state.needs_slices
    follower.crash()
    client = sim.add(Wire, "client")
    for key, size in enumerate(sizes):
        client.send("put", ("g", key, key, "x" * size))
        sim.run(for_s=0.05)
    sim.run(for_s=1)
    assert state.needs_slices
    assert max(len(change.rows) for change in state.frozen_slices()) < 8_500
    follower.restart()
    sim.run(for_s=5)
    assert follower.doc.rows() == {(key, "x" * size) for key, size in enumerate(sizes)}


def test_large_calls_wait_in_their_clients(monkeypatch):
    monkeypatch.setattr(driver, "MAX_BULK_CALL_BYTES", 50_000)
    sim, group = started(replicated(Docs))
    clients = [sim.add(Wire, f"client{number}") for number in range(10)]
    for client in clients:
        result(sim, fetch(client, 0, 0))
    queue = group.leader._host.replica.queue
    sizes = []
    add = queue._add
    monkeypatch.setattr(queue, "_add", lambda *arguments: (add(*arguments), sizes.append(queue.size_bytes)))
    replies = [fetch(client, "x" * 20_000, 0) for client in clients]
    assert [result(sim, reply).client for reply in replies] == [client.address for client in clients]
    assert 50_000 < max(sizes) < 75_000
    assert {run.times for run in group.leader.runs} == {1}

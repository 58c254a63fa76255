"""Whatever a writer over `hdfs://` asks of the NameNode, the bytes that it has synced survive.

Hypothesis draws the calls, also those that no healthy client sends: after an error, twice, or with a wrong block or none.
Each call may fail. The servers are real, and run in threads.
"""

from __future__ import annotations

from contextlib import closing, suppress
from itertools import count

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from bloompy_fs import LocalCluster
from bloompy_fs.chunks.checksums import sums_of
from bloompy_fs.dataport.connection import LOST
from bloompy_fs.dataport.packets import packet_head
from bloompy_fs.hdfs import block_write_rpc_methods
from bloompy_fs.hdfs.rpc_handler_runner import RpcCall
from docs.examples.versions import Versions
from tests.fs.hdfs.datanode_client import APPEND, CREATE, STREAMING_RECOVERY
from tests.fs.hdfs.datanode_client import Client as Transfer
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.hdfs.test_lease_recovery import address_of
from tests.fs.patience import PATIENT

pytestmark = pytest.mark.slow

CLUSTER = {"datanodes": 3, "hdfs": True, "secret": ""}
CLIENT = {"replication": 2}
RECORD_BYTES = 100
NUMBERS = count(1)


class Writer:
    """A client that syncs records as a healthy one does, but calls the NameNode as a test tells it to.

    Attributes:
        records: each record that it has sent, and whether all its DataNodes have confirmed the sync.
        located: the block that it writes, with its DataNodes and its token, or None.
    """

    def __init__(self, cluster, fs, appends=False, sends_file_id=True, permission=0o644):
        self.cluster = cluster
        self.fs = fs
        self.path = f"/logs/{next(NUMBERS)}"
        self.records = {}
        self.located = None
        self._earlier_block = None
        self._transfer = None
        self._connection = ByHand(cluster.hdfs[0], user="ann")
        self._identity = {"src": self.path, "client": f"writer of {self.path}"}
        fs.mkdir("/logs", parents=True)
        fs.chmod("/logs", 0o777)
        if appends:
            record = self._new_record()
            fs.put(record, self.path)
            fs.chown(self.path, "ann")
            self.records[record] = True
            self.append()
            fs.chmod(self.path, permission)
        else:
            self._call("create", **self._identity, permission={"bits": permission}, flags=1, replication=2, block_size=2**20)
        self._file = {**self._identity, "fid": fs.stat(self.path).fid if sends_file_id else 0}
        if self.located is None:
            self.add_block("none")

    def close(self):
        self.disconnect()
        self._connection.socket.close()

    def check(self):
        """Close the file as an operator would. It must have the synced records, in their order, and nothing that was never sent."""
        self.fs.recover(self.path)
        content = self.fs.read(self.path)
        stored = [content[start : start + RECORD_BYTES] for start in range(0, len(content), RECORD_BYTES)]
        assert stored == [record for record, is_synced in self.records.items() if is_synced or record in stored]

    def _new_record(self):
        record = str(len(self.records)).encode().ljust(RECORD_BYTES)
        self.records[record] = False
        return record

    def _call(self, method, **fields):
        self._last_call = next(NUMBERS), method, fields
        return self._connection.call(self._last_call[0], method, **fields)

    def _block(self, kind):
        """Return the block for a call: the right one, or a wrong one of some kind."""
        if kind == "earlier":
            return self._earlier_block
        if kind == "none" or self.located is None:
            return None
        block = self.located["block"]
        length = block["length"]
        lengths = {"right": length, "empty": 0, "short": max(0, length - RECORD_BYTES), "long": length + RECORD_BYTES}
        return {**block, "length": lengths[kind]}

    def _connect(self, located, stage, stamp=0):
        """Set up a pipeline, and return whether it stands."""
        self.disconnect()
        first, *others = map(address_of, located["nodes"])
        header = {"block": located["block"], "token": located["token"]}
        with suppress(*LOST):
            self._transfer = Transfer(first)
            if self._transfer.begin(header, others, stage, stamp, least=located["block"]["length"])["status"] == 0:
                return True
        self.disconnect()
        return False

    def _take(self, located):
        self._earlier_block = self._block("right")
        self.located = located

    def _send(self, data):
        """Send a packet, and return whether all DataNodes have synced it. An empty one ends the block."""
        if self._transfer is not None:
            head = packet_head(next(NUMBERS), self.located["block"]["length"], len(data), sums_of(data), is_last=not data, syncs=True)
            with suppress(*LOST):
                self._transfer.stream.pass_on(head + data)
                if self._transfer.acks() == [[0] * len(self.located["nodes"])]:
                    self.located["block"]["length"] += len(data)
                    return True
        self.disconnect()
        return False

    def _call_and_leave_block(self, method, **fields):
        """Make a call that ends the block. A client writes no more into it, unless the call has failed."""
        answer = self._call(method, **fields)
        if "exception" not in answer and answer.get("result", True):
            self.disconnect()
        return answer

    # -- the steps

    def sync(self):
        record = self._new_record()
        self.records[record] = self._send(record)

    def end_block(self):
        self._send(b"")
        self.disconnect()

    def disconnect(self):
        if self._transfer is not None:
            self._transfer.stream.close()
        self._transfer = None

    def restart_holder(self):
        node = self.located["nodes"][0]["address"]["node"]
        [name] = [name for name, server in self.cluster.datanodes.items() if server.served.identity.node == node]
        self.cluster.kill_datanode(name)
        self.cluster.start_datanode(name)

    def append(self):
        if located := self._call("append", **self._identity).get("block"):
            self._take(located)
            self._connect(located, APPEND)

    def add_block(self, kind):
        answer = self._call_and_leave_block("addBlock", **self._file, previous=self._block(kind))
        if "block" in answer:
            self._take(answer["block"])
            self._connect(self.located, CREATE)
        return answer

    def complete(self, kind):
        return self._call_and_leave_block("complete", **self._file, last=self._block(kind))

    def abandon(self, kind):
        return self._block(kind) and self._call_and_leave_block("abandonBlock", **self._file, block=self._block(kind))

    def announce(self, kind):
        self._call("fsync", **self._file, length=(self._block(kind) or {"length": -1})["length"])

    def renumber(self, way):
        """Go on under a new stamp, "properly", or "without DataNodes", or "without NameNode"."""
        old = self._block("right")
        reserved = self._call("updateBlockForPipeline", block=old, client=self._identity["client"]).get("block")
        if reserved is None:
            return
        located = {**self.located, "token": reserved["token"]}
        self.disconnect()
        if way != "without DataNodes":
            self._connect(located, STREAMING_RECOVERY, reserved["block"]["stamp"])
        fields = {"old": old, "new": reserved["block"], "nodes": [node["address"] for node in located["nodes"]]}
        if way == "without NameNode" or "exception" in self._call("updatePipeline", client=self._identity["client"], **fields):
            self.disconnect()
        else:
            self._take({**located, "block": reserved["block"]})

    def repeat(self, way):
        """Send the last call again, as a "retry" with its number, or as a "new call"."""
        number, method, fields = self._last_call
        if way == "retry":
            self._connection.call(number, method, retry=1, **fields)
        else:
            self._call(method, **fields)
        if method in ("addBlock", "abandonBlock", "complete"):
            self.disconnect()


BLOCKS = st.sampled_from(["none", "right", "empty", "short", "long", "earlier"])
STEPS = st.one_of(
    st.tuples(st.sampled_from(["sync", "end_block", "append", "disconnect", "restart_holder"])),
    st.tuples(st.sampled_from(["complete", "add_block", "abandon", "announce"]), BLOCKS),
    st.tuples(st.just("renumber"), st.sampled_from(["properly", "without DataNodes", "without NameNode"])),
    st.tuples(st.just("repeat"), st.sampled_from(["retry", "new call"])),
)
OPENINGS = st.fixed_dictionaries({"appends": st.booleans(), "sends_file_id": st.booleans(), "permission": st.sampled_from([0o644, 0o444])})


@settings(max_examples=25, deadline=None)
@given(opening=OPENINGS, script=st.lists(st.tuples(st.integers(0, 2), STEPS), min_size=1, max_size=6))
@example({"sends_file_id": False, "permission": 0o444}, [(1, ("complete", "none"))])
@example({"appends": True}, [(1, ("complete", "empty"))])
@example({"appends": True}, [(1, ("complete", "short"))])
@example({}, [(2, ("complete", "short"))])
@example({}, [(1, ("end_block",)), (0, ("add_block", "right")), (1, ("complete", "earlier"))])
@example({}, [(1, ("add_block", "none")), (1, ("add_block", "short")), (0, ("abandon", "right"))])
@example({"appends": True}, [(1, ("add_block", "none")), (1, ("renumber", "without DataNodes"))])
def test_synced_bytes_survive_any_calls(cluster, opening, script):
    with pytest.MonkeyPatch.context() as patch, cluster.client(**CLIENT) as fs, closing(Writer(cluster, fs, **opening)) as writer:
        patch.setattr(block_write_rpc_methods, "_REPORT_S", 0.1)  # No DataNode will ever report a wrong block.
        for syncs, (step, *arguments) in script:
            for _ in range(syncs):
                writer.sync()
            getattr(writer, step)(*arguments)
        writer.check()


@pytest.mark.parametrize("appends", [False, True])
def test_a_writer_may_leave_a_block_into_which_it_has_written_nothing(cluster, fs, appends):
    with closing(Writer(cluster, fs, appends)) as writer:
        assert "block" in writer.add_block("none")
        assert writer.abandon("right") == {}
        assert "block" in writer.add_block("none")
        writer.sync()
        writer.renumber("properly")
        writer.sync()
        assert "may have flushed bytes" in writer.abandon("right")["message"]
        assert writer.complete("none") == {"result": True}
        cluster.wait_for(lambda: not fs.stat(writer.path).is_open, "the recovery")
        assert fs.read(writer.path) == b"".join(writer.records)


def test_a_file_that_a_subclass_keeps_has_the_bytes_of_its_writer():
    cluster = LocalCluster(**CLUSTER, **PATIENT, program=Versions)
    with cluster, cluster.client(**CLIENT) as fs, closing(Writer(cluster, fs, appends=True)) as writer:
        writer.sync()
        fs.put(b"the next version", writer.path, replace=True)
        [writer.path] = [status.path for status in fs.walk("/") if not status.is_dir and status.path != writer.path]
        writer.check()


def test_a_failed_close_keeps_synced_bytes_during_an_upgrade(cluster, fs, monkeypatch):
    # Until the adoption, `close` would drop the chunk. So the handler must not send it.
    operations = []
    ask = RpcCall.ask
    monkeypatch.setattr(RpcCall, "ask", lambda call, op, *arguments: operations.append(op) or ask(call, op, *arguments))
    monkeypatch.setattr(block_write_rpc_methods, "_is_upgrading", lambda call: True)
    with closing(Writer(cluster, fs)) as writer:
        writer.sync()
        assert writer.complete("none") == {"result": True}
        assert {"close", "recover"} & {*operations} == {"recover"}
        writer.check()


def test_only_the_datanodes_of_a_writer_wait_for_it_and_the_status_names_its_file(cluster, fs, run):
    def states():
        return {member.node: member.state for member in fs.datanodes()}

    with closing(Writer(cluster, fs)) as writer:
        writer.sync()
        pipeline = [node["address"]["node"] for node in writer.located["nodes"]]
        [bystander] = states().keys() - pipeline
        fs.decommission(bystander)
        cluster.wait_for(lambda: states()[bystander] == "left", "a DataNode outside the pipeline to leave")
        assert fs.awaited_files() == []
        fs.decommission(bystander, leaves=False)
        fs.decommission(pipeline[0])
        assert (states()[pipeline[0]], fs.awaited_files()) == ("leaving", [writer.path])
        for command in ("datanodes", "health"):
            assert f"waiting for the writer of {writer.path};" in run(command).output
        writer.check()
        cluster.wait_for(lambda: states()[pipeline[0]] == "left", "the DataNode to leave after the recovery")
        fs.decommission(pipeline[0], leaves=False)

"""Takes drawn values through each place that holds one, as keys and as values, and asserts that they come back."""

from __future__ import annotations

import os
from contextlib import closing, nullcontext

import pytest

from bloompy import Node, exec_source
from bloompy.errors import DoubtfulTest
from bloompy.runtime.recording.reader import RecordingReader
from bloompy.runtime.stores.backup import back_up
from bloompy.testing.model_checker import Model
from bloompy.values.partition_hash import partition_of
from bloompy_paxos import replicated
from bloompy_paxos.replication.repartitioning import read_stopped, write_backup
from bloompy_paxos.replication.state.snapshots import snapshot_of
from tests.groups.replicated_programs import followers
from tests.pooled_simulations import simulation
from tests.values.drawn_values import contents

PROGRAM = """
from bloompy import Bloom, channel, interface, rule, table

class Keeper(Bloom):
    keep = interface.input("no: int -> value: {type}")
    forget = interface.input("no: int -> value: {type}")
    post = interface.input("no: int -> to: str, value: {type}")
    letter = channel("@to, key: {type} -> no: int, value: {type}")
    ping = interface.input("no")
    pong = interface.output("no")
    posted = table("no: int")
    by_key = table("value: {type} -> no: int", durable=True)
    by_number = table("no: int -> value: {type}", durable=True)

    @rule
    def keeping(self):
        self.pong <= self.ping
        self.posted <= (p.no for p in self.post)
        self.letter <~ ((p.to, p.value, p.no, p.value) for p in self.post)
        self.by_key <= ((m.key, m.no) for m in self.letter)
        self.by_number <= ((m.no, m.value) for m in self.letter)
        self.by_key <= ((k.value, k.no) for k in self.keep)
        self.by_number <= self.keep
        self.by_key <- ((f.value, f.no) for f in self.forget)
        self.by_number <- self.forget
"""


class Places:
    """The distinct values of a `DrawnColumn` in its loaded module, and a program that keeps them.

    Attributes:
        given: the values by number, as their column takes them. An int in a float column is a float here.
        accepted: those that no place may refuse. `channel` finds them, so call it first.
    """

    def __init__(self, column, module, directory):
        self._directory = directory
        self._program = exec_source(PROGRAM.format(type=column.type_text), vars(module))["Keeper"]
        schema = self._program.program_ir.schemas["keep"]
        numbers = {schema.check("keep", row)[1]: row[0] for row in enumerate(module.VALUES)}
        self.given = dict(schema.check("keep", (no, module.VALUES[no])) for no in numbers.values())
        self._fitting = {no for no in self.given if column.values[no].fits}
        self.accepted = {}

    def _assert_rows(self, by_key, by_number, expected):
        for rows in ([(no, value) for value, no in by_key], list(by_number)):
            assert len(rows) == len(expected)
            assert dict(rows) == expected
            assert {no: contents(value) for no, value in rows} == {no: contents(value) for no, value in expected.items()}

    def _assert_holds(self, node, expected):
        self._assert_rows(node.by_key, node.by_number, expected)

    def _forget_half(self, node):
        """Delete rows by the caller's own values, not by the decoded ones. Return the values that stay."""
        node.forget.insert(*list(self.accepted.items())[::2])
        return dict(list(self.accepted.items())[1::2])

    def channel(self):
        """A simulated node sends the values to another one, which stores them and restarts. A refused value fails the sender's tick."""
        with closing(simulation(dead_letters="allow")) as sim:
            sender = sim.add(self._program, "a")
            receiver = sim.add(self._program, "b")
            sender.post.insert(*[(no, "b", value) for no, value in self.given.items()])
            sim.settle()
            self.accepted = {row.no: self.given[row.no] for row in sender.posted}
            assert self._fitting <= self.accepted.keys(), list(sender.dead_letter)
            assert len(sender.dead_letter) == len(self.given) - len(self.accepted)
            self._assert_holds(receiver, self.accepted)
            receiver.restart()
            sim.settle()
            self._assert_holds(receiver, self.accepted)
            for no, value in receiver.by_number:
                assert partition_of(value, 1009) == partition_of(self.given[no], 1009)

    def store(self):
        """A real node stores and records the values. A backup from its log has them, and so do later starts."""
        path = os.path.join(self._directory, "node.db")
        backup = os.path.join(self._directory, "backup.db")
        recording = os.path.join(self._directory, "recording")
        with Node(self._program(), store=path, recording=recording) as node:
            node.program.keep.insert(*self.given.items())
            node.call_sync("ping", (1,), reply="pong", timeout_s=120)
            back_up(path, backup)
        self._assert_holds(node.program, self.accepted)
        window = RecordingReader(recording).windows()[-1]
        recorded = window.tables_after(window.ticks[-1].step)
        self._assert_rows(recorded["by_key"].values(), recorded["by_number"].values(), self.accepted)
        with Node(self._program(), store=backup) as node:
            self._assert_holds(node.program, self.accepted)
        with Node(self._program(), store=path) as node:
            self._assert_holds(node.program, self.accepted)
            remaining = self._forget_half(node.program)
        with Node(self._program(), store=path) as node:
            self._assert_holds(node.program, remaining)

    def group(self):
        """One follower gets the values from the log, and the other from a snapshot. Then come a backup and a restart of all."""
        program = replicated(self._program, keep=0)
        with closing(simulation(dead_letters="allow", trace=False)) as sim:
            group = sim.add(program, "g")
            sim.run(for_s=0.05)
            late, present = followers(group)
            late.crash()
            present.keep.insert(*self.accepted.items())
            sim.run(for_s=0.5)
            late.restart()
            sim.run(for_s=1)
            for member in group.members:
                self._assert_holds(member, self.accepted)
            self._back_up_group(program, late._host.replica.state)
            remaining = self._forget_half(group)
            sim.run(for_s=0.3)
            group.restart()
            sim.run(for_s=1.5)
            for member in group.members:
                self._assert_holds(member, remaining)

    def _back_up_group(self, program, state):
        path = self._directory / "group.db"
        snapshot = snapshot_of(state.progress, state.all_rows(), 1000)
        write_backup(program, [(no, name, data) for name, chunks in snapshot for no, data in chunks], 0, 1, path)
        tables = read_stopped(program, path, unsealed=True).tables
        self._assert_rows(tables.get("by_key", ()), tables.get("by_number", ()), self.accepted)

    def model(self):
        """A model keeps all values, and objects if and only if a node refuses one."""
        model = Model()
        model.add(self._program, "a")
        model.input("a", "keep", *self.given.items())
        model.at_end("keeps all", lambda view: {row.no: row.value for _, row in view.all("by_key")} == self.given)
        with pytest.raises(DoubtfulTest, match="would refuse") if len(self.accepted) < len(self.given) else nullcontext():
            model.explore(progress=False).raise_if_failed()

"""Before 0.8.0, a request that lacked a row was applied in part. The recordings and logs of those releases must replay in the same way."""

import pytest
from attrs import evolve

from bloompy import rule
from bloompy.errors import MissingRow
from bloompy.program import machine_of
from bloompy.runtime.groups.addresses import layout_of
from bloompy.runtime.groups.membership import Membership
from bloompy.runtime.groups.program_version import rules_checksum
from bloompy.runtime.recording.replay import instance_of
from bloompy_paxos import ExtensibleStore, replicated
from bloompy_paxos.common.class_features import REQUIRED_ROWS
from bloompy_paxos.extensions import deployed
from bloompy_paxos.replication.input_logs.replay import InputReplay
from tests.groups.test_missing_rows import Bank, crediting_store
from tests.runtime.recording.recorded import Stepped, first_difference


def pay_a_stranger(machine):
    machine.run(machine.batch({"open": [("eu", "ann")]}, 1.0))
    machine.run(machine.batch({"pay": [("bank", "client", 1, "eu", "ann", "zed")]}, 2.0))
    machine.run(machine.batch({}, 3.0))
    assert machine.evaluator.read("account")["eu", "ann"] == ("eu", "ann", 70)


def test_the_checksum_is_that_of_0_7_0():
    assert rules_checksum(Bank) == 1389311400


@pytest.mark.slow
def test_a_class_that_cannot_lack_a_row_needs_no_feature_of_the_log():
    class Counted(ExtensibleStore):
        @rule
        def count(self):
            self.result <= ((q.request, len(self.stored)) for q in self.query if q.command[0] == "count")

    features = [deployed(cls)(members=("a",)).log_features for cls in (Counted, crediting_store())]
    assert [REQUIRED_ROWS in each for each in features] == [False, True]


def test_a_recording_replays_as_its_release_ran_it(tmp_path):
    bank = Bank("bank")
    machine_of(bank).excuses.ignored = "all"
    recorded = Stepped(bank, tmp_path)
    pay_a_stranger(recorded.machine)
    recorded.flush()
    [window] = recorded.tape.windows()
    for version in ("0.7.0", "0.8.0"):
        assert first_difference(window, instance_of(Bank, evolve(window.header, version=version))) is None
    assert isinstance(first_difference(window, instance_of(Bank, window.header)).error, MissingRow)


def test_a_log_of_input_runs_as_it_was_written_and_later_input_does_not():
    replay = InputReplay(Membership(replicated(Bank)("a:1,b:1,c:1"), layout_of("a:1,b:1,c:1"), "a:1"), adopt=False)
    pay_a_stranger(replay.machine)
    replay.end()
    with pytest.raises(MissingRow):
        pay_a_stranger(replay.machine)

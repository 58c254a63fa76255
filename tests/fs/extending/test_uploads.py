"""A subclass sees an upload under its final name, and learns which path each write has added."""

from __future__ import annotations

import pytest

from bloompy import row, rule, table
from bloompy.errors import ParameterError
from bloompy_fs import NameNode
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.common.upload_names import temporary_path
from bloompy_fs.extending import name_of
from tests.fs.extending.directories import mkdir_on
from tests.fs.rules.simulated_cluster import request
from tests.fs.rules.ticks import Stepped

pytestmark = pytest.mark.slow

TOKEN = "0123456789abcdef"


class TwoSheets(NameNode):
    NEEDS_ALL_FILES = True

    @rule
    def limit_names(self):
        for r in self.checked_request:
            if r.target and r.target not in self.found and r.op != "rename" and len(self.inode) >= 2:
                self.refused_request <= row(r, code="EDQUOT", words="too many files")
            if r.target and (name_of(r.target).startswith(".") or not r.target.endswith(".csv")):
                self.refused_request <= row(r, code="EPERM", words="not a sheet")


class SteppedSheets(Stepped):
    kind = TwoSheets


class Feed(NameNode):
    event = table("index: int -> time: float, op: str, path: str, target: str, code: str", durable=True)

    @rule
    def note_events(self):
        self.event <+ (row(o) for o in self.write_outcome)


def test_rules_about_targets_apply_to_the_final_name_of_an_upload():
    with LocalCluster(0, program=TwoSheets) as cluster, cluster.client() as fs:
        with pytest.raises(OSError, match="not a sheet: '/a.txt'"):
            fs.put(b"", "/a.txt")
        fs.put(b"", "/a.csv")
        fs.put(b"", f"/{'€' * 80}.csv")
        with pytest.raises(OSError, match="too many files: '/c.csv'"):
            fs.put(b"", "/c.csv")
        fs.put(b"", "/a.csv", replace=True)


def test_an_upload_sees_an_earlier_write_to_its_target_that_arrives_in_the_same_tick():
    stepped = SteppedSheets()
    stepped.ask("create", "/a.csv", 1)
    stepped.ask("create", "/b.csv", 1)
    stepped.send("s", "rename", "/a.csv", "/c.csv", False, False)
    number = stepped.send("s", "begin", temporary_path("/a.csv", TOKEN), 1)
    stepped.settle()
    assert stepped.answers()["s", number][0] == "EDQUOT"


def test_a_class_that_needs_all_files_refuses_partitions():
    with pytest.raises(ParameterError, match="TwoSheets cannot run in partitions"), LocalCluster(0, partitions=2, program=TwoSheets):
        pass


@pytest.mark.parametrize("partitions", [1, 2])
def test_outcomes_have_the_added_path_and_tell_uploads_from_other_writes(plain_sim, partitions):
    cluster = LocalCluster(0, partitions=partitions, program=Feed, sim=plain_sim).start()
    root = cluster.client()
    mkdir_on(cluster, root, 0, "/d")
    mkdir_on(cluster, root, 1, "/e")
    earlier = {event for node in cluster.namenodes.values() for event in node.event}
    temporary = temporary_path("/d/a", TOKEN)
    request(root, "begin", temporary, 1)
    root.rm(temporary)
    request(root, "begin", temporary, 1)
    root.mv(temporary, "/d/a", into=False)
    root.mv("/d/a", "/e")
    root.mv("/e", "/d")
    root.create(temporary, 1)
    root.rm(temporary)
    with pytest.raises(FileExistsError):
        root.mkdir("/d")
    plain_sim.run(for_s=1)
    events = sorted({event for node in cluster.namenodes.values() for event in node.event} - earlier, key=lambda event: event.time)
    assert [(event.op, event.path, event.target, event.code) for event in events] == [
        ("begin", "/d/a", "", ""),
        ("cancel_upload", "/d/a", "", ""),
        ("begin", "/d/a", "", ""),
        ("upload", "/d/a", "/d/a", ""),
        ("rename", "/d/a", "/e/a", ""),
        ("rename", "/e", "/d/e", ""),
        ("create", temporary, temporary, ""),
        ("rm", temporary, "", ""),
        ("mkdir", "/d", "", "EEXIST"),
    ]

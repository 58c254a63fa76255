"""Release 0.3.0 has acknowledged a put that a view could not bear, and its replica has ended. The put must survive the upgrade.

The kept store is that of one replica of `PROGRAM`, after `put("ann", 0)`.
"""

from __future__ import annotations

import time

import pytest

from bloompy import exec_source
from bloompy_paxos import LocalCluster
from tests.compat.kept_places import unpacked
from tests.compat.test_kept_stores import needs_loopback

pytestmark = [pytest.mark.slow, needs_loopback]

PROGRAM = """
from bloompy import rule, scratch
from bloompy_paxos import ExtensibleStore

class Shares(ExtensibleStore):
    share = scratch("key -> share")

    @rule
    def sharing(self):
        self.share <= ((s.key, 100 // s.value) for s in self.stored)
"""



def serve_until_stopped(directory, caplog):
    deadline = time.monotonic() + 120
    with LocalCluster(1, directory, program=exec_source(PROGRAM)["Shares"]):
        while " stops: " not in caplog.text and time.monotonic() < deadline:
            time.sleep(0.05)


def test_the_replica_names_the_row_and_a_mended_class_has_it(tmp_path, caplog):
    unpacked("50eee61", "stopped-store", tmp_path)
    with pytest.raises(ZeroDivisionError, match=r"(?s)Shares.sharing.*key='ann'.*restart with the same store"):
        serve_until_stopped(tmp_path / "data", caplog)
    mended = exec_source(PROGRAM.replace("self.stored", "self.stored if s.value"))["Shares"]
    with LocalCluster(1, tmp_path / "data", program=mended) as cluster, cluster.client(timeout_s=60) as store:
        assert store.get("ann") == 0

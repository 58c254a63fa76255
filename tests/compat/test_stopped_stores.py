"""Release 0.3.0 has acknowledged a put that a view could not bear, and its replica has ended. The put must survive the upgrade."""

from __future__ import annotations

import subprocess
import sys
import time

import pytest

from bloompy import exec_source
from bloompy_paxos import LocalCluster
from tests.compat.releases import running, sources_of

pytestmark = pytest.mark.slow

PROGRAM = """
from bloompy import rule, scratch
from bloompy_paxos import ExtensibleStore, LocalCluster

class Shares(ExtensibleStore):
    share = scratch("key -> share")

    @rule
    def sharing(self):
        self.share <= ((s.key, 100 // s.value) for s in self.stored)
"""

BAD_PUT = """
with LocalCluster(1, "data", program=Shares) as cluster, cluster.client(timeout_s=60) as store:
    store.put("ann", 0)
    print("acknowledged")
    with cluster.client(timeout_s=0.5) as impatient:
        impatient.put("bob", 1)
"""


def serve_until_stopped(directory, caplog):
    deadline = time.monotonic() + 120
    with LocalCluster(1, directory, program=exec_source(PROGRAM)["Shares"]):
        while " stops: " not in caplog.text and time.monotonic() < deadline:
            time.sleep(0.05)


def test_the_replica_names_the_row_and_a_mended_class_has_it(tmp_path, tmp_path_factory, caplog):
    (tmp_path / "old.py").write_text(PROGRAM + BAD_PUT)
    old = subprocess.run([sys.executable, "old.py"], check=False, **running(sources_of("50eee616", tmp_path_factory), tmp_path))
    assert old.stdout == "acknowledged\n"
    with pytest.raises(ZeroDivisionError, match=r"(?s)Shares.sharing.*key='ann'.*restart with the same store"):
        serve_until_stopped(tmp_path / "data", caplog)
    mended = exec_source(PROGRAM.replace("self.stored", "self.stored if s.value"))["Shares"]
    with LocalCluster(1, tmp_path / "data", program=mended) as cluster, cluster.client(timeout_s=60) as store:
        assert store.get("ann") == 0

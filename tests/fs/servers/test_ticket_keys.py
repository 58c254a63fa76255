"""With TLS, the keys that sign tickets appear in no recording, incident or page, and everything else stays readable."""


import pytest

from bloompy.program import machine_of
from bloompy.runtime.recording.reader import RecordingReader
from bloompy_fs.cluster import LocalCluster
from tests.runtime.certificates.issuing import Certificates, loaded
from tests.runtime.explainer.test_command import explain
from tests.runtime.recording.test_redaction import bytes_in

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("namenodes", [1, 3])
def test_no_key_is_recorded_or_shown(tmp_path, monkeypatch, namenodes):
    monkeypatch.setenv("BLOOMPY_RECORDED_SHARE", "1")  # Otherwise a busy machine records only timings.
    certificates = Certificates(tmp_path)
    with LocalCluster(1, tmp_path / "files", namenodes=namenodes, tls=certificates.server()) as cluster, cluster.client() as superuser:
        superuser.chmod("/", 0o777)
        with cluster.client(tls=loaded(certificates.user("ann", "staff"))) as ann:
            ann.put(b"data", "/visible", replication=1)
            assert ann.read("/visible") == b"data"
        [datanode] = [server.served for server in cluster.datanodes.values()]
        [[key]] = datanode.program.own_key
        nodes = [datanode.node, *(server.served for server in cluster.namenodes.values())]
        for node in nodes:
            machine = machine_of(node.program)
            with machine.lock:
                tables = {name: list(machine.read(name)) for name in machine.program.schemas}
            # The page shows a node's rows through this redactor.
            shown = {name: node._driver.runner.monitor.redactor.rows(name, rows) for name, rows in tables.items()}
            assert repr(key) not in repr(shown)
        assert "private:" in explain("--connect", datanode.address, "--tls", certificates.server(), "--table", "own_key")

    recordings = list((tmp_path / "files").rglob("*recording"))
    assert len(recordings) == len(nodes)
    for recording in recordings:
        assert key not in bytes_in(recording)
        assert any("key_report.key" in window.header.private for window in RecordingReader(recording).windows())
    assert any(b"visible" in bytes_in(recording) for recording in recordings)

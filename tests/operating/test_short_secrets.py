"""Every way of passing a secret refuses one that is easy to guess. `tests/compat/test_secret_replacement.py` replaces such a secret."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

import bloompy_fs
import bloompy_mr
import bloompy_paxos
from bloompy import Bloom, Node
from bloompy.commands.commands import main
from bloompy.errors import UsageError
from bloompy.inspection.monitoring import Monitor
from bloompy.runtime.transports import Credentials

SHORT, LONG = "x" * 15, "y" * 16
NOBODY = "127.0.0.1:1"
REFUSAL = "(?s)fewer than 16 bytes.*openssl rand -hex 32.*--second-secret-file"

TAKERS = {
    "Node": lambda secret: Node(Bloom(), "127.0.0.1:0", secret=secret),
    "Node without a port": lambda secret: Node(Bloom(), secret=secret),
    "Monitor": lambda secret: Monitor(Node(Bloom()), "127.0.0.1:0", secret=secret),
    "store": lambda secret: bloompy_paxos.LocalCluster(1, secret=secret),
    "client of a store": lambda secret: bloompy_paxos.AsyncClient([NOBODY], secret),
    "file system": lambda secret: bloompy_fs.LocalCluster(1, secret=secret),
    "client of a file system": lambda secret: bloompy_fs.AsyncClient(NOBODY, secret),
    "MapReduce": lambda secret: bloompy_mr.LocalCluster(1, secret=secret),
    "files of MapReduce": lambda secret: bloompy_mr.LocalCluster(1, fs_secret=secret),
    "client of MapReduce": lambda secret: bloompy_mr.Client(NOBODY, secret=secret),
    "TaskTracker": lambda secret: bloompy_mr.TaskTracker(NOBODY, secret=secret),
    "Credentials": lambda secret: Credentials((b"x" * 15,)),
}


@pytest.mark.parametrize("taker", TAKERS)
def test_a_short_secret_is_refused(taker):
    for secret in (SHORT, SHORT.encode(), [SHORT], [SHORT, "z"]):
        with pytest.raises(UsageError, match=REFUSAL):
            TAKERS[taker](secret)


@pytest.mark.parametrize("secret", [LONG, "é" * 8, [SHORT, LONG], [LONG, SHORT]])
def test_one_secret_of_16_bytes_is_enough(secret):
    assert len(Node(Bloom(), "127.0.0.1:0", secret=secret).transport.credentials.secrets) == (2 if isinstance(secret, list) else 1)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["fs namenode --store names.db", "mr jobtracker", "paxos serve store", f"fs ls --namenode {NOBODY}"])
def test_a_command_refuses_a_short_secret_from_any_source(command, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "secret").write_text(f"{SHORT}\n")
    (tmp_path / "secret").chmod(0o600)
    for options, variables in ((["--secret", SHORT], {}), (["--secret-file", "secret"], {}), ([], {"BLOOMPY_SECRET": SHORT})):
        result = CliRunner().invoke(main, [*command.split(), *options], env=variables)
        assert result.exit_code != 0
        assert "fewer than 16 bytes" in result.output
        assert SHORT not in result.output

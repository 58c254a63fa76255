"""Groups record the values of their params: together with a member of the previous release, and in kept stores for ever.

To add stores: `python -m tests.compat.test_kept_params tests/compat/stores/COMMIT`.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from contextlib import closing
from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import ParameterError
from bloompy_paxos import Client, RequestRefused, replica_server
from bloompy_paxos.backups.kvs_backup import backup_at
from bloompy_paxos.common.program_checks import adopted_in
from tests.compat.kept_places import HOST, STORES, unpacked
from tests.compat.load import SECRET
from tests.compat.priced_store import VALUES, Priced
from tests.compat.releases import ROOT, previous_sources
from tests.compat.test_rolling_upgrade import SHORT_LOG, Servers
from tests.paxos.backups.disasters import CALM

KIND = "recorded-params"
MEMBER = f"{HOST}:21281"

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="only Linux answers at all of 127.0.0.0/8")]


def rejects_false_for_zero(store: Client) -> bool:
    store.put("zero", 0)
    try:
        store.put("zero", False)
    except RequestRefused:
        return True
    return False


def test_members_of_both_releases_agree_on_their_values(tmp_path, tmp_path_factory) -> None:
    members = free_addresses(2)
    options = (f"--program={Path(__file__).with_name('priced_store.py')}:Priced", "--set", "cents=3", *SHORT_LOG)
    with closing(Servers(tmp_path)) as servers, Client(members, SECRET, timeout_s=60) as store:
        for address, sources in zip(members, (previous_sources(tmp_path_factory), ROOT), strict=True):
            servers.add(address, sources, "paxos", "serve", tmp_path / address, "--listen", address, "--members", ",".join(members), *options)
        wait_for(lambda: rejects_false_for_zero(store), "the group to adopt its features")
        store.put("last", 1)  # Each write needs both members, so each has accepted the features.
        for address in members:
            servers.stop(address)
    for address in members:
        assert "param:cents" in str(adopted_in(backup_at(tmp_path / address, Priced, {"cents": 3}).tables))


def test_kept_stores_open_with_their_values_only(tmp_path: Path) -> None:
    releases = [path.parent.name for path in STORES.glob(f"*/{KIND}.tar.xz")]
    assert releases
    for release in releases:
        directory = unpacked(release, KIND, tmp_path / release)
        with pytest.raises(ParameterError, match="another value for cents than"), replica_server(directory, program=Priced, extras=VALUES):
            pass
        with replica_server(directory, program=Priced, cents=3, extras=VALUES, **CALM), Client([MEMBER], timeout_s=60) as store:
            assert store.get("tea") == 1
            assert rejects_false_for_zero(store)


def make(target: Path) -> None:
    with tempfile.TemporaryDirectory() as directory:
        with replica_server(directory, MEMBER, [MEMBER], program=Priced, cents=3, extras=VALUES, **CALM), Client([MEMBER]) as store:
            store.put("tea", 1)
        for recording in Path(directory).glob("*recording*"):
            shutil.rmtree(recording)
        shutil.make_archive(str(target / KIND), "xztar", directory)


if __name__ == "__main__":
    make(Path(sys.argv[1]))

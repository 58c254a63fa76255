"""A server refuses or warns if its new store is in a bad place."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

import bloompy_fs
from bloompy import Bloom, Node, table
from bloompy.errors import StoreError
from bloompy.runtime.stores import location_warnings
from tests.runtime.stores.files import opened


class Shop(Bloom):
    item = table("name -> price", durable=True)


def list_disk(mount_point, monkeypatch, comment="", is_mounted=False):
    entry = "/dev/sdb " + str(mount_point.resolve()).replace(" ", "\\040") + " ext4 defaults\n"
    for name, text in (("CONFIGURED_MOUNTS", comment + entry), ("CURRENT_MOUNTS", entry * is_mounted)):
        (mount_point / name).write_text(text)
        monkeypatch.setattr(location_warnings, name, mount_point / name)


@pytest.mark.parametrize(("comment", "is_mounted", "starts"), [("", False, False), ("", True, True), ("#", False, True)])
def test_a_new_store_below_a_mount_point(comment, is_mounted, starts, tmp_path, monkeypatch):
    list_disk(tmp_path, monkeypatch, comment, is_mounted)
    with nullcontext() if starts else pytest.raises(StoreError, match="is not mounted"), Node(Shop(), store=tmp_path / "shop.db"):
        pass
    assert any(tmp_path.glob("shop.db*")) == starts


def test_an_existing_store_opens_even_if_its_disk_seems_to_be_missing(tmp_path, monkeypatch):
    Node(Shop(), store=tmp_path / "shop.db").start().stop()
    list_disk(tmp_path, monkeypatch)
    Node(Shop(), store=tmp_path / "shop.db").start().stop()


@pytest.mark.slow
@pytest.mark.anyio
@pytest.mark.parametrize("directory", ["", "chunks"])
async def test_a_new_datanode_on_a_disk_that_is_not_mounted(directory, tmp_path, monkeypatch):
    list_disk(tmp_path, monkeypatch)
    with pytest.raises(StoreError, match="is not mounted"):
        async with bloompy_fs.DataNodeServer("127.0.0.1:1", tmp_path / directory):
            pass


def test_windows_warns_once_of_a_folder_that_is_not_temporary(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(location_warnings, "FOLDERS_LACK_FSYNC", True)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "temporary"))
    for name in ("temporary/a.db", "kept/a.db", "kept/b.db"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        opened(tmp_path / name).close()
    assert ["kept" in message for message in caplog.messages] == [True]

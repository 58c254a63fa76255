"""What release 0.4.0 writes about the later members of a partition stays readable."""

from __future__ import annotations

from pathlib import Path

from bloompy_fs.common.partition_labels import label_in, label_of
from bloompy_fs.servers.store_owner import NameNodeStoreOwner, owner_of

FIRST = (("a:1", "b:1"), ("c:1", "d:1"))
OWNER = '{"kind": "store of a NameNode", "version": 1, "address": "e:1", "groups": [["a:1", "b:1"], ["c:1", "d:1"]], "joined_partition": 1}'


def test_the_owner_file_of_a_later_member(tmp_path: Path) -> None:
    (tmp_path / "names.db.owner").write_text(OWNER)
    assert owner_of(tmp_path / "names.db") == NameNodeStoreOwner("e:1", FIRST, 1)


def test_the_label_in_a_greeting() -> None:
    assert label_in(["hdfs-pipelines", "partition:1/2:5614491e"]) == label_of(FIRST, 1)

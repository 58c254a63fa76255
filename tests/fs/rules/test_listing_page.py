"""Only a subclass of the NameNode can read the scratch `page`, so only a subclass gets its rows."""

import pytest

from bloompy import Node, rule, table
from bloompy_fs import Client
from bloompy_fs.rules.namenode import NameNode


@pytest.mark.slow
def test_a_subclass_sees_the_entries_of_a_listing():
    class Auditing(NameNode):
        audited = table("name, turn")

        @rule
        def audit(self):
            self.audited <= ((p.name, p.turn) for p in self.page)

    with Node(Auditing(), "127.0.0.1:0") as node, Client(node.address) as files:
        files.mkdir("/b")
        files.mkdir("/a")
        assert len(list(files.ls("/"))) == 2
        assert set(node.program.audited) == {("a", 0), ("b", 1)}
    assert not NameNode().is_extended()

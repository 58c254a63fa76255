"""A page of `ls` has the next names in either order, and costs a page. Only a subclass gets the rows of the scratch `page`."""

from itertools import count, product

import pytest

from bloompy import Node, rule, table
from bloompy.engine.rows import packed_pages
from bloompy.runtime.stores import MemoryStore
from bloompy_fs import Client
from bloompy_fs.common.paths import ROOT, signed_key
from bloompy_fs.rules.namenode import NameNode
from tests.counted_lines import lines_run_by

pytestmark = pytest.mark.slow

NUMBERS = count(1)


def namenode_with(names):
    namenode = NameNode("nn")
    namenode.inode.insert(*((ROOT, name, fid, False, 1, 0.0) for fid, name in enumerate(names, 1000)))
    namenode.tick(1.0)
    return namenode


def page(namenode, after, signed):
    number = next(NUMBERS)
    namenode.request.insert(("nn", "client", "session", number, number, "ls", "/", (after, 4, signed)))
    [(*_, (_, entries))] = namenode.tick(1.0).sent["response"]
    return [name for name, *_ in entries]


@pytest.mark.parametrize("signed", [False, True])
@pytest.mark.parametrize("least_packed", [16, 8192])
def test_a_page_has_the_next_names(signed, least_packed, monkeypatch):
    monkeypatch.setattr(packed_pages, "LEAST", least_packed)
    names = sorted({"".join(letters) for letters in product(["", *"a\x7fé中"], repeat=3)}, key=signed_key if signed else None)
    namenode = namenode_with(names[1:])
    for position, after in enumerate(names, 1):
        assert page(namenode, after, signed) == names[position : position + 4]


@pytest.mark.parametrize("signed", [False, True])
@pytest.mark.parametrize("start", ["part", "é", "café"])
def test_a_page_costs_the_same_in_a_large_directory(signed, start, monkeypatch):
    monkeypatch.setattr(packed_pages, "LEAST", 16)

    def lines(size):
        namenode = namenode_with(f"{start}{number:04}" for number in range(size))
        page(namenode, "", signed)
        return lines_run_by(lambda: page(namenode, f"{start}0010", signed))

    assert lines(1000) < 1.3 * lines(50)


def test_a_subclass_sees_the_entries_of_a_listing():
    class Auditing(NameNode):
        audited = table("name, turn")

        @rule
        def audit(self):
            self.audited <= ((p.name, p.turn) for p in self.page)

    with Node(Auditing(), "127.0.0.1:0", store=MemoryStore()) as node, Client(node.address) as files:
        files.mkdir("/b")
        files.mkdir("/a")
        assert len(list(files.ls("/"))) == 2
        assert set(node.program.audited) == {("a", 0), ("b", 1)}
    assert not NameNode().is_extended()

"""The facts that a node of 0.9.0.dev3 has stored about its own store and those of its peers keep their meaning."""

from contextlib import closing

import pytest

from bloompy import Node, table
from bloompy.engine.rows.tick_types import DurableChanges
from bloompy.runtime.stores import EmbeddedStore
from bloompy.runtime.stores.durable_table_schemas import tables_of
from bloompy.std import ReliableDelivery

pytestmark = pytest.mark.slow

ROWS = [("named", "0a1b2c3d"), ("accepted by", "127.0.0.1:1"), ("accepts", "4e5f6a7b")]


def test_a_store_announces_its_name_only_to_peers_that_have_not_accepted_it(tmp_path):
    with closing(EmbeddedStore(tmp_path / "a.db")) as store:
        store.open(tables_of(ReliableDelivery).extended({"bloompy.stores": table("fact: str, value: str").schema}))
        store.load()
        store.write(DurableChanges({}, {"bloompy.stores": ROWS}))
        store.sync()
    with Node(ReliableDelivery(), "127.0.0.1:0", store=tmp_path / "a.db") as node:
        assert [node.transport.greeting_for(f"127.0.0.1:{port}").empty_start for port in (1, 2)] == ["", "0a1b2c3d"]
        assert node._storage.known.has("accepts", "4e5f6a7b")

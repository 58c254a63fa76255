"""New chunks spread evenly over the DataNodes, also in a cluster so large that the rules see only a sample of it."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from bloompy_fs.placement import shortlist, spread
from tests.fs.rules.many_chunks import ManyChunks

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("datanodes", "limit"), [(10, 1.1), (30, 1.15), (50, 1.2)])
def test_datanodes_fill_evenly_and_each_shares_chunks_with_all_others(datanodes: int, limit: float) -> None:
    draw = Random(datanodes)
    nodes = sorted(f"dn-{draw.getrandbits(48):012x}" for _ in range(datanodes))
    sites = [("/rack", node, node) for node in nodes]
    requests = [str((f"s{i // 50}", i)) for i in range(6_000)]
    chains = [sorted(shortlist(sites, request, 3), key=lambda node: spread(request, node))[:3] for request in requests]
    replicas = Counter(node for chain in chains for node in chain)
    assert max(replicas.values()) <= limit * replicas.total() / datanodes
    assert {node for chain in chains if nodes[0] in chain for node in chain} == set(nodes)


def test_a_large_cluster_finds_the_writer_and_a_tiny_rack_without_looking_at_all_datanodes() -> None:
    rows = []
    for datanodes in (40, 400):
        cluster = ManyChunks(datanodes)
        cluster.racks = {"d0": "/b", "d1": "/b"}
        cluster.rounds(1)
        cluster.processor.largest_tick_rows = 0
        cluster.alive = {"d2": 1}
        for number in range(10):
            cluster.beat()
            cluster.ask("create", f"/{number}", 3)
            first, *others = (node for node, _ in cluster.ask("addchunk", f"/{number}", "d7", ())[1])
            assert (first, sorted(others)) == ("d7", ["d0", "d1"])
        rows.append(cluster.processor.largest_tick_rows)
    assert rows[1] < 1.5 * rows[0]

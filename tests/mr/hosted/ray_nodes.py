"""Several nodes of Ray on this machine. They talk to nothing but loopback."""

from __future__ import annotations

import os
import site
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch


@contextmanager
def ray_nodes(*cpus: int) -> Iterator[tuple[Any, Callable[[int], Any]]]:
    """Start a node for each number of CPUs, and connect to them. Gives Ray's cluster, and a function that adds a node."""
    with tempfile.TemporaryDirectory() as home, patch.dict(os.environ, _environment(home)):
        import ray
        from ray.cluster_utils import Cluster

        nodes = Cluster()

        def add(count: int) -> Any:
            head = {} if nodes.head_node else {"temp_dir": home}
            return nodes.add_node(
                num_cpus=count, node_ip_address="127.0.0.1", include_dashboard=False, object_store_memory=100 << 20, **head
            )

        try:
            for count in cpus:
                add(count)
            ray.init(address=nodes.address, logging_level="ERROR")
            yield nodes, add
        finally:
            ray.shutdown()
            nodes.shutdown()


def _environment(home: str) -> dict[str, str]:
    """Even with usage statistics off, Ray would report that they are off, and ask the metadata servers of clouds where it runs.

    An empty URL prevents the first, and this file the second.
    """
    Path(home, "ray_bootstrap_config.yaml").write_text("{}")
    silent = {"RAY_USAGE_STATS_ENABLED": "0", "RAY_USAGE_STATS_REPORT_URL": "", "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0"}
    # Ray writes the cluster's address to this directory, but does not create it.
    Path(home, "ray").mkdir()
    return {"HOME": home, "RAY_TMPDIR": home, "PYTHONUSERBASE": site.getuserbase(), **silent}

"""The pytest plugin of the file system: the fixture `hdfs_cluster` and its marker.

Every start of pytest loads this module through its entry point. So it imports the file system only when a test asks for the fixture.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from bloompy_fs.testing.cluster import HdfsCluster

_EXAMPLE = "@pytest.mark.hdfs_cluster(datanodes=1, namenodes=3)"


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker `hdfs_cluster` with pytest."""
    config.addinivalue_line("markers", "hdfs_cluster(**options): arguments for the fixture `hdfs_cluster`, such as datanodes=1")


@pytest.fixture
def hdfs_cluster(request: pytest.FixtureRequest) -> Iterator[HdfsCluster]:
    """A new, empty HDFS for this test: a `bloompy_fs.testing.HdfsCluster`, at `hdfs_url`, `http_url` and `fs_url`.

    Give it arguments with `@pytest.mark.hdfs_cluster(datanodes=1, namenodes=3)`, or as a dict in an indirect parameter.
    """
    from bloompy.base.plain_imports import plain_imports

    with plain_imports():  # for the whole test, because the servers import some modules on first use
        from bloompy_fs.testing.cluster import HdfsCluster

        with HdfsCluster(**_options(request)) as cluster:
            yield cluster
            gc.collect()  # a writer that the test has left open closes its file when it is collected, and needs the servers for that


def _options(request: pytest.FixtureRequest) -> dict[str, Any]:
    """Return the arguments for `HdfsCluster`. The test's parameter overrides its marker, which overrides class and module markers."""
    options: dict[str, Any] = {}
    for marker in request.node.iter_markers("hdfs_cluster"):  # the closest comes first
        if marker.args:
            problem = f"the marker hdfs_cluster of {request.node.nodeid} has the argument {marker.args[0]!r} without a name"
            pytest.fail(f"{problem}; write it like {_EXAMPLE}", pytrace=False)
        options = {**marker.kwargs, **options}
    parameter = getattr(request, "param", {})
    if not isinstance(parameter, Mapping):
        problem = f"the parameter {parameter!r} for hdfs_cluster in {request.node.nodeid} is not a dict"
        pytest.fail(f'{problem}; write it like {{"datanodes": 1}}', pytrace=False)
    return {**options, **parameter}

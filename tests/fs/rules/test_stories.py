"""What the rules do, step by step: `stories` has a file for each subject, and `told` says how to read them."""

from __future__ import annotations

from typing import Any

import pytest

from tests.fs.rules.story_runner import Told, ToldDataNode, ToldPartition, ToldRecovery, ToldReplica, ToldWriters, live, stories

pytestmark = pytest.mark.slow

TOLD = {
    "chunks": Told, "datanode": ToldDataNode, "partitions": ToldPartition, "permissions": Told, "reads": ToldReplica,
    "recovery": ToldRecovery, "replication": Told, "sessions": Told, "stalls": ToldRecovery, "writers": ToldWriters,
}  # fmt: skip
"""Who lives through the stories of a file."""


@pytest.mark.parametrize(("kind", "story"), [pytest.param(kind, text, id=f"{file}: {heading}") for file, kind in TOLD.items()
                                             for heading, text in stories(file).items()])  # fmt: skip
def test_story(kind: Any, story: list[str]) -> None:
    live(kind, story)

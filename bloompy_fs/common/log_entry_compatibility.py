"""The features of the NameNodes' log, and the form of its entries before their adoption.

A store of any earlier release opens without the later features, and its log must replay as it was written. So these rules outlive the
releases that lacked the features.
"""

from __future__ import annotations

from typing import Any

from bloompy_fs.common.quotas import UNCHANGED

PIPELINES = "hdfs-pipelines"
"""The feature that version 0.2.0 adds: NameNodes record the pipelines and block ids of HDFS clients, and recover their open chunks."""

OPEN_CHUNKS = "open-chunks"
"""A feature of version 0.5.0: no request drops an open chunk that may have synced bytes (`rules/wings/open_chunks.py`)."""

WHOLE_TREES = "whole-trees"
"""A feature of version 0.5.0: `rm -r` honours sticky directories, and `within` has its whole tree (`rules/wings/tree_permissions.py`).

A class with links also accepts pinned writes (`pinned_writes.py`).
"""

RMDIR = "rmdir"
"""A feature of version 0.7.0: an `rm` may have the condition that its path is a directory (`directory_removal.py`)."""

FEATURES = (PIPELINES, OPEN_CHUNKS, WHOLE_TREES, RMDIR)
"""The features that this version understands.

Add a name whenever you change log entries so that an earlier version would apply them differently. A new write needs no name here,
because it becomes a feature by itself.
"""

EARLIER_WRITES = frozenset({
    "abandon", "addchunk", "announce", "append", "balance", "begin", "chmod", "chown", "close", "commit", "concat", "create",
    "decommission", "disown", "give", "members", "mkdir", "quota", "recover", "rename", "renumber", "reserve", "rm", "safemode", "setrep",
    "take", "truncate", "utime",
})  # fmt: skip
"""The writes of version 0.2.0, which need no feature of their own. Never add to this set."""
EARLIER_TABLES = frozenset({"accessed", "chunk_bytes", "lease", "modified", "rights", "truncated"})
"""The per-file tables of version 0.2.0. Every partition takes their rows, without naming them in its vote. Never add to this set."""

_ARGUMENTS_BEFORE_PIPELINES = {"addchunk": 4, "renumber": 3}
"""How many arguments these operations have before the adoption of `PIPELINES`."""


def without_pipelines(op: str, args: tuple[Any, ...]) -> tuple[Any, ...]:
    """Drop the arguments that the feature `PIPELINES` added."""
    # For other operations the bound is None, which keeps all arguments.
    return args[: _ARGUMENTS_BEFORE_PIPELINES.get(op)]


def keeps_a_limit(args: tuple[Any, ...]) -> bool:
    """Return whether a `quota` request asks to leave a limit unchanged.

    Log entries have `UNCHANGED` only after the adoption of `PIPELINES`.
    """
    return UNCHANGED in args

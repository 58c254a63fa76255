"""The types of the arguments of the NameNode's own operations. Each has the condition that a value must meet."""

from __future__ import annotations

import math
from typing import Annotated, Any

from bloompy_fs.common.operations import (
    AS_EVER,
    LATEST_S,
    LENGTH_LIMIT,
    PAGE_LIMIT,
    PATHS_LIMIT,
    PERMISSION_LIMIT,
    REPLICATION_LIMIT,
    TEXT_LIMIT,
)
from bloompy_fs.common.paths import path_fault
from bloompy_fs.common.quotas import UNCHANGED
from bloompy_fs.common.session_names import is_user_name

BOUNDED = "bounded"
"""Marks a type whose condition already limits the size of a value, so that the general limit does not apply."""


def are_actions(actions: str) -> bool:
    """Return whether a text has only letters of "rwx", and each at most once."""
    return len({*actions} & {*"rwx"}) == len(actions)


def _is_name(text: str) -> bool:
    """Return whether a text is short enough to be a name."""
    return len(text) <= TEXT_LIMIT


def _are_names(values: tuple[Any, ...]) -> bool:
    """Return whether the values can be a list of DataNodes: not too many, and each a short text."""
    return len(values) <= REPLICATION_LIMIT and all(type(value) is str and _is_name(value) for value in values)


def _are_files(paths: tuple[Any, ...]) -> bool:
    """Return whether the values can be the sources of `concat`: valid, distinct paths, at least one and not too many."""
    return 0 < len(paths) == len({*paths}) <= PATHS_LIMIT and all(type(path) is str and not path_fault(path) for path in paths)


OtherPath = Annotated[str, "a path"]
"""A second path of a request. It is checked like the first one, and a write counts as changing both."""

Actions = Annotated[str, are_actions, BOUNDED]
ChunkLength = Annotated[int, lambda length: 0 < length <= LENGTH_LIMIT]
ChunkSize = Annotated[int, lambda size: 0 <= size <= LENGTH_LIMIT]
FileSize = Annotated[int, lambda size: size >= 0]
Holders = Annotated[tuple, bool, _are_names, BOUNDED]  # type: ignore[type-arg]  # The condition checks the items.
MemberChange = Annotated[str, lambda change: change in ("add", "remove"), BOUNDED]
Name = Annotated[str, _is_name, BOUNDED]
Names = Annotated[tuple, _are_names, BOUNDED]  # type: ignore[type-arg]  # The condition checks the items.
PageSize = Annotated[int, lambda count: 1 <= count <= PAGE_LIMIT]
Permission = Annotated[int, lambda permission: AS_EVER <= permission <= PERMISSION_LIMIT]
QuotaLimit = Annotated[int, lambda limit: limit >= UNCHANGED]
ReplicaCount = Annotated[int, lambda count: 1 <= count <= REPLICATION_LIMIT]
SafeModeTurn = Annotated[str, lambda turn: turn in ("enter", "leave"), BOUNDED]
Sources = Annotated[tuple, _are_files, BOUNDED]  # type: ignore[type-arg]  # The condition checks the items.
Threshold = Annotated[float, lambda part: part < 1, BOUNDED]
Timestamp = Annotated[float, lambda time_s: -math.inf < time_s <= LATEST_S, BOUNDED]
UserName = Annotated[str, _is_name, is_user_name, BOUNDED]

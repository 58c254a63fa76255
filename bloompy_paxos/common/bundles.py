"""A *bundle* is one write that stands for several puts. They share a number, a retry, a stored answer and a reply.

Its command is (`PUTS`, keys, values). Because a bundle is an ordinary write, its session makes it take effect once, as a whole.

1. A client that has several puts in flight reads `QUESTION`. The leader then lets the group adopt the feature `BUNDLES`, provided that all
   members understand it. The client sends bundles only after it has read that the group has done so, and an adoption is final.
2. The group may later take a subclass, whose rules must see each put. From that point of the log on, a bundle changes nothing and has the
   result `DECLINED`. Every copy of it gets that stored result, so its client can safely send the puts one by one.

`clients/put_bundles.py` is the client's side, `rules/kvs.py` has the rules, and `subclassing/hidden_bundles.py` shields subclasses.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

BUNDLES = "bundles"
"""The feature with which the log of a key-value store can have bundles."""
PUTS = "\0puts"
QUESTION = (PUTS, (), ())
"""The read that asks whether the group takes bundles. Its result is True, False for "not yet", or None for "not with this program"."""
DECLINED = "declined"
"""The result of a bundle that has no effect."""

MOST_PUTS = 128
"""A bundle has at most this many puts. All replicas must agree on this number."""
BUNDLE_BYTES = 64_000
"""A client's bundle, with the name of its session, stays below this size by `weight_of`."""


def is_bundle(command: Any) -> bool:
    """Return whether a command is a well-formed bundle."""
    return (
        type(command) is tuple
        and command[:1] == (PUTS,)
        and len(command) == 3
        and type(command[1]) is type(command[2]) is tuple
        and len(command[1]) == len(command[2]) <= MOST_PUTS
    )


def last_puts(bundles: Iterable[tuple[int, Any]]) -> tuple[tuple[Any, Any], ...]:
    """Return each key of some bundles with its last value. A bundle is given as (position in the log, command)."""
    values_by_key: dict[Any, Any] = {}
    for _, (_, keys, values) in sorted(bundles):
        values_by_key.update(zip(keys, values, strict=True))
    return tuple(values_by_key.items())

"""The address of a group. It lists the group's first members, so a sender needs no registry.

Commas separate the replicas of one partition, and slashes separate the partitions: "a:1,b:1,c:1/d:1,e:1,f:1".
A semicolon means the same as a slash. Stores and `me` always have the slash, and those of NameNodes the semicolon.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache

type Layout = tuple[tuple[str, ...], ...]
"""The addresses of a group's first members, by partition."""

_MEMBER = re.compile(r"[^\s,/]+:\d+")


def split_partitions(address: str) -> list[str]:
    """Split an address at both separators of partitions.

    >>> split_partitions("a:1,b:1/c:1;d:1")
    ['a:1,b:1', 'c:1', 'd:1']
    """
    return address.replace(";", "/").split("/")


def normalized(address: str) -> str:
    """Return the address of a group as its members store and compare it. Return any other address unchanged."""
    layout = layout_of(address)
    return address if layout is None else group_address(layout)


def layout_of(address: str) -> Layout | None:
    """Return the members that the address of a group lists. Return None for the address of a single node."""
    return _parsed(address) if "," in address or "/" in address or ";" in address else None


@lru_cache(maxsize=1_000)
def _parsed(address: str) -> Layout | None:
    layout = tuple(tuple(partition.split(",")) for partition in split_partitions(address))
    # A `MemoryNetwork` accepts any text as an address, so a comma alone does not make a group.
    return layout if all(_MEMBER.fullmatch(member) for partition in layout for member in partition) else None


def group_address(layout: Iterable[Iterable[str]]) -> str:
    """Return the address of the group that has these members.

    >>> group_address([["a:1", "b:1"], ["c:1", "d:1"]])
    'a:1,b:1/c:1,d:1'
    """
    return "/".join(",".join(partition) for partition in layout)


def members_of(address: str) -> list[str]:
    """Return the addresses of all nodes that an address stands for: the first members of a group, or the one node."""
    layout = layout_of(address)
    return [address] if layout is None else [member for partition in layout for member in partition]

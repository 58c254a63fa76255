"""Parses the addresses of NameNodes. A file system has one or more partitions, and each partition is a group of replicas."""

from __future__ import annotations

import re
from collections.abc import Sequence

from bloompy.errors import UsageError
from bloompy.runtime.transports.addresses import split_address

_SCHEME = re.compile(r"(?:fs|bloompy)://")
_SLASH_BEFORE_ADDRESS = re.compile(r"/(?=[^,;/]+:\d+\s*(?:[,;/]|$))")
type Groups = tuple[tuple[str, ...], ...]
"""For each partition, the "host:port" of each of its NameNodes. Partition 0 comes first."""


def with_semicolons(namenode: str) -> str:
    """Return the addresses of NameNodes with ";" between the partitions. A URL stays as it is, because its first "/" begins the path.

    >>> with_semicolons("a:1,b:1/c:1,d:1")
    'a:1,b:1;c:1,d:1'
    """
    return namenode if "://" in namenode else _SLASH_BEFORE_ADDRESS.sub(";", namenode)


def groups(namenode: str | Sequence[Sequence[str]]) -> Groups:
    """Parse and check the NameNode addresses that a user has given, and return them by partition.

    Args:
        namenode: "a:1" for one NameNode; "a:1,b:1,c:1" for three replicas; "a:1,b:1,c:1;d:1,e:1,f:1" for two partitions with three replicas
            each. A "/" means the same as ";", unless the text begins with "fs://", as `bloompy fs serve` prints it.
            A sequence of groups works, too.

    Raises:
        UsageError: an address is malformed or occurs twice, or a group is empty.
    """
    if not isinstance(namenode, str) and (not isinstance(namenode, Sequence) or any(isinstance(group, str) for group in namenode)):
        raise _address_error(namenode)
    given_groups: Sequence[Sequence[str]]
    if isinstance(namenode, str):
        text = _SCHEME.sub("", with_semicolons(namenode)).rstrip("/")
        given_groups = [group.split(",") for group in text.split(";")]
    else:
        given_groups = namenode
    partitions = tuple(tuple(address.strip() for address in group) for group in given_groups)
    addresses = [address for group in partitions for address in group]
    has_empty_part = not all(addresses) or not all(partitions) or not partitions
    has_duplicate = len(set(addresses)) < len(addresses)
    has_path = "/" in "".join(addresses)
    if has_empty_part or has_duplicate or has_path:
        raise _address_error(namenode)
    for address in addresses:
        split_address(address)  # This raises UsageError unless the address is "host:port".
    return partitions


def _address_error(namenode: object) -> UsageError:
    """Return the error for a value that is not a valid list of NameNodes, with a hint that fits the mistake."""
    if str(namenode).startswith(("http://", "https://")):
        return UsageError(f"{namenode!r} is an HTTP address", hint="use the address that `bloompy fs serve` prints after fs://")
    hint = 'write "host:port" for each NameNode once, with "," between replicas and ";" between partitions, without "http://" or a path'
    return UsageError(f"{namenode!r} is not an address of NameNodes", hint=hint)

"""The label with which a NameNode names its partition. It is one of the features in the greeting of each connection."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple
from zlib import crc32

from bloompy_fs.common.namenode_addresses import Groups

JOIN_PARTITION = 'bloompy fs namenode --members "FIRST MEMBERS OF ALL PARTITIONS" --join --partition NUMBER'
"""The command that starts a new member of a partition, for hints."""

_LABEL = re.compile(r"partition:([0-9]{1,9})/([0-9]{1,9}):([0-9a-f]{8})")


class PartitionLabel(NamedTuple):
    """Names one partition of one file system.

    Attributes:
        number: the number of the partition, from 0.
        partitions: how many partitions the file system has.
        checksum: a checksum of the first members of all partitions.
    """

    number: int
    partitions: int
    checksum: str

    @property
    def feature(self) -> str:
        """The label as it appears in a greeting."""
        return f"partition:{self.number}/{self.partitions}:{self.checksum}"


def label_of(first_members: Groups, number: int) -> PartitionLabel:
    """Return the label of a partition. The order of the replicas within a partition does not matter."""
    text = ";".join(",".join(sorted(group)) for group in first_members)
    return PartitionLabel(number, len(first_members), f"{crc32(text.encode()):08x}")


def label_in(features: Iterable[str]) -> PartitionLabel | None:
    """Return the label among a NameNode's features. It has none if it belongs to no partition."""
    for feature in features:
        if match := _LABEL.fullmatch(feature):
            return PartitionLabel(int(match[1]), int(match[2]), match[3])
    return None

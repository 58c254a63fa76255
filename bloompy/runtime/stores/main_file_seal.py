"""The *seal* is a summary of all rows in a store's SQLite file (the main file).

It lets us detect pages that are outdated or in the wrong place.

The checksum of a row cannot show that other rows are missing, or that some rows are older than the rest.
So each transaction also stores, for each table, the number of rows and a sum over their checksums.
A sum does not depend on the order of the rows. To update it, we need only the checksums of the rows that are added and removed.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import mul

from attrs import define, field
from msgspec.msgpack import Decoder

from bloompy.runtime.stores.write_ahead_log import Mark
from bloompy.runtime.transports.value_codec import ENCODER

_SUM_MASK = 2**63 - 1
"""A mask that keeps sums to 63 bits."""

_SEAL_DECODER: Decoder[tuple[Mark, list[tuple[int, int, int]], set[int], int]] = Decoder(
    tuple[Mark, list[tuple[int, int, int]], set[int], int]
)
"""Decodes a stored seal: `log`, `sums`, `former` and `register`. Each item of `sums` is (table number, row count, sum)."""

type Sum = tuple[int, int]
"""The number of rows of a table, and the sum of the squares of their checksums.

In a plain sum of checksums, the changes of two rows could cancel out.
"""


_EMPTY_SUM: Sum = (0, 0)


@define
class MainFileChecksum:
    """The seal of a main file. `MainFile` updates it with each change, and stores it at the end of each transaction.

    Attributes:
        log: the id of the file's write-ahead log, the first record that recovery must replay, and the last record known to be durable.
        sums: the row count and the sum of each table, by the number of the table.
        former: the numbers of the tables whose keys still have the encoding of format 4 or earlier.
            The first program that declares such a table re-encodes its keys.
        register: the checksum of the catalog, which is the list of tables and the notes.
    """

    log: Mark
    sums: dict[int, Sum] = field(factory=dict)
    former: set[int] = field(factory=set)
    register: int = 0

    @classmethod
    def read(cls, data: bytes) -> MainFileChecksum:
        """Decode a seal from the result of `encoded`."""
        log, sums, former, register = _SEAL_DECODER.decode(data)
        return cls(log, {number: (count, total) for number, count, total in sums}, former, register)

    def encoded(self) -> bytes:
        """Return the seal as bytes. Equal seals give equal bytes."""
        sums = sorted((number, count, total) for number, (count, total) in self.sums.items() if count)
        return ENCODER.encode((self.log, sums, self.former, self.register))

    def add(self, number: int, checksum: int) -> None:
        """Add a row with this checksum to the sum of table `number`."""
        count, total = self.sums.get(number, _EMPTY_SUM)
        self.sums[number] = count + 1, (total + checksum * checksum) & _SUM_MASK

    def remove(self, number: int, checksum: int) -> bool:
        """Remove a row with this checksum from the sum of table `number`. Return True, because SQLite calls this in a WHERE clause."""
        count, total = self.sums.get(number, _EMPTY_SUM)
        self.sums[number] = count - 1, (total - checksum * checksum) & _SUM_MASK
        return True

    def has(self, number: int, checksums: Sequence[int]) -> bool:
        """Return whether these checksums match the row count and the sum of table `number`."""
        return self.sums.get(number, _EMPTY_SUM) == (len(checksums), sum(map(mul, checksums, checksums, strict=True)) & _SUM_MASK)

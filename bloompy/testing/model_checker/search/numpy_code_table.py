"""A hash table of codes in numpy arrays, which looks up many thousand codes in one call.

A code can be longer than 64 bits. So a batch of codes is a list of arrays, `Words`: the first array has the lowest 64 bits of each code,
the second array has the next 64 bits, and so on. The table compares whole codes, so it never confuses two states.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from bloompy.testing.model_checker.search.state_packing import WORD_BITS

type Words = list[NDArray[np.uint64]]
"""A batch of codes, with one array for each 64 bits."""

type Positions = NDArray[np.intp]

MISSING = 0
"""The result of a lookup for a code that is not in the table. The table numbers its codes from 1."""

_WORD_MASK = (1 << WORD_BITS) - 1
_GOLDEN_RATIO = 0x9E3779B97F4A7C15
"""2**64 divided by the golden ratio. Multiplying by this odd number spreads all bits into the highest ones (Fibonacci hashing)."""

_FIRST_SLOTS = 1 << 14
"""A table begins with this many slots. A table of a few hundred keys then has hardly any collision, each of which costs a further round."""

_SPARSE_TABLE_SLOTS = 1 << 20
"""A table of up to this many slots stays nearly empty, so that most lookups need only one probe. A larger table saves memory instead."""

_SPARSE_SLOTS_PER_CODE = 8
"""Such a sparse table has at least this many slots for each code."""

_FEW_CODES = 24
"""A round of numpy calls takes as long as a plain loop over this many codes. So a plain loop finishes the last lookups of a batch."""

_MAX_LOAD = 0.75
"""A large table doubles when this share of its slots is occupied."""

_REHASH_BATCH = 1 << 14
"""A growing table inserts its codes again in batches of this size. That limits the temporary memory."""


def split_code(code: int, word_count: int) -> list[int]:
    """Return the words of one code, the lowest first."""
    return [(code >> (WORD_BITS * i)) & _WORD_MASK for i in range(word_count)]


def to_words(codes: Sequence[int], word_count: int) -> Words:
    """Convert Python integers to a batch."""
    return [np.array([(code >> (WORD_BITS * i)) & _WORD_MASK for code in codes], np.uint64) for i in range(word_count)]


def to_codes(words: Words) -> list[int]:
    """Convert a batch to Python integers."""
    codes: list[int] = words[0].tolist()
    for i, array in enumerate(words[1:], 1):
        codes = [code | (word << (WORD_BITS * i)) for code, word in zip(codes, array.tolist(), strict=True)]
    return codes


def select(words: Words, positions: NDArray[np.integer]) -> Words:
    """Return the codes at some positions of a batch."""
    return [array.take(positions) for array in words]


def masked(words: Words, mask: int) -> Words:
    """Return `code & mask` for each code of a batch."""
    return [array & np.uint64(word) for array, word in zip(words, split_code(mask, len(words)), strict=True)]


def differ(first: Words, second: Words) -> NDArray[np.bool_]:
    """Compare two batches position by position."""
    is_different: NDArray[np.bool_] = first[0] != second[0]
    for left, right in zip(first[1:], second[1:], strict=True):
        is_different |= left != right
    return is_different


def hashes_of(words: Words) -> NDArray[np.uint64]:
    """Return a hash of each code. Use its highest bits, because only these depend on the whole code.

    A word that is 0 adds nothing, so a code keeps its hash when codes get longer.
    """
    hashes = words[0] * np.uint64(_GOLDEN_RATIO)
    for i, array in enumerate(words[1:], 1):
        mixed = array >> np.uint64(29)
        mixed ^= array
        mixed *= np.uint64(pow(_GOLDEN_RATIO, i + 1, 1 << WORD_BITS))
        hashes += mixed
    return hashes


def _first_slots(hashes: NDArray[np.uint64], slot_count: int) -> Positions:
    """Return a slot for each hash. `slot_count` must be a power of two."""
    return (hashes >> np.uint64(WORD_BITS + 1 - slot_count.bit_length())).view(np.intp)


def first_occurrences(words: Words) -> Positions:
    """Return the position at which each different code of a batch first occurs, in ascending order."""
    is_first: NDArray[np.bool_] = _earliest_equals(words) == np.arange(len(words[0]))
    return is_first.nonzero()[0]


def grouped(words: Words) -> tuple[Positions, Positions]:
    """Return the result of `first_occurrences`, and for each code of the batch the place of its first occurrence in that result."""
    earliest = _earliest_equals(words)
    is_first = earliest == np.arange(len(earliest))
    return is_first.nonzero()[0], (is_first.cumsum() - 1).take(earliest)


def _earliest_equals(words: Words) -> Positions:
    """Return for each code of a batch the first position that has the same code."""
    count = len(words[0])
    owners = np.empty(2 << count.bit_length(), np.int32)
    slots = _first_slots(hashes_of(words), len(owners))
    # In each round, every remaining code claims a slot. Equal codes claim the same slot, so they win or lose together.
    # A loser claims the same slot again in the next round, in which the winner no longer takes part.
    # If a slot repeats, numpy keeps the last value. So we write backwards, and the earliest position wins.
    owners[slots[::-1]] = np.arange(count - 1, -1, -1, dtype=np.int32)
    earliest = owners.take(slots).astype(np.intp)
    losers = differ(words, select(words, earliest)).nonzero()[0]
    while len(losers):
        claimed = slots.take(losers)
        owners[claimed[::-1]] = losers[::-1]
        earliest[losers] = winners = owners.take(claimed).astype(np.intp)
        losers = losers.compress(differ(select(words, losers), select(words, winners)))
    return earliest


class CodeTable:
    """A set of codes, numbered from 1 in the order in which they were added.

    The table uses open addressing with quadratic probing: a lookup moves on by 1, 2, 3, … slots. That reaches every slot, because their
    number is a power of two. Linear probing would make a few lookups very long, and each probe of the longest costs a round of numpy calls.

    A slot holds the number of its code in its low bits. The other bits are a *tag*: some more bits of the code's hash. A lookup passes the
    slots with other tags without reading their codes, which would be a cache miss for each word.

    Args:
        word_count: the number of words in a code.
        capacity: for how many codes the arrays have room at first.

    Attributes:
        words: the codes, by number. The arrays have an unused item at position 0, and spare room at their ends.
    """

    def __init__(self, word_count: int, capacity: int = 1024) -> None:
        self._count = 0
        self._slots = np.zeros(_FIRST_SLOTS, np.uint32)  # A free slot is 0.
        self.words: Words = [np.zeros(capacity, np.uint64) for _ in range(word_count)]

    def __len__(self) -> int:
        return self._count

    def widen(self, word_count: int) -> None:
        """Make room for longer codes. The new words are 0 in all codes so far."""
        self.words += [np.zeros(len(self.words[0]), np.uint64) for _ in range(word_count - len(self.words))]

    def find(self, words: Words) -> Positions:
        """Return the number of each code of a batch, or `MISSING`."""
        if len(self._slots) < _SPARSE_SLOTS_PER_CODE * self._count:
            return self.find_places(words)[0]
        # Nearly all lookups in a sparse table end at their first slots, so the tags would save nothing.
        slots = _first_slots(hashes_of(words), len(self._slots))
        numbers = self._numbers_in(slots)
        positions = differ(select(self.words, numbers), words).nonzero()[0]
        distance = 0
        # A lookup ends at its code or at a free slot. All other lookups have met another code, and must move on.
        while len(positions) and len(positions := positions.compress(numbers.take(positions) != MISSING)):
            distance += 1
            slots[positions] = moved = (slots.take(positions) + distance) & (len(self._slots) - 1)
            numbers[positions] = probed = self._numbers_in(moved)
            positions = positions.compress(differ(select(self.words, probed), select(words, positions)))
        return numbers

    def find_places(self, words: Words) -> tuple[Positions, Positions]:
        """Return the result of `find`, and for each missing code a free slot for `add`. This is quicker if many codes are missing."""
        return self._look_up(words, hashes_of(words))

    def _numbers_in(self, slots: Positions) -> Positions:
        return (self._slots.take(slots) & np.uint32(len(self._slots) - 1)).astype(np.intp)

    def _tags(self, hashes: NDArray[np.uint64]) -> NDArray[np.uint32]:
        """Return the tag of each hash: the bits below those that choose its first slot. The bits for a number are 0."""
        return (hashes >> np.uint64(32)).astype(np.uint32) * np.uint32(len(self._slots))

    def _look_up(self, words: Words, hashes: NDArray[np.uint64]) -> tuple[Positions, Positions]:
        """Return the number of each code, and the slot at which its lookup has ended."""
        tags = self._tags(hashes)
        slots = self._probe(_first_slots(hashes, len(self._slots)), tags)
        numbers = self._numbers_in(slots)
        occupied = (numbers != MISSING).nonzero()[0]
        is_other = differ(select(self.words, numbers.take(occupied)), select(words, occupied))
        for position in occupied.compress(is_other).tolist():  # Another code has the same tag, which is rare.
            slots[position], numbers[position] = self._look_up_one([array[position] for array in words], int(hashes[position]))
        return numbers, slots

    def _probe(self, slots: Positions, tags: NDArray[np.uint32]) -> Positions:
        """Move each of some slots on, until it is free or has its tag. Change `slots` in place, and return it."""
        table = self._slots
        last_slot = len(table) - 1
        positions = _other_tags(table.take(slots), tags, last_slot)
        distance = 1
        while len(positions) > _FEW_CODES:
            slots[positions] = moved = (slots.take(positions) + distance) & last_slot
            positions = positions.take(_other_tags(table.take(moved), tags.take(positions), last_slot))
            distance += 1
        contents = table.data
        for position, slot, tag in zip(positions.tolist(), slots.take(positions).tolist(), tags.take(positions).tolist(), strict=True):
            step = distance
            while contents[slot] and contents[slot] ^ tag > last_slot:
                slot = (slot + step) & last_slot
                step += 1
            slots[position] = slot
        return slots

    def _look_up_one(self, code: list[np.uint64], code_hash: int) -> tuple[int, int]:
        """Return the slot at which the lookup of one code ends, and the number in that slot. This ignores the tags."""
        last_slot = len(self._slots) - 1
        slot = code_hash >> (WORD_BITS - last_slot.bit_length())
        step = 1
        while (number := self._slots.item(slot) & last_slot) and [stored[number] for stored in self.words] != code:
            slot = (slot + step) & last_slot
            step += 1
        return slot, number

    def first_missing(self, words: Words, numbers: Positions) -> Positions:
        """Return the position at which each code that is not in the table first occurs in a batch. `numbers` is the result of `find`."""
        missing: Positions = (numbers == MISSING).nonzero()[0]
        return missing.take(first_occurrences(select(words, missing))) if len(missing) else missing

    def add(self, words: Words, places: Positions | None = None) -> None:
        """Add a batch of codes. They must all be different, and none may be in the table.

        `places` are their slots from `find_places`, if nothing was added since.
        """
        begin = self._count + 1
        end = begin + len(words[0])
        append_words(self.words, begin, words)
        self._count = end - 1
        slot_count = len(self._slots)
        while slot_count < _SPARSE_TABLE_SLOTS and end * _SPARSE_SLOTS_PER_CODE > slot_count:
            slot_count *= 4
        while end > slot_count * _MAX_LOAD:
            slot_count *= 2
        if slot_count > len(self._slots):
            del self._slots  # Free the old array before we allocate the new one.
            self._slots = np.zeros(slot_count, np.uint32)
            begin = 1
        elif places is not None:
            self._insert(begin, end, places)
            return
        for batch_begin in range(begin, end, _REHASH_BATCH):
            self._insert(batch_begin, min(batch_begin + _REHASH_BATCH, end))

    def _insert(self, begin: int, end: int, places: Positions | None = None) -> None:
        """Find a free slot for each of the stored codes with the numbers from `begin` to `end - 1`."""
        table = self._slots
        last_slot = len(table) - 1
        hashes = hashes_of([stored[begin:end] for stored in self.words])
        slots = _first_slots(hashes, len(table))
        contents = self._tags(hashes) | np.arange(begin, end, dtype=np.uint32)
        if places is not None:
            # If several codes want the same free slot, only one of them gets it. The others begin again at their first slots.
            table[places] = contents
            losers = (table.take(places) != contents).nonzero()[0]
            slots = slots.take(losers)
            contents = contents.take(losers)
        distance = 1
        while len(slots) > _FEW_CODES:
            occupants = table.take(slots)
            # An occupied slot keeps its content. A free one is 0, so this sum chooses as `np.where` would, but without branches.
            table[slots] = occupants + contents * (occupants == 0)
            losers = (table.take(slots) != contents).nonzero()[0]
            contents = contents.take(losers)
            slots = (slots.take(losers) + distance) & last_slot
            distance += 1
        writable = table.data
        for slot, content in zip(slots.tolist(), contents.tolist(), strict=True):
            step = distance
            while writable[slot]:
                slot = (slot + step) & last_slot
                step += 1
            writable[slot] = content


def _other_tags(contents: NDArray[np.uint32], tags: NDArray[np.uint32], last_slot: int) -> Positions:
    """Return the positions of those contents of slots that are occupied, and do not have the wanted tags."""
    is_other: NDArray[np.bool_] = ((contents ^ tags) > np.uint32(last_slot)) & (contents != 0)
    return is_other.nonzero()[0]


def append_words(stored: Words, begin: int, words: Words) -> None:
    """Write a batch into longer arrays, from the position `begin` on. Enlarge these arrays if necessary."""
    end = begin + len(words[0])
    for target, array in zip(stored, words, strict=True):
        if end > len(target):
            # Resizing in place avoids a second copy of a large array. Nobody keeps a view of these arrays across such a call.
            target.resize(end + end // 64, refcheck=False)
        target[begin:end] = array

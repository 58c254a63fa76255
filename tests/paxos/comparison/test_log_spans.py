"""Histories of one log never conflict, however they were merged. Those of a split log do, however far apart their ends are."""

from random import Random

import pytest

from bloompy_paxos.common.batches import NO_OP
from bloompy_paxos.common.log_spans import first_conflict, history_in, spans_of, with_entries, with_inherited


def history_of(random: Random, times: list[float], elected: int = 0, gaps: float = 0.0) -> bytes:
    """Delete a log in random steps. A new leader has begun at the slot `elected`, and snapshots skip a share `gaps` of the steps."""
    entries = [(slot, (time, b"put", 1, ()) if time else NO_OP) for slot, time in enumerate(times, 1)]
    data = b""
    while entries:
        count = random.choice([1, 30, 250, 2_000])
        deleted, entries = entries[:count], entries[count:]
        if random.random() >= gaps:
            data = with_entries(data, deleted, [((2, "b"), slot) for slot, _ in deleted if slot == elected], [], [])
    return data


@pytest.mark.slow
@pytest.mark.campaign(size=20)
def test_wrong_clocks_no_ops_and_gaps_cause_no_conflict(seeds) -> None:
    for seed in seeds:
        random = Random(seed)
        times = [random.choice([0.0, slot, random.uniform(-1e4, 1e4)]) for slot in range(2_000)]
        own, donor, other = (history_of(random, times[: random.randrange(2_000)], random.randrange(2_000), gaps=0.3) for _ in range(3))
        merged = with_entries(with_inherited(own, donor), [], [], [], [])
        assert not first_conflict(history_in(merged).spans, history_in(other).spans)


@pytest.mark.slow
@pytest.mark.campaign(size=20)
def test_both_sides_of_a_split_see_it(seeds) -> None:
    for seed in seeds:
        random = Random(seed)
        shared = [1.0 + slot for slot in range(random.randrange(10, 1_000))]
        lost, later = ([start + slot for slot in range(random.choice([1, 50, 5_000]))] for start in (1e5, 1e6))
        first = history_in(history_of(random, shared + lost)).spans
        second = history_in(history_of(random, shared + later, elected=len(shared) + 1 - random.randrange(9))).spans
        assert first_conflict(first, second) == first_conflict(second, first) > len(shared)
        assert len(second) < 150


def test_a_move_of_the_group_changes_no_hash() -> None:
    assert spans_of([(1, (1.0, b"", 1, ("add", "old:1")))]) == spans_of([(1, (1.0, b"", 1, ("add", "new:1")))])

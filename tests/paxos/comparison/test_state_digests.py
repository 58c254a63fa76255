"""The digests follow the rows, cost only what has changed, and are the same in every process."""

from random import Random

import pytest

from bloompy_paxos import SimulatedGroup
from bloompy_paxos.comparison import state_digests
from bloompy_paxos.comparison.state_digests import StateDigests
from tests.hash_seeds import printed_with_hash_seed
from tests.paxos.comparison.programs import Spellings
from tests.paxos.pooled_groups import pooled_group

pytestmark = pytest.mark.slow


def digests_after(words: list[str]) -> tuple[dict[str, int], dict[str, int]]:
    """Return the digests of a replica twice: kept up to date through these commands, and computed from its disk after a restart."""
    group = SimulatedGroup(Spellings, members="a")
    (replica,) = group.replicas
    followed = []
    restored = []
    StateDigests(replica.program, followed.append)
    for word in words:
        group.ask("ann", "write", word)
    replica.word.delete(words[-1])
    replica.word.insert("by hand")
    group.sim.run(for_s=2)
    replica.crash()
    replica.restart()
    StateDigests(replica.program, restored.append)
    group.elect()
    return followed[-1].digests, restored[-1].digests


def test_digests_that_follow_the_changes_equal_those_of_the_stored_rows() -> None:
    random = Random(0)
    followed, restored = digests_after(["".join(random.choices("ab", k=random.randrange(4))) for _ in range(60)])
    assert followed == restored
    assert followed.keys() == {"word", "longest", "letters", "by_length", "late", "spelling", "answered", "session"}


def test_digests_are_the_same_under_another_hash_seed() -> None:
    words = ["quick", "brown", "foxes"]
    script = f"from tests.paxos.comparison.test_state_digests import *; print(sorted(digests_after({words})[0].items()))"
    printed = printed_with_hash_seed(4711, script)
    assert printed.strip() == str(sorted(digests_after(words)[0].items()))


def test_a_write_hashes_as_many_rows_in_a_large_state_as_in_a_small_one(monkeypatch: pytest.MonkeyPatch) -> None:
    hashed = []
    monkeypatch.setattr(state_digests, "row_bytes", lambda row: hashed.append(row) or repr(row).encode())
    group = pooled_group(members="a")
    counts = []
    for key in range(50):
        hashed.clear()
        group.put("ann", key, "value")
        counts.append(len(hashed))
    assert counts[1] == counts[-1] > 0

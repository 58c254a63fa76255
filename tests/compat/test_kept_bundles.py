"""Log entries with bundles of puts, as 0.9.0.dev5 has written them, still have the same effect.

To print a sample: `python -m tests.compat.test_kept_bundles`.
"""

import pytest

from bloompy import Bloom
from bloompy.runtime.transports.value_codec import encoded
from bloompy_paxos import ExtensibleStore, ReplicatedKeyValueStore
from bloompy_paxos.common.batches import value_of
from bloompy_paxos.common.bundles import BUNDLES, PUTS
from bloompy_paxos.rules.wings.adoption import ADOPTION

KEPT = [
    (1.5, bytes.fromhex(
        "9193ad61646f70743a62756e646c657300c0"
    ), 1, ()),
    (1.5, bytes.fromhex(
        "9393a3616e6e0194a6636c69656e7401a5777269746593a3707574a178a46c6f6e6593a3616e6e0294a6636c69656e7401a5777269746593a5007075"
        "747393a178a17992a17a01930102c093a3616e6e0394a6636c69656e7401a5777269746593a5007075747391a1799103"
    ), 3, ()),
    (1.5, bytes.fromhex(
        "9193a3616e6e0294a6636c69656e7401a5777269746593a5007075747393a178a17992a17a01930102c0"
    ), 1, ()),
]  # fmt: skip
"""The adoption, two bundles that share a slot with a lone put, and a second copy of the first bundle."""


@pytest.mark.slow
@pytest.mark.parametrize("program", [ReplicatedKeyValueStore, ExtensibleStore])
def test_a_replica_applies_kept_bundles(program: type[Bloom]) -> None:
    replica = program(me="a", members=("a", "b", "c"))
    replica.log.decided.insert(*enumerate(KEPT, 1))
    for _ in range(len(KEPT) + 3):
        replica.tick()
    assert set(map(tuple, replica.kvs.store)) == {("x", "lone"), ("y", 3), (("z", 1), None)}
    assert sorted((row.number, row.result) for row in replica.answered) == [(1, None), (2, None), (3, None)]


def sample():
    def write(number, *command):
        return "ann", number, encoded(("client", 1, "write", command))

    first = write(2, PUTS, ("x", "y", ("z", 1)), (1, 2, None))
    slots = [
        [(ADOPTION + BUNDLES, 0, encoded(None))],
        [write(1, "put", "x", "lone"), first, write(3, PUTS, ("y",), (3,))],
        [first],
    ]
    return [value_of(1.5, tuple(commands), ()) for commands in slots]


if __name__ == "__main__":
    print(sample())

"""Which programs of `bloompy.std` can be partitioned, and that each of them then does what it does on one node.

`pytest -s tests/groups/test_partitioning_std.py -k which` prints the figure.
"""

from __future__ import annotations

from random import Random

import pytest

from bloompy import Bloom, std
from bloompy.language.analysis.partitioning.choices import partition_choices
from tests.groups.test_partitions_agree import ME, difference, split_classes

pytestmark = pytest.mark.slow

CLASSES = [getattr(std, name) for name in std.__all__]
STD = [program for program in CLASSES if isinstance(program, type) and issubclass(program, Bloom) and program.program_ir.rules]

WITHOUT_SETTINGS = ["AccrualFailureDetector", "BestEffortDelivery", "Coordinator", "FailureDetector", "Fence", "FifoDelivery", "KeyValueClient", "KeyValueStore", "LeaseHolder", "LeaseServer", "Links", "MajorityTally", "Mirror", "Multicast", "Participant", "RatioTally", "ReliableDelivery", "Retry", "Served", "Tally", "Timers", "TwoPhaseCommit", "UnanimousTally", "Voting"]
WITH_SETTINGS = ["BestEffortMulticast", "Cart", "DestructiveCart", "DisorderlyCart", "HashRing", "ReliableMulticast", "ReplicatedStore"]
"""These join each key with all rows of a list of peers. So every partition needs that list, by `everywhere=`."""


def test_which_programs_can_be_partitioned():
    choices = {program.__name__: partition_choices(program.program_ir) for program in STD}
    accepted = sorted(name for name, choice in choices.items() if choice.refusal is None)
    assert [name for name in accepted if not choices[name].everywhere] == WITHOUT_SETTINGS
    assert [name for name in accepted if choices[name].everywhere] == WITH_SETTINGS
    print(f"\n{len(accepted)} of {len(STD)} programs can be partitioned")
    print(f"{len(WITHOUT_SETTINGS)} without everywhere=:", *WITHOUT_SETTINGS)
    print(f"{len(WITH_SETTINGS)} with everywhere=:", *WITH_SETTINGS)


NODES = ["a", "b", "c", ME]


def cart_values(random):
    """Return the columns of a message between carts. Number 0 is a checkout."""
    number = random.randrange(3)
    return {"no": (random.choice(NODES), number), "payload": (random.choice(NODES), 1) if number else random.randrange(3)}


def numbered(make_payload):
    """Return what makes the columns of a message of `FifoDelivery`."""
    return lambda random: {"payload": (random.randrange(3), make_payload(random))}


# These programs take the untyped columns of their messages apart.
SPECIAL_VALUES = {
    "Cart": cart_values,
    "DestructiveCart": cart_values,
    "DisorderlyCart": cart_values,
    "FifoDelivery": numbered(lambda random: random.choice(NODES)),
    "KeyValueClient": numbered(lambda random: (random.choice(NODES), 1)),
    "Served": numbered(lambda random: (random.choice(["put", "get"]), random.choice(NODES), 1)),
}


def random_row(name, collection, random):
    special = SPECIAL_VALUES[name](random) if name in SPECIAL_VALUES and collection.kind == "channel" else {}

    def value(column):
        if column.address:
            return ME
        options = {"tuple": [("a", "b"), ("c", ME)], "float": [0.5, 1.5], "int": [1, 2, 3], "bool": [True, True, False]}
        options["frozendict"] = [{"a": 1, "b": 2}, {"c": 1}]
        if column.name in ("no", "below") and column.name not in special:
            return random.randint(1, 3)
        return special.get(column.name, random.choice(next((options[text] for text in options if text in column.text), NODES)))

    return tuple(map(value, collection.schema.columns))


def compare(name, seed):
    """Give the same random input to a program and to its partitions. Return how many ticks were compared, for each way to partition it."""
    program = getattr(std, name)
    random = Random(seed)
    collections = program.program_ir.collections
    inputs = [collection for collection in collections if collection.kind == "input" and "." not in collection.name]
    entrances = inputs + [collection for collection in collections if collection.kind == "channel"]
    counts = []
    for split in split_classes(program, random):
        inserted = [random.choice(entrances) for _ in range(25)]
        ticks = [(0.3 * step, [("insert", to.name, (random_row(name, to, random),))]) for step, to in enumerate(inserted)]
        problem, count = difference(program, split, ticks)
        assert not problem, f"{name} by {split.__group__.by}: {problem}"
        counts.append(count)
    return counts


PARTITIONABLE = WITHOUT_SETTINGS + WITH_SETTINGS


@pytest.mark.campaign(size=len(PARTITIONABLE))
def test_the_partitions_do_what_one_node_does(seeds):
    for seed in seeds:
        name = PARTITIONABLE[seed % len(PARTITIONABLE)]
        counts = compare(name, seed)
        if seeds.are_fixed:
            assert sum(counts) > 15 * len(counts), f"most ticks of {name} must succeed on one node, or we compare too little"

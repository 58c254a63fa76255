"""A new group gives each row each migration once, whichever partitions of the old group had run it, and whichever class the commands get."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import product
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest

from bloompy import Bloom, bootstrap, interface, migration, module, param, rule, table
from bloompy.stages import partitioned
from bloompy_paxos import replicated
from tests.campaigns.seeds import Seeds
from tests.groups import served_programs as programs
from tests.groups.served_groups import ITEMS, PROGRAMS, Group, refused
from tests.paxos.backups.disasters import done

pytestmark = pytest.mark.slow


class Cents(programs.Store):
    """Only the members get the right `factor`, so a command cannot run the migration in their place."""

    factor = param(1)

    @migration
    def in_cents(self):
        self.item <+- ((i.key, self.factor * i.value) for i in self.item)


class Seeded(programs.Store):
    factor = param(1)

    @bootstrap(once=True)
    def in_cents(self):
        self.item <+- ((i.key, self.factor * i.value) for i in self.item)


class Trigger(Bloom):
    due = interface.output("number")

    @migration
    def in_cents(self):
        self.due <= [(1,)]


class Modular(programs.Store):
    factor = param(1)
    trigger = module(Trigger)

    @rule
    def convert(self):
        self.item <+- ((i.key, self.factor * i.value) for d in self.trigger.due for i in self.item)


class Configured(programs.Store):
    setting = table("name", durable=True)


class Preset(Configured):
    @bootstrap
    def presetting(self):
        self.setting <= [("strict",)]


Split = programs.Split
Both = programs.Both
SplitCents = partitioned(Cents, by="put.key")
SplitSeeded = partitioned(Seeded, by="put.key")
SplitModular = partitioned(Modular, by="put.key")
SplitConfigured = partitioned(Configured, by="put.key", everywhere="setting")
BothCents = partitioned(replicated(Cents, **programs.LOG), by="put.key")
BothSeeded = partitioned(replicated(Seeded, **programs.LOG), by="put.key")
BothPreset = partitioned(replicated(Preset, **programs.LOG), by="put.key", everywhere="setting")
BothModular = partitioned(replicated(Modular, **programs.LOG), by="put.key")
IN_CENTS = {key: 100 * value for key, value in ITEMS.items()}


class Case(NamedTuple):
    """`deployed` has the indexes of the partitions that have run `version`. With `names_version`, the commands get that class."""

    source: str
    version: str
    deployed: tuple[int, ...]
    names_version: bool
    new_shape: str


FIRST_CASES = [
    Case("online backup", "Cents", (1,), True, "Both"),
    Case("plain stores", "Seeded", (0,), True, "Split"),
    Case("sealed stores", "Modular", (0,), False, "Split"),
    Case("unsealed stores", "Cents", (0, 1), False, "Both"),
    Case("plain stores", "Modular", (0, 1), False, "Split"),
]
SOURCES = ("online backup", "plain stores", "sealed stores", "unsealed stores")
ALL_CASES = [
    Case(*values) for values in product(SOURCES, ("Cents", "Seeded", "Modular"), ((0,), (1,), (0, 1)), (True, False), ("Split", "Both"))
]


def target(case: Case, shape: str) -> str:
    return f"{__name__}:{shape}{case.version if case.names_version else ''}"


def stores_of(case: Case, folder: Path) -> Path:
    """Fill two partitions, deploy to some of them, and return the directory with their stores or their backup."""
    shape = "Split" if case.source == "plain stores" else "Both"
    with Group.new(folder / "old", partitions=2) as group:
        group.start(globals()[shape])
        group.fill()
        members = [group.members[index] for index in case.deployed]
        group.stop(*members)
        group.start(globals()[shape + case.version], *members, params={"factor": 100})
        assert group.items() != ITEMS
        if case.source == "sealed stores":
            done("group", "seal", "--group", group.address)
        if case.source == "online backup":
            done("group", "backup", target(case, shape), folder / "backup", "--group", group.address)
            return folder / "backup"
    return folder / "old"


@pytest.mark.campaign(size=len(FIRST_CASES))
def test_each_row_gets_its_migration_once(seeds: Seeds, tmp_path_factory: pytest.TempPathFactory) -> None:
    for case in seeds.cases([*FIRST_CASES, *Random(0).sample(ALL_CASES, len(ALL_CASES))]):
        print(case)
        folder = tmp_path_factory.mktemp("deploy")
        options = ["--unsealed"] if case.source == "unsealed stores" else []
        command = ("group", "restore", target(case, case.new_shape), stores_of(case, folder), *options)
        is_finished = len(case.deployed) == 2
        for partitions in () if is_finished else (1, 3):
            assert "in_cents, so rows cannot move" in refused(*command, "--partitions", partitions, "--into", folder / "refused")
            assert not (folder / "refused").exists()
        with Group.new(folder / "new", partitions=3 if is_finished else 2) as group:
            done(*command, "--new-group", group.address, "--into", folder / "new")
            if not case.names_version:  # The earlier version must keep the records, too.
                group.start(globals()[case.new_shape])
                group.items()
                group.stop()
            group.start(globals()[case.new_shape + case.version], params={"factor": 100})
            assert group.items() == IN_CENTS


def half_deployed(folder: Path, earlier: type[Bloom], later: type[Bloom]) -> Group:
    """Return a running group with `ITEMS`, of which only the second partition has the later version."""
    group = Group.new(folder, partitions=2)
    group.start(earlier)
    group.fill()
    group.stop(group.members[1])
    group.start(later, group.members[1])
    return group


def test_a_migration_between_tables_is_finished_and_then_partitions_can_change(tmp_path: Path) -> None:
    with half_deployed(tmp_path / "old", Split, programs.SplitMigrating) as group:
        group.items()
    for source, partitions in (("old", 2), ("2", 3)):
        into = tmp_path / str(partitions)
        done("group", "repartition", f"{PROGRAMS}:SplitMigrating", tmp_path / source, "--partitions", partitions, "--into", into)
        with Group(into) as group:
            group.start(programs.SplitMigrating)
            assert group.items() == IN_CENTS


def test_a_copied_table_that_the_first_partition_still_lacks_keeps_its_rows(tmp_path: Path) -> None:
    with half_deployed(tmp_path / "old", Split, SplitConfigured) as group:
        group.nodes[group.members[1]].program.setting.insert(("strict",))
    done("group", "repartition", f"{__name__}:SplitConfigured", tmp_path / "old", "--partitions", 3, "--into", tmp_path / "new")
    with Group(tmp_path / "new") as group:
        group.start(SplitConfigured)
        assert [len(node.program.setting) for node in group.nodes.values()] == [1, 1, 1]


def test_rows_cannot_move_while_only_some_partitions_have_run_their_bootstrap_rules(tmp_path: Path) -> None:
    with Group.new(tmp_path / "old", partitions=2) as group:
        group.start(Both, group.members[0])
        group.start(BothPreset, group.members[1])
        group.fill()
        done("group", "backup", f"{__name__}:BothPreset", tmp_path / "backup", "--group", group.address)
    output = refused("group", "restore", f"{__name__}:BothPreset", tmp_path / "backup", "--partitions", 3, "--into", tmp_path / "new")
    assert "partition 1 of 2 has not run @bootstrap" in output


def old_group(folder: Path, source: str, later: type[Bloom]) -> tuple[str, Path]:
    """Leave the stores or the backup of a group whose partitions all run a later version. Return the command that reads them, and its source."""
    with Group.new(folder / "old", partitions=2, replicas=1) as group:
        group.start(later)
        group.fill()
        if source == "online backup":
            done("group", "backup", f"{PROGRAMS}:Both", folder / "backup", "--group", group.address)
            return "restore", folder / "backup"
        if source == "sealed stores":
            done("group", "seal", "--group", group.address)
    return "repartition", folder / "old"


@dataclass(frozen=True)
class Mark:
    key: str


class Logging(programs.Store):
    logged = table("value: int, key: str -> twice: int", durable=True)

    @rule
    def log(self):
        self.logged <= ((p.value, p.key, 2 * p.value) for p in self.put)


class Marking(programs.Store):
    marked = table("key -> mark: Mark", durable=True)

    @rule
    def mark(self):
        self.marked <= ((p.key, Mark(p.key)) for p in self.put)


def shaped(program: type[Bloom], is_replicated: bool) -> type[Bloom]:
    return partitioned(replicated(program, **programs.LOG) if is_replicated else program, by="put.key")


@pytest.mark.parametrize("new_shape", ["Split", "Both"])
@pytest.mark.parametrize("source", ["online backup", "plain stores", "sealed stores"])
def test_a_table_that_the_class_lacks_keeps_its_rows(source: str, new_shape: str, tmp_path: Path) -> None:
    command, stores = old_group(tmp_path, source, shaped(Logging, source != "plain stores"))
    done("group", command, f"{PROGRAMS}:{new_shape}", stores, "--into", tmp_path / "new")
    with Group(tmp_path / "new") as group:
        group.start(getattr(programs, new_shape))
        assert group.items() == ITEMS
    with Group(tmp_path / "new") as group:
        group.start(shaped(Logging, new_shape == "Both"))
        assert group.items() == ITEMS
        for node in group.nodes.values():
            assert node.program.logged.rows() == {(item.value, item.key, 2 * item.value) for item in node.program.item}


@pytest.mark.parametrize("source", ["online backup", "plain stores"])
@pytest.mark.parametrize(("later", "partitions", "obstacle"), [(Logging, 3, "number of partitions"), (Marking, 2, "your classes")])
def test_such_a_table_is_never_left_out(source: str, later: type[Bloom], partitions: int, obstacle: str, tmp_path: Path) -> None:
    command, stores = old_group(tmp_path, source, shaped(later, source != "plain stores"))
    assert obstacle in refused("group", command, f"{PROGRAMS}:Both", stores, "--partitions", partitions, "--into", tmp_path / "new")

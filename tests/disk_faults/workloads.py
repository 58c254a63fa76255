"""The servers and commands that the sweep runs. Only their files below `disk` meet faults."""

from __future__ import annotations

import os
import re
import sqlite3
from collections.abc import Callable, Sequence
from contextlib import closing
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path

from attrs import evolve

import bloompy_fs
from tests.disk_faults import clients
from tests.disk_faults.contract import Command, Servers, Workload
from tests.disk_faults.power_cut import Tree
from tests.disk_faults.processes import Work, must_run, run_command

# Each sweep has a loopback address of its own, so several can run at once.
_HOST = IPv4Address("127.128.0.0") + os.getpid()
FIRST, SECOND, THIRD, WEB = (f"{_HOST}:{port}" for port in range(1901, 1905))
THREE = f"{FIRST},{SECOND},{THIRD}"
PROGRAMS = "tests.disk_faults.programs"


def steps(*works: Work) -> Callable[[], object]:
    return lambda: must_run(*works)


# -- servers


def node(store: str) -> str:
    return f"run {PROGRAMS}:Notes --listen {FIRST} --store {store}"


def member(store: str) -> str:
    return f"run {PROGRAMS}:OneReplica --group {FIRST} --listen {FIRST} --store {store}"


def replica(directory: str, address: str = FIRST, members: str = FIRST) -> str:
    return f"paxos serve {directory} --listen {address} --members {members}"


def namenode(store: str) -> str:
    return f"fs namenode --listen {FIRST} --store {store}"


def datanode(directory: str) -> str:
    return f"fs datanode --namenode {FIRST} --heartbeat-s 0.2 --data-dir {directory}"


def servers(commands: Sequence[str], client: Callable, address: str = FIRST, writes: int = 3) -> Servers:
    return Servers([f"{commands[0]} --web {WEB}", *commands[1:]], WEB, partial(client, address), writes)


def three(command: Callable[[str, str], str], failing: int) -> list[str]:
    """Return the commands of a group of three, beginning with the member whose disk fails. The first address usually leads."""
    commands = [command(f"disk/member{number}", address) for number, address in enumerate(THREE.split(","))]
    return [commands.pop(failing), *commands]


def one_of_three_replicas(store: str, address: str) -> str:
    return replica(store, address, THREE)


def one_of_three_members(store: str, address: str) -> str:
    return f"run {PROGRAMS}:ThreeReplicas --group {THREE} --listen {address} --store {store}.db"


def convert_to_format_3() -> None:
    with closing(sqlite3.connect("old.db")) as file:
        file.executescript("DROP TABLE seal; CREATE TABLE changes (no INTEGER PRIMARY KEY, data, checksum); PRAGMA user_version = 3")
    for path in Path("disk").glob("notes.db-[lw]*"):
        path.unlink()
    os.replace("old.db", "disk/notes.db")


NEW_SERVERS = {
    "node": servers([node("disk/notes.db")], clients.of_notes, writes=12),
    "group": servers([member("disk/member.db")], clients.of_notes),
    "replica": servers([replica("disk/new/replica")], clients.of_keys),
    "namenode": servers([namenode("disk/names.db")], clients.of_directories),
    "datanode": servers([datanode("disk/new/chunks"), namenode("disk/names.db")], clients.of_files, writes=2),
    "jobtracker": servers([f"mr jobtracker --listen {FIRST} --store disk/jobs.db"], clients.of_waiting_jobs, writes=2),
    "three-replicas": servers(three(one_of_three_replicas, failing=0), clients.of_keys, THREE),
    "three-members": servers(three(one_of_three_members, failing=2), clients.of_notes, THREE),
}
KILLED = {name: evolve(workload, earlier_writes=3, writes=1) for name, workload in NEW_SERVERS.items()}
"""The same servers, starting from the files that a `kill -9` has left."""
TASKTRACKER = f"mr tasktracker --jobtracker {FIRST} --heartbeat-s 0.2 --map-slots 1 --reduce-slots 1 --data-dir disk/tasks"
SERVERS = {
    **NEW_SERVERS,
    **{f"{name}-again": workload for name, workload in KILLED.items()},
    "upgrade": evolve(KILLED["node"], then=["store backup disk/notes.db old.db", convert_to_format_3]),
    "tasktracker": servers([TASKTRACKER, f"mr jobtracker --listen {FIRST}"], clients.of_finished_jobs, writes=1),
}


# -- backups, restores and moves


def serves(kind: str, *commands: str) -> Callable[[], None]:
    """A check: these servers have the values that the servers of a kind had before they were killed."""
    return partial(KILLED[kind].check_values, *commands)


def serves_new_group() -> None:
    [store] = Path("disk/new").glob("*.db")
    KILLED["group"].check_values(member(str(store)))


def has_lines(pattern: str, expected: Sequence[str], marker: str = ".") -> Callable[[], None]:
    """A check: the files that match a pattern together have the expected lines, and the file `marker` exists."""

    def check() -> None:
        lines = [line for path in Path("disk").glob(pattern) for line in path.read_text().splitlines()]
        assert sorted(lines) == sorted(expected), lines
        assert Path("disk", marker).exists(), f"{marker} is gone"

    return check


def write_file(path: str, text: str) -> Callable[[], object]:
    return lambda: Path(path).write_text(text)


def attach_restored() -> None:
    [cluster_id] = set(re.findall(r"--cluster-id (\S+)", must_run("fs restore disk/names.db restored.db")))
    Path("cluster-id").write_text(cluster_id)


PAXOS = f"paxos --replicas {FIRST}"
BACK_UP_REPLICA = "paxos backup disk/backup --from disk/new/replica"
BACK_UP_NAMENODE = "fs backup disk/backup --from disk/names.db"
EXPORTED = '{"key": "k", "value": "v"}'
MAINTENANCE = {
    "store-check": Command("store check disk/notes.db", serves("node", node("disk/notes.db")), KILLED["node"]),
    "store-backup": Command("store backup disk/notes.db disk/backup", serves("node", node("disk/backup")), KILLED["node"]),
    "paxos-backup": Command(
        BACK_UP_REPLICA, steps(f"paxos restore disk/backup new --listen {FIRST}", serves("replica", replica("new"))), KILLED["replica"]
    ),
    "paxos-restore": Command(
        f"paxos restore disk/backup disk/a/b --listen {FIRST}",
        serves("replica", replica("disk/a/b")),
        KILLED["replica"],
        before=[BACK_UP_REPLICA],
        can_be_killed=True,
    ),
    "paxos-move": Command(
        f"paxos move disk/new/replica --to {FIRST}={SECOND}",
        steps(f"paxos move disk/new/replica --to {SECOND}={FIRST}", serves("replica", "paxos serve disk/new/replica")),
        KILLED["replica"],
        can_be_killed=True,
    ),
    "paxos-export": Command(
        f"{PAXOS} export disk/keys.jsonl", has_lines("keys.jsonl", [EXPORTED]), servers=[replica("replica")], before=[f"{PAXOS} put k v"]
    ),
    "paxos-import": Command(
        f"{PAXOS} import disk/keys.jsonl",
        f"{PAXOS} get k",
        servers=[replica("replica")],
        before=[write_file("disk/keys.jsonl", EXPORTED + "\n")],
        before_each=[f"{PAXOS} put k old", f"{PAXOS} delete k"],
    ),
    "fs-backup": Command(BACK_UP_NAMENODE, steps("fs restore disk/backup new.db", serves("namenode", namenode("new.db"))), KILLED["namenode"]),
    "fs-restore": Command(
        "fs restore disk/backup disk/new.db",
        serves("namenode", namenode("disk/new.db")),
        KILLED["namenode"],
        before=[BACK_UP_NAMENODE],
        can_be_killed=True,
    ),
    "fs-attach": Command(
        lambda: run_command(f"fs attach disk/new/chunks --cluster-id {Path('cluster-id').read_text()}"),
        serves("datanode", namenode("restored.db"), datanode("disk/new/chunks")),
        KILLED["datanode"],
        before=[attach_restored],
    ),
    "group-backup": Command(
        f"group backup disk/backup --group {FIRST} --program {PROGRAMS}:OneReplica",
        f"group restore {PROGRAMS}:OneReplica disk/backup --new-group {FIRST} --into new",
        servers=[member("member.db")],
    ),
    "group-restore": Command(
        f"group restore {PROGRAMS}:OneReplica disk/member.db --unsealed --new-group {FIRST} --into disk/new",
        serves_new_group,
        KILLED["group"],
        can_be_killed=True,
    ),
    "group-repartition": Command(
        f"group repartition {PROGRAMS}:OneReplica disk/notes.db --new-group {FIRST} --into disk/new",
        serves_new_group,
        KILLED["node"],
        can_be_killed=True,
    ),
}


# -- files, jobs and flows

INPUT = {"a.csv": "word\nx\ny\n", "b.csv": "word\nz\n", "more/c.csv": "word\nc\n"}
LINES = "".join(INPUT.values()).split()
COUNTS = ["word\t3", "c\t1", "x\t1", "y\t1", "z\t1"]
FS = f"fs --namenode {FIRST} --timeout-s 60"
FILE_SYSTEM = [namenode("names.db"), datanode("chunks")]


def make_input(directory: str = "disk/in") -> None:
    Path(directory, "more").mkdir(parents=True)
    for name, text in INPUT.items():
        Path(directory, name).write_text(text)


def upload_input() -> None:
    """Make the input the only content of the file system."""
    with bloompy_fs.Client(FIRST, secret=clients.SECRET, timeout_s=60) as fs:
        for status in fs.ls("/"):
            fs.rm(status.path, recursive=True)
        fs.mkdir("/in/more", parents=True)
        for name, text in INPUT.items():
            fs.put(text.encode(), f"/in/{name}", replication=1)


def each_file_is_somewhere(disk: Tree) -> None:
    with bloompy_fs.Client(FIRST, secret=clients.SECRET, timeout_s=60) as fs:
        for name, text in INPUT.items():
            assert disk.get(name) == text.encode() or fs.exists(f"/in/{name}"), f"{name} is gone from both places"


def download(command: str, check: Work, **options: object) -> Command:
    return Command(f"{FS} {command}", check, servers=FILE_SYSTEM, before_each=[upload_input], **options)


def count_words(pattern: str, *before: Work) -> Command:
    command = f"mr run wordcount --reduces 2 --workers 1 --quiet --input {pattern} --output disk/out"
    return Command(command, has_lines("out/part-*", COUNTS, "out/_SUCCESS"), before=[make_input, *before])


DATA = {
    "fs-get": download("get --force /in disk", has_lines("in/**/*.csv", LINES)),
    "fs-get-and-remove": download(
        "get --force --remove-sources '/in/*.csv' disk", has_lines("*.csv", ["word", "x", "y", "word", "z"]), invariant=each_file_is_somewhere
    ),
    "fs-getmerge": download("getmerge /in/a.csv /in/b.csv /in/more disk/all.csv", has_lines("all.csv", LINES)),
    "fs-put": Command(
        f"{FS} put --force disk/in /up",
        steps(f"{FS} get /up/in disk/out", has_lines("out/**/*.csv", LINES)),
        servers=FILE_SYSTEM,
        before=[make_input],
        before_each=[upload_input, f"{FS} mkdir /up"],
    ),
    "job": count_words("disk/in"),
    "job-with-pattern": count_words("disk/in/**/*.csv", lambda: os.makedirs("disk/out/other")),
    "job-with-named-output": Command(
        f"mr run {PROGRAMS}:NamedOutput --workers 1 --quiet --input disk/in/b.csv --output disk/new/out",
        has_lines("new/out/named/part-*", ["word\t1", "z\t1"], "new/out/_SUCCESS"),
        before=[make_input],
    ),
    "flow": Command(
        f"mr flow {PROGRAMS}:TwoCopies first=disk/1.csv second=disk/2.csv --quiet",
        has_lines("[12].csv", ["word", "c", "x", "y", "z"] * 2),
        before=[make_input],
    ),
}


# -- certificates


def lists_both_as_revoked() -> None:
    assert {"ann", "bob"} <= set(re.findall(r"\w+", Path("disk/ca/revoked.txt").read_text()))


CERTIFICATES = {
    "cert-authority": Command("cert authority disk/new/ca", "cert user ann --authority disk/new/ca --out ann"),
    "cert-user": Command("cert user ann --authority disk/ca --out disk/ann", "cert show disk/ann", before=["cert authority disk/ca"]),
    "cert-revoke": Command(
        "cert revoke ann --authority disk/ca",
        lists_both_as_revoked,
        before=["cert authority disk/ca", "cert user ann --authority disk/ca --out ann", "cert revoke --by-name bob --authority disk/ca"],
    ),
}

WORKLOADS: dict[str, Workload] = SERVERS | MAINTENANCE | DATA | CERTIFICATES

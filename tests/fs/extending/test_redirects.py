"""A subclass redirects names to other paths: symbolic links, an alias for each user's home, and names that ignore case."""

from __future__ import annotations

import errno
import json
import sys
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from itertools import permutations
from pathlib import Path
from random import Random
from typing import Any

import click
import pytest

from bloompy import row, rule
from bloompy.errors import DeclarationError, MisleadingRule, ParameterError
from bloompy.sim import Simulation
from bloompy_fs import AsyncClient, Client, FsError, LocalCluster, namenode_class
from bloompy_fs.commands.permissions import _each_status
from bloompy_fs.extending import ANYONE, NEW_FILE, WRITE_PARENT, read, write
from bloompy_fs.rules import pieces
from docs.examples.links import Links
from tests.campaigns.seeds import Seeds
from tests.fs.extending.local_links import Operation, Tree, applied, failure, random_operation
from tests.fs.extending.test_shapes import FAULTS, PATIENCE_S, cluster_of, refused
from tests.fs.hdfs.rpc_client import ByHand
from tests.pooled_simulations import POOL

pytestmark = pytest.mark.slow


class Aliases(Links):
    ONE_WRITE_PER_TICK = False  # This must not let writes through different links share a tick.

    @rule
    def redirect_missing_names(self):
        for s in self.path_step(fid=-1):
            if s.path == "/~":
                self.redirect <= row(s, target=f"/home/{s.user}")
            if s.name != s.name.lower():
                self.redirect <= row(s, target=s.name.lower())

    @rule
    def make_mistakes(self):
        self.redirect <= (row(s, target=5) for s in self.path_step(name="number"))
        self.redirect <= (row(s, target=s.name[99]) for s in self.path_step(name="exception"))
        self.redirect <= (row(s, target=target) for s in self.path_step(name="conflict") for target in "ab")

    @rule
    def seal(self):
        self.refused_request <= (row(r, code="EPERM", words="sealed") for r in self.checked_request if r.target.startswith("/sealed/"))


@pytest.fixture
def sim() -> Iterator[Simulation]:
    with closing(Simulation(trace=False, pool=POOL, dead_letters="allow", allow="separate classes")) as simulation:
        yield simulation


@pytest.fixture(params=[1, 3])
def cluster(sim: Simulation, request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    with LocalCluster(1, namenodes=request.param, program=Aliases, sim=sim) as running:
        yield running


def link(fs: Client, path: str, target: str) -> None:
    """Make or change a link in one step."""
    fs.call(Links.to_symlink, f"{path}.new", target=target)
    fs.mv(f"{path}.new", path, into=False, replace=True)


def at_once(sim: Simulation, coroutines: Any) -> list[Any]:
    tasks = [sim.spawn(coroutine) for coroutine in coroutines]
    sim.run_until(lambda: all(task.done() for task in tasks), limit_s=PATIENCE_S)
    return [task.result() for task in tasks]


async def outcome_of(cluster: LocalCluster, operation: Operation) -> Any:
    op, path, argument = operation
    async with AsyncClient(cluster.namenode, cluster.secret, timeout_s=PATIENCE_S) as fs:
        try:
            match op:
                case "mkdir" | "create":
                    await getattr(fs, op)(path, permission=0o700)
                case "symlink":
                    await fs.call(Links.to_symlink, path, target=argument)
                case "rm":
                    await fs.rm(path, recursive=True)
                case "rename" | "move into":
                    await fs.mv(path, argument, into=op == "move into", replace=True)
                case "chmod":
                    await fs.chmod(path, argument)
                case "stat":
                    status = await fs.stat(path)
                    return status.is_dir, status.permission
                case "ls":
                    return [entry.name for entry in await fs.ls(path)]
                case "readlink":
                    return await fs.call(Links.to_readlink, path)
        except FsError as error:
            return failure(op, error)
    return None


def trees_after(tree: Tree, history: list[tuple[Operation, Any]]) -> Iterator[Tree]:
    """Yield the tree after each order of concurrent operations that explains their outcomes."""
    for order in permutations(history):
        changed = tree
        for operation, outcome in order:
            expected, changed = applied(changed, operation)
            if expected != outcome:
                break
        else:
            yield changed


def tree_in(fs: Client) -> Tree:
    """Return the tree of a campaign, in which only links have the default permission."""
    _, *entries = fs.walk()
    return {e.path: fs.call(Links.to_readlink, e.path) if e.permission == 0o644 else (e.is_dir, e.permission) for e in entries}


@pytest.mark.skipif(sys.platform != "linux", reason="Linux is the judge")
@pytest.mark.campaign(size=1)
@pytest.mark.parametrize("members", [1, 3])
def test_concurrent_clients_under_faults_see_what_linux_does(members: int, seeds: Seeds) -> None:
    for seed in seeds:
        random = Random(seed * 4 + members)
        with closing(Simulation(seed=seed, faults=FAULTS, trace=False, pool=POOL)) as sim:
            cluster = cluster_of(sim, Aliases, 1, members).start()
            fs = cluster.client(timeout_s=PATIENCE_S)
            fs.mkdir("/a/b", parents=True)
            link(fs, "/b", "a")
            link(fs, "/a/c", "../b/b")
            trees = [tree_in(fs)]
            for _ in range(20):
                operations = [random_operation(random, trees[0]) for _ in range(3)]
                history = list(zip(operations, at_once(sim, (outcome_of(cluster, operation) for operation in operations)), strict=True))
                distinct = {frozenset(after.items()): after for tree in trees for after in trees_after(tree, history)}
                assert distinct, f"no order explains {history} in {trees}"
                trees = list(distinct.values())
            assert tree_in(fs) in trees


def test_data_goes_through_links_and_writers_keep_their_files(cluster: LocalCluster) -> None:
    fs = cluster.client(replication=1, chunk_size=1024)
    fs.mkdir("/d")
    link(fs, "/l", "d/f")
    with refused(errno.EEXIST, "/l"):
        fs.mv("/d", "/l")
    fs.put(b"a", "/l", replace=True)
    fs.append(b"b", "/l")
    assert (fs.read("/d/f"), len(fs.chunks("/l")), fs.call(Links.to_readlink, "/l")) == (b"ab", 1, "d/f")

    link(fs, "/current", "d")
    fs.mkdir("/e")
    with fs.open("/current/f", "ab") as appended, fs.open("/current/new", "wb") as uploaded:
        for target in ("missing", "current", "e"):
            for file in (appended, uploaded):
                file.write(bytes(700))
                file.flush()
            link(fs, "/current", target)
    assert [(s.path, s.size, s.is_open) for s in fs.ls("/d") + fs.ls("/e")] == [("/d/f", 2102, False), ("/e/new", 2100, False)]

    with refused(errno.EINVAL, "same file"):
        fs.concat("/l", ["/current/new", "/e/new"])
    with refused(errno.EINVAL, "/l"):
        fs.concat("/l", ["/d/f"])
    fs.concat("/l", ["/current/new"])
    assert fs.read("/l") == b"ab" + bytes(4200)


def test_a_link_bypasses_no_permission_refusal_or_quota(cluster: LocalCluster) -> None:
    root = cluster.client(replication=1)
    ann = cluster.client(replication=1, user="ann")
    for directory, permission in (("/open", 0o777), ("/shut", 0o700), ("/private", 0o700), ("/sealed", 0o777)):
        root.mkdir(directory, permission=permission)
    for target in ("/open", "/private/secret", "l"):
        link(root, "/shut/l", target)
        with refused(errno.EACCES, "at a directory on the way to this path: '/shut/l'"):
            ann.stat("/shut/l")
    for target in ("/shut/missing", "/shut/../open"):
        link(ann, "/open/l", target)
        with refused(errno.EACCES, "Permission denied"):
            ann.exists("/open/l")
    with refused(errno.EACCES, "WRITE"):
        link(ann, "/l", "open")
    link(root, "/l", "open/f")
    ann.put(b"text", "/l", replace=True)

    link(ann, "/open/l", "/sealed")
    for attempt in (ann.mkdir, lambda path: ann.put(b"", path), lambda path: ann.mv("/open/f", path), lambda path: link(ann, path, "x")):
        with refused(errno.EPERM, "sealed"):
            attempt("/open/l/x")
    link(root, "/l", "open")
    root.set_quota("/open", names=3)
    with refused(errno.EDQUOT, "quota"):
        link(ann, "/l/more", "f")


def test_a_missing_name_is_redirected_for_every_operation(sim: Simulation, cluster: LocalCluster) -> None:
    async def write_at_home(user: str) -> None:
        async with AsyncClient(cluster.namenode, cluster.secret, user=user, replication=1) as fs:
            await fs.mkdir("/~")
            await fs.put(b"by ", "/~/Note")
            await fs.append(user.encode(), "/~/NOTE")

    root = cluster.client()
    with refused(errno.ENOENT, "/~"):
        root.mkdir("/~/d", parents=True)
    root.mkdir("/home", permission=0o777)
    at_once(sim, map(write_at_home, ("ann", "bob")))
    assert [root.read(f"/home/{user}/note") for user in ("ann", "bob")] == [b"by ann", b"by bob"]
    assert root.mv("/Home/Ann/Note", "/HOME") == "/home/note"
    root.rm("/home/BOB", recursive=True)
    assert [entry.name for entry in root.ls("/home")] == ["ann", "note"]


def test_loops_bad_targets_and_mistakes_fail_only_their_request(sim: Simulation, cluster: LocalCluster) -> None:
    async def append(path: str) -> None:
        async with AsyncClient(cluster.namenode, cluster.secret) as client:
            await client._metadata.ask("append", path, "", ())

    fs = cluster.client()
    link(fs, "/here", ".")
    link(fs, "/growing", "growing/" * 400)
    link(fs, "/long", "x" * 256)
    for path, code, words in (
        ("/here" * 41, errno.ELOOP, "40 links"),
        ("/growing", errno.ELOOP, "loop"),
        ("/long", errno.ENAMETOOLONG, "too long"),
        ("/number", errno.EBADMSG, "`redirect` has a target of type int for /number"),
        ("/exception", errno.EBADMSG, "IndexError"),
        ("/conflict", errno.EBADMSG, "KeyConflict"),
    ):
        for attempt in (fs.stat, fs.mkdir):
            with refused(code, words):
                attempt(f"{path}/x")
        # The leader resolves an `append` before the log, too. Our client would ask for the status first.
        with refused(code, words):
            at_once(sim, [append(path)])
    fs.mkdir("/here" * 40 + "/x")
    assert fs.exists("/x")


def test_the_permissions_of_a_large_tree_behind_a_link_are_checked(sim: Simulation, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pieces, "WALK_PIECE", 2)
    cluster = cluster_of(sim, Aliases, 1).start()
    cluster.client().chmod("/", 0o777)
    ann = cluster.client(user="ann")
    for name in "abcdef":
        ann.mkdir(f"/d/tree/{name}/inner", parents=True)
    link(ann, "/l", "d")
    assert ann.summary("/l").directories == 14
    ann.chmod("/l/tree/f", 0o500)
    with refused(errno.EACCES, "/d/tree/f"):
        ann.rm("/l/tree", recursive=True)
    ann.chmod("/l/tree/f", 0o700)
    ann.rm("/l/tree", recursive=True)
    assert ann.ls("/d") == []


def test_a_copy_preserves_the_attributes_of_a_name_that_ignores_case(sim: Simulation, tmp_path: Path) -> None:
    fs = cluster_of(sim, Aliases, 1).start().client()
    (tmp_path / "Upper").mkdir(0o700)
    fs.put_tree(tmp_path, "/d", preserve=True)
    assert fs.stat("/d/upper").permission == 0o700


def test_a_running_group_takes_links_in_a_rolling_restart(sim: Simulation) -> None:
    cluster = cluster_of(sim, None, 1, 3).start()
    fs = cluster.client(timeout_s=PATIENCE_S)
    for number, address in enumerate(list(cluster.namenodes)):
        fs.mkdir(f"/Before{number}")
        cluster.stop_namenode(address)
        cluster.start_namenode(address, program=Aliases)
        sim.run(for_s=3)
    link(fs, "/l", "Before2")
    fs.mkdir("/l/After")
    sim.run(for_s=1)
    for node in cluster.namenodes.values():
        assert sorted(inode.name for inode in node.inode) == ["Before0", "Before1", "Before2", "after", "l"]


def test_a_target_that_differs_between_replicas_is_refused() -> None:
    with pytest.raises(MisleadingRule, match="self.now"):

        class Today(Links):
            @rule
            def name_the_day(self):
                self.redirect <= (row(s, target=f"{self.now // 86400}") for s in self.path_step(name="today"))


def test_partitions_refuse_the_class() -> None:
    with pytest.raises(ParameterError, match="it fills redirect, but a path may"):
        namenode_class(Links, partitioned=True)


def test_only_a_write_with_the_right_to_add_a_name_creates_a_file() -> None:
    for declare, options in ((read, {}), (write, {"needs": ANYONE}), (write, {"replace": bool})):
        with pytest.raises(DeclarationError, match="NEW_FILE"):
            declare(NEW_FILE, **{"needs": WRITE_PARENT, **options})


def test_real_servers_follow_links_for_all_clients() -> None:
    with LocalCluster(1, program=Aliases, hdfs=True, web=True, secret="") as cluster, cluster.client(replication=1) as fs:
        fs.mkdir("/d", permission=0o777)
        fs.mkdir("/links", permission=0o777)
        link(fs, "/links/d", "../d")
        link(fs, "/links/dangling", "missing")
        fs.put(b"text", "/links/d/f")

        with closing(HTTPConnection(cluster.web[0])) as connection:
            connection.request("GET", "/webhdfs/v1/links/d/f?user.name=ann&op=GETFILESTATUS")
            assert json.load(connection.getresponse())["FileStatus"]["length"] == 4
        hdfs = ByHand(cluster.hdfs[0], "ann")
        with hdfs.socket:
            assert list(hdfs.call(1, "rename", src="/links/d/f", dst="/links/d/g").values()) == [True]
            error = hdfs.call(2, "mkdirs", src="/links/dangling", permission={"bits": 0o755}, parents=True)
        assert "org.apache.hadoop.fs.FileAlreadyExistsException" in error.values()

        # Neither `chmod -R` nor `rm -r` leaves its tree.
        with click.Context(click.Command("chmod")):
            _each_status(fs, ("/links",), True, lambda status: fs.chmod(status.path, 0o700))
        fs.rm("/links", recursive=True)
        assert (fs.stat("/d").permission, fs.read("/d/g")) == (0o777, b"text")


def test_creating_a_directory_at_a_dangling_link_fails_as_a_missing_path(sim: Simulation) -> None:
    """The client retries when a name exists but has no status, because a rival may have removed it. The last try must keep its error."""
    fs = cluster_of(sim, Aliases, 1).start().client()
    link(fs, "/dangling", "missing/inner")
    for path in ("/dangling", "/dangling/d", "/dangling/d/e"):
        with refused(errno.ENOENT, "/dangling"):
            fs.mkdir(path, parents=True)
    assert [entry.name for entry in fs.ls("/")] == ["dangling"]

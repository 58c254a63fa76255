"""No operation on a tree follows a link below its path, at the source or at the target."""

from __future__ import annotations

import errno
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy.commands.commands import main
from bloompy.sim import Simulation
from bloompy_fs import AsyncClient, Client, LocalCluster
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.common.paths import PinnedPath
from bloompy_fs.common.pinned_writes import split_pin
from bloompy_mr.errors import InputError
from bloompy_mr.io.dfs_files import FsFiles
from bloompy_mr.io.input_patterns import paths_matching
from docs.examples.links import Links

pytestmark = pytest.mark.slow
fsspec = pytest.importorskip("fsspec")
LINKS = {"file": "/private/f", "directory": "/private", "dangling": "/private/new", "loop": "loop"}


class Site:
    """A file system with the tree /t, whose links lead to /private, and the ways to reach it."""

    def __init__(self, fs: Client, address: str, local: Path) -> None:
        self.fs = fs
        self.address = address
        self.local = local
        self.spec = fsspec.filesystem("bloompy", namenode=address, replication=1)

    def run(self, command: str) -> None:
        CliRunner().invoke(main, ["fs", *command.split()], env={"BLOOMPY_NAMENODE": self.address}, catch_exceptions=False)

    def copied(self) -> list[bytes]:
        remote = [self.fs.read(status.path) for status in self.fs.walk("/out") if not status.is_dir]
        return remote + [path.read_bytes() for path in self.local.rglob("*") if path.is_file()]

    def private(self) -> list[Any]:
        return [(s.path, s.fid, s.size, s.owner, s.permission, s.replication, s.modified) for s in self.fs.walk("/private")]


@pytest.fixture(scope="module")
def cluster() -> Iterator[LocalCluster]:
    with LocalCluster(1, program=Links, secret="") as running:
        yield running


@pytest.fixture
def site(cluster: LocalCluster, tmp_path: Path) -> Iterator[Site]:
    with cluster.client(replication=1) as fs:
        for status in fs.ls("/"):
            fs.rm(status.path, recursive=True)
        for directory in "/private", "/t/d", "/out":
            fs.mkdir(directory, parents=True)
        fs.put(b"secret", "/private/f")
        fs.put(b"own", "/t/d/f")
        for name, target in LINKS.items():
            fs.call(Links.to_symlink, f"/t/d/{name}", target=target)
        site = Site(fs, next(iter(cluster.namenodes)), tmp_path)
        before = site.private()
        yield site
        assert site.private() == before


Operation = Callable[[Site], object]
COPIES: dict[str, Operation] = {
    "copy": lambda s: s.fs.copy("/t", "/out", preserve=True),
    "get_tree": lambda s: s.fs.get_tree("/t", s.local),
    "cp *": lambda s: s.run("cp /t/d/* /out"),
    "get **": lambda s: s.run(f"get /t/**/{{f,file}} {s.local}"),
    "getmerge": lambda s: s.run(f"getmerge /t/d {s.local}/all"),
    "distcp": lambda s: s.run("distcp --update /t /out"),
    "fsspec copy": lambda s: s.spec.copy("/t", "/out", recursive=True),
    "fsspec get": lambda s: s.spec.get("/t/d/*", str(s.local), recursive=True),
    "fsspec cat": lambda s: (s.local / "all").write_bytes(b"".join(s.spec.cat("/t", recursive=True).values())),
}
CHANGES: dict[str, Operation] = {
    "chmod": lambda s: s.run("chmod -R 777 /t"),
    "chown *": lambda s: s.run("chown -R sam /t/d/*"),
    "setrep": lambda s: s.run("setrep 2 /t"),
}


@pytest.mark.parametrize("name", COPIES)
def test_a_copy_leaves_out_links(site: Site, name: str) -> None:
    COPIES[name](site)
    assert site.copied() == [b"own"]


@pytest.mark.parametrize(("path", "expected"), [("/t", {"/t/d/f": b"own"}), ("/t/*", {"/t/d/f": b"own"}), ("/out", {})])
def test_fsspec_reads_the_files_of_a_tree(site: Site, path: str, expected: dict[str, bytes]) -> None:
    assert site.spec.cat(path, recursive=True) == expected


def test_a_move_by_a_pattern_loses_no_link(site: Site) -> None:
    before = site.fs.ls("/t/d")
    with pytest.raises(OSError, match="would lose this link"):
        site.spec.mv("/t/d/*", "/out", recursive=True)
    assert site.fs.ls("/t/d") == before


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_stays_in_its_tree(site: Site, name: str) -> None:
    before = site.fs.stat("/t/d/f")
    CHANGES[name](site)
    assert site.fs.stat("/t/d/f") != before


@pytest.mark.parametrize(("path", "target"), [("/t/d/f", "/private/f"), ("/t/d", "/private")])
@pytest.mark.parametrize("name", [*COPIES, *CHANGES])
def test_a_link_that_comes_after_the_listing_is_not_followed(site: Site, name: str, path: str, target: str, monkeypatch) -> None:
    ask = PartitionRouter.ask
    waiting = {("chunks" if name in COPIES else name.split()[0], "/t/d/f")}
    site.fs.call(Links.to_symlink, "/spare", target=target)

    async def swap_and_ask(router: PartitionRouter, *request: Any, **options: Any) -> Any:
        if (request[0], split_pin(*request[:2])[0]) in waiting:
            waiting.clear()
            await ask(router, "rename", path, "/old", False, False)
            await ask(router, "rename", "/spare", path, False, False)
        return await ask(router, *request, **options)

    monkeypatch.setattr(PartitionRouter, "ask", swap_and_ask)
    with suppress(FileNotFoundError):
        (COPIES | CHANGES)[name](site)
    assert not waiting
    assert b"secret" not in b"".join(site.copied())


@pytest.mark.parametrize("name", ["file", "dangling", "directory/f"])
def test_a_copy_does_not_write_through_a_link(site: Site, name: str) -> None:
    file = site.local / "d" / name
    file.parent.mkdir(parents=True)
    file.write_bytes(b"new")
    site.fs.put_tree(site.local / "d", "/out")
    for copy in (
        lambda: site.fs.copy("/out/d", "/t", replace=True, preserve=True),
        lambda: site.fs.put_tree(site.local / "d", "/t", replace=True, preserve=True),
        lambda: site.spec.copy("/out/d", "/t", recursive=True),
        lambda: site.spec.put(str(site.local / "d"), "/t", recursive=True),
    ):
        with pytest.raises(OSError, match="is a link") as raised:
            copy()
        assert raised.value.errno == errno.ELOOP


def test_listings_and_removals_see_only_the_links_themselves(site: Site) -> None:
    assert site.spec.du("/t") == site.fs.summary("/t").length == site.fs.usage("/t")["/t/d"].length == 3
    assert len(site.spec.find("/t")) == len(site.fs.glob("/t/d/**/*")) == 1 + len(LINKS)
    assert site.fs.glob("/t/**/directory/f") == []
    root = f"fs://{site.address}"
    for pattern in "/t", "/t/d/*", "/t/**/f*", "/t/d/*/f":
        with pytest.raises(InputError, match="is a link"):
            FsFiles(b"").expand(root + pattern)
    with pytest.raises(InputError, match="is a link"):
        paths_matching(f"{root}/t/d/*", b"")
    site.spec.rm("/t/d/*", recursive=True, maxdepth=5)
    assert site.fs.ls("/t/d") == []


def test_a_link_that_the_user_names_is_followed(site: Site) -> None:
    site.fs.call(Links.to_symlink, "/way", target="/out")
    site.fs.copy(["/t/d/directory", "/t/d/file"], "/way")
    site.spec.get("/t/d/directory", str(site.local), recursive=True)
    assert site.copied() == [b"secret"] * 3


def test_replicas_accept_pinned_writes_once_all_have_the_class() -> None:
    sim = Simulation(allow="separate classes")
    with LocalCluster(1, namenodes=3, sim=sim) as group, group.client() as fs:
        fs.mkdir("/d")
        stale = PinnedPath("/d", fs.stat("/d").fid + 1)
        for address in list(group.namenodes):
            fs.chmod(stale, 0o700)
            group.stop_namenode(address)
            group.start_namenode(address, program=Links)
            sim.run(for_s=5)
        with pytest.raises(OSError, match="was replaced.*'/d'"):
            fs.chmod(stale, 0o777)
        fs.chown(PinnedPath("/d", stale.fid - 1), "ann")
        assert (fs.stat("/d").owner, fs.stat("/d").permission) == ("ann", 0o700)


def test_without_links_a_copy_checks_no_file(monkeypatch: pytest.MonkeyPatch) -> None:
    for check in "_leads_elsewhere", "_entry":
        monkeypatch.setattr(AsyncClient, check, None)
    with LocalCluster(1, sim=Simulation()) as plain, plain.client(replication=1) as fs:
        fs.mkdir("/t")
        fs.create("/t/empty")
        assert fs.copy("/t", "/out", preserve=True) == 1

"""Operations that take several requests, while a rival client changes their paths.

Each test runs its operation once for every gap between two requests, and lets the rival act in that gap. An operation must not raise an
error after it has succeeded, and must not delete data that it has not copied.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from click.testing import CliRunner

from bloompy_fs import Client, FsError, LocalCluster
from bloompy_fs.boom import BoomNameNode
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.commands import fs as commands
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_mr.io.dfs_files import FsFiles
from tests.fs.patience import PATIENT

pytestmark = pytest.mark.slow

Request = tuple[Any, ...]
"""An operation of the NameNode, its path, and its arguments."""
TAKE = [("rename", "/d/f", "/taken/f", False, False)]
REPLACE = [("rename", "/spare", "/d/f", False, True)]
RIVALS: dict[str, list[Request]] = {
    "moves the file": TAKE,
    "rotates the file": TAKE + REPLACE,
    "puts a file in place of the directory": [("rename", "/d", "/taken/d", False, False), ("rename", "/spare", "/d", False, False)],
}
every_rival = pytest.mark.parametrize("rival", RIVALS)


class Outcome(NamedTuple):
    """One run of an operation.

    Attributes:
        result, error: what it has returned or raised.
        has_rival_acted: whether the first request of the rival has succeeded.
    """

    result: Any
    error: OSError | None
    has_rival_acted: bool


class Site:
    """A file system, and the ways to reach it."""

    def __init__(self, cluster: LocalCluster, fs: Client, local: Path) -> None:
        self.cluster = cluster
        self.fs = fs
        self.local = local
        self.spec = BloompyFileSystem(cluster.namenode, secret=cluster.secret, replication=1)

    def run(self, *arguments: str) -> None:
        """Run a command of `bloompy fs`, and raise OSError if it fails."""
        environment = {"BLOOMPY_NAMENODE": self.cluster.namenode, "BLOOMPY_SECRET": self.cluster.secret}
        result = CliRunner().invoke(commands, arguments, env=environment, catch_exceptions=False)
        if result.exit_code:
            raise OSError(result.stderr)

    def contents(self, path: str = "/") -> list[bytes]:
        return [self.fs.read(status.path) for status in self.fs.walk(path) if not status.is_dir]

    def reset(self, files: dict[str, bytes]) -> None:
        for status in self.fs.ls("/"):
            self.fs.rm(status.path, recursive=True)
        for directory in "/d", "/taken":
            self.fs.mkdir(directory)
        self.spec.pipe({"/spare": b"spare", **files})

    def races(self, operation: Callable[[Site], object], rival: list[Request], files: dict[str, bytes]) -> Iterator[Outcome]:
        """Run an operation on these files again and again, each time with the rival's requests before a later one of its own."""
        for gap in count():
            self.reset(files)
            if (outcome := self._race(operation, rival, gap)) is None:
                assert gap > 0
                return
            yield outcome

    def _race(self, operation: Callable[[Site], object], rival: list[Request], gap: int) -> Outcome | None:
        """Return None if the operation has ended before the gap."""
        ask = PartitionRouter.ask
        numbers = count()
        accepted: list[Request] = []

        async def ask_after_rival(router: PartitionRouter, *request: Any, **options: Any) -> Any:
            if next(numbers) == gap:
                with suppress(FsError):
                    for rival_request in rival:
                        await ask(router, *rival_request)
                        accepted.append(rival_request)
            return await ask(router, *request, **options)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(PartitionRouter, "ask", ask_after_rival)
            try:
                outcome = Outcome(operation(self), None, bool(accepted))
            except OSError as error:
                outcome = Outcome(None, error, bool(accepted))
        if next(numbers) > gap:
            return outcome
        assert outcome.error is None
        return None


@pytest.fixture(scope="module")
def full_cluster() -> Iterator[LocalCluster]:
    with LocalCluster(1, **PATIENT) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def small_cluster() -> Iterator[LocalCluster]:
    with LocalCluster(1, program=BoomNameNode, retention_s=600) as cluster:
        yield cluster


@pytest.fixture
def full_site(full_cluster: LocalCluster, tmp_path: Path) -> Iterator[Site]:
    with full_cluster.client(replication=1) as fs:
        yield Site(full_cluster, fs, tmp_path)


@pytest.fixture(params=["full_cluster", pytest.param("small_cluster", marks=pytest.mark.slow)])
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Site]:
    cluster = request.getfixturevalue(request.param)
    with cluster.client(replication=1) as fs:
        yield Site(cluster, fs, tmp_path)


def local_file(site: Site) -> str:
    (site.local / "f").write_bytes(b"new")
    return str(site.local / "f")


def write_file(site: Site, mode: Any) -> None:
    with site.fs.open("/d/f", mode) as file:
        file.write(b"new")


# -- no error after a success

WRITES: dict[str, Callable[[Site], object]] = {
    "put": lambda site: site.fs.put(b"new", "/d/f"),
    "open": lambda site: write_file(site, "xb"),
    "put_tree": lambda site: site.fs.put_tree(local_file(site), "/d"),
    "copy_from": lambda site: site.fs.copy_from(site.fs, "/source", "/d/f"),
    "fsspec put": lambda site: site.spec.put(local_file(site), "/d/f"),
}
WRITES_WITH_ATTRIBUTES: dict[str, Callable[[Site], object]] = {
    "put_tree": lambda site: site.fs.put_tree(local_file(site), "/d", preserve=True),
    "copy": lambda site: site.fs.copy("/source", "/d/f", preserve=True),
}


def check_raises_only_without_success(site: Site, write: Callable[[Site], object], rival: str) -> None:
    for outcome in site.races(write, RIVALS[rival], {"/source": b"new"}):
        assert site.contents().count(b"new") == (1 if outcome.error else 2), outcome


@every_rival
@pytest.mark.parametrize("how", WRITES)
def test_a_write_raises_only_if_its_file_has_not_appeared(site: Site, how: str, rival: str) -> None:
    check_raises_only_without_success(site, WRITES[how], rival)


@every_rival
@pytest.mark.parametrize("how", WRITES_WITH_ATTRIBUTES)
def test_a_copy_does_not_raise_for_the_attributes_of_a_file_that_has_left(full_site: Site, how: str, rival: str) -> None:
    check_raises_only_without_success(full_site, WRITES_WITH_ATTRIBUTES[how], rival)


@pytest.mark.parametrize("data", [b"", b"new"])
@pytest.mark.parametrize("rival", [TAKE, REPLACE, [("rm", "/d/f", False)]])
def test_put_returns_the_status_of_its_own_file(site: Site, data: bytes, rival: list[Request]) -> None:
    for outcome in site.races(lambda site: site.fs.put(data, "/d/f", replace=True), rival, {}):
        assert (outcome.result.path, outcome.result.size, outcome.result.is_open) == ("/d/f", len(data), False)


@every_rival
@pytest.mark.parametrize("append", [lambda site: site.fs.append(b"new", "/d/f"), lambda site: write_file(site, "ab")], ids=["append", "ab"])
def test_an_append_raises_only_if_its_bytes_are_missing(full_site: Site, append: Callable[[Site], object], rival: str) -> None:
    for outcome in full_site.races(append, RIVALS[rival], {"/d/f": b"old"}):
        assert any(data.endswith(b"new") for data in full_site.contents()) == (outcome.error is None), outcome


def test_an_append_survives_a_truncation_right_after_it(full_site: Site) -> None:
    outcomes = list(full_site.races(lambda site: site.fs.append(b"new", "/d/f"), [("truncate", "/d/f", 0)], {"/d/f": b"old"}))
    assert [outcome.error for outcome in outcomes if outcome.error] == []
    assert outcomes[-1].has_rival_acted


TOLERANT: dict[str, Callable[[Site], object]] = {
    "mkdir": lambda site: site.fs.mkdir("/d/sub", parents=True),
    "walk": lambda site: list(site.fs.walk("/d")),
    "glob": lambda site: site.fs.glob("/d/**/*"),
    "fsspec glob": lambda site: site.spec.glob("/d/sub/*"),
    "fsspec du": lambda site: site.spec.du("/d/sub/g", withdirs=True),
    "fsspec rm": lambda site: site.spec.rm("/d/*", recursive=True),
    "fsspec rm with a depth": lambda site: site.spec.rm("/d", recursive=True, maxdepth=5),
    "fsspec mv": lambda site: site.spec.mv("/d/*", "/out/", recursive=True),
    "job output": lambda site: FsFiles(site.cluster.secret).commit(*(f"fs://{site.cluster.namenode}/d/{name}" for name in ("sub/g", "f"))),
}
TREE = {"/d/f": b"f", "/d/sub/g": b"g"}
REMOVE_SUBDIRECTORY = [("rm", "/d/sub", True)]


@pytest.mark.parametrize("how", TOLERANT)
def test_a_directory_may_vanish_meanwhile(site: Site, how: str) -> None:
    outcomes = list(site.races(TOLERANT[how], REMOVE_SUBDIRECTORY, TREE))
    # The job's output cannot be committed if it is gone before the first request.
    assert [outcome.error for outcome in outcomes[how == "job output" :] if outcome.error] == []


@pytest.mark.parametrize(
    ("operation", "rival"),
    [
        pytest.param(lambda site: site.fs.usage("/d"), REMOVE_SUBDIRECTORY, id="usage"),
        pytest.param(lambda site: site.spec.touch("/d/f", truncate=False), TAKE, id="fsspec touch"),
        pytest.param(lambda site: site.run("touch", "/d/f"), TAKE, id="touch"),
    ],
)
def test_a_path_may_vanish_during_operations_of_the_full_namenode(full_site: Site, operation: Any, rival: list[Request]) -> None:
    assert [outcome.error for outcome in full_site.races(operation, rival, TREE) if outcome.error] == []


# -- no data is lost

MOVES: dict[str, Callable[[Site], object]] = {
    "pattern": lambda site: site.spec.mv("/d/*", "/out/"),
    "tree": lambda site: site.spec.mv("/d/*", "/out/", recursive=True),
    "list": lambda site: site.spec.mv(["/d/f", "/d/sub/g"], "/out"),
    "depth": lambda site: site.spec.mv("/d", "/out", recursive=True, maxdepth=5),
}


@pytest.mark.parametrize("path", ["/d/f", "/d/late"])
@pytest.mark.parametrize("how", MOVES)
def test_a_move_loses_no_file_that_arrives_meanwhile(site: Site, how: str, path: str) -> None:
    for outcome in site.races(MOVES[how], [("rename", "/spare", path, False, True)], TREE):
        assert outcome.error is None
        assert {b"spare", b"g"} <= set(site.contents())


def test_get_removes_only_what_it_has_copied(site: Site) -> None:
    def get(site: Site) -> None:
        site.run("get", "--force", "--remove-sources", "/d/f", str(site.local))

    for outcome in site.races(get, REPLACE, {"/d/f": b"old"}):
        assert b"spare" in [*site.contents(), (site.local / "f").read_bytes()], outcome
        assert [status.name for status in site.fs.ls("/d")] in ([], ["f"])


def test_put_removes_only_what_it_has_copied(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.reset({})
    source = Path(local_file(site))
    put_tree = Client.put_tree

    def put_and_change(*arguments: Any, **options: Any) -> int:
        copied = put_tree(*arguments, **options)
        source.write_bytes(b"newer")
        return copied

    monkeypatch.setattr(Client, "put_tree", put_and_change)
    with pytest.raises(OSError, match="it changed during the copy"):
        site.run("put", "--remove-sources", str(source), "/d")
    assert source.read_bytes() == b"newer"


@pytest.mark.parametrize(
    "create",
    [lambda site: site.spec.touch("/d/f", truncate=False), lambda site: site.spec.put_file(local_file(site), "/d/f", mode="create")],
    ids=["touch", "put_file"],
)
def test_a_creation_does_not_replace_the_file_of_a_rival(site: Site, create: Callable[[Site], object]) -> None:
    for outcome in site.races(create, REPLACE, {}):
        assert b"spare" in site.contents(), outcome

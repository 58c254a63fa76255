"""A small operation on a file costs the same however large the file is, and a glob costs about what a walk costs.

The servers are simulated, so that their timers add the same work in every run.
"""

import io
import random
from contextlib import closing
from itertools import islice

import pytest
from click.testing import CliRunner
from fsspec.spec import AbstractBufferedFile

from bloompy.sim import Simulation
from bloompy_fs.blocking.files import RawFileReader
from bloompy_fs.client.partition_router import PartitionRouter
from bloompy_fs.client.reads import ReadOperations
from bloompy_fs.cluster import LocalCluster
from bloompy_fs.commands import fs as commands
from bloompy_fs.files import Chunk, Layout
from bloompy_fs.filesystem import BloompyFileSystem
from bloompy_fs.fsspec_files import FsspecReadFile, FsspecWriteFile
from tests.fs.patience import PATIENT
from tests.growth.measuring import FACTOR, cost_of, excess, least

pytestmark = pytest.mark.slow

LINE = b"x" * 19 + b"\n"
LINES = 5_000


@pytest.fixture(scope="module")
def fs():
    """A file system in which the file `/N` has N lines."""
    with closing(Simulation(trace=False)) as sim, LocalCluster(1, sim=sim) as cluster:
        fs = BloompyFileSystem(cluster.namenode, secret=cluster.secret, replication=1, skip_instance_cache=True)
        for lines in (LINES, FACTOR * LINES):
            fs.pipe(f"/{lines}", LINE * lines)
        yield fs


def seek_and_read(file):
    file.seek(-1000, io.SEEK_END)
    file.read(10)
    file.seek(1000)
    return file.read(10), file.read(10)


READS = {
    "read": lambda file: file.read(100),
    "readinto": lambda file: file.readinto(bytearray(100)),
    "readinto1": lambda file: file.readinto1(bytearray(100)),
    "readline": lambda file: file.readline(),
    "readuntil": lambda file: file.readuntil(b"x\nx"),
    "__next__": next,
    "__iter__": lambda file: list(islice(file, 1000)),
    "seek": seek_and_read,
    "tell": lambda file: file.tell(),
    "close": lambda file: file.close(),
}
WHOLE_READS = {"read": lambda file: file.read(), "readlines": lambda file: file.readlines()}
WRITES = {"write": lambda file: file.write(LINE), "writelines": lambda file: file.writelines([LINE] * 10), "tell": lambda file: file.tell()}
WITHOUT_DATA = {"readable", "seekable", "writable", "closed", "len", "details", "full_name", "info", "DEFAULT_BLOCK_SIZE"}
ENDS_OF_WRITING = {"flush", "close", "commit", "discard"}


def test_every_method_of_the_fsspec_files_has_a_case():
    names = {name for cls in (AbstractBufferedFile, FsspecReadFile, FsspecWriteFile) for name in vars(cls) if not name.startswith("_")}
    assert names - {*READS, *WHOLE_READS, *WRITES, *ENDS_OF_WRITING} == WITHOUT_DATA


def cost_of_reading(open_file, read):
    def cost_at(lines):
        with open_file(f"/{lines}") as file:
            return cost_of(lambda: read(file))

    return lambda lines: least(cost_at(lines) for _ in range(2))


@pytest.mark.parametrize(("read", "degree"), [
    *(pytest.param(read, 0, id=name) for name, read in READS.items()),
    *(pytest.param(read, 1, id=f"{name} of everything") for name, read in WHOLE_READS.items()),
])  # fmt: skip
def test_a_read_through_fsspec_costs_what_it_returns(fs, read, degree):
    assert excess(cost_of_reading(fs.open, read), LINES, degree) == {}


def test_a_small_read_after_a_seek_costs_the_same_in_a_larger_file(fs):
    assert excess(cost_of_reading(fs.client.open, seek_and_read), LINES, 0) == {}


@pytest.mark.parametrize("name", [*WRITES, *sorted(ENDS_OF_WRITING)])
def test_writing_costs_the_same_at_the_end_of_a_longer_file(fs, name):
    def cost_at(lines):
        with fs.open("/written", "wb") as file:
            file.write(LINE * lines)
            file.flush()
            file.write(LINE)
            return cost_of(lambda: WRITES[name](file) if name in WRITES else getattr(file, name)())

    degree = int(name in ("close", "commit"))  # A file is finished only once, so that may cost as much as writing it.
    assert excess(lambda lines: least(cost_at(lines) for _ in range(2 - degree)), LINES, degree) == {}


def test_a_read_visits_only_its_own_chunks(fs, monkeypatch):
    async def chunk_blocks(client, layout, chunk, offset, length):
        yield bytes(length)

    def cost_at(chunks):
        layout = Layout("/f", (1, 0), tuple(Chunk(number, 10 * number, 10, ()) for number in range(chunks)))
        with RawFileReader(fs.client, layout) as file:
            return least(cost_of(lambda: (file.seek(5 * chunks), file.read(15))) for _ in range(2))

    monkeypatch.setattr(ReadOperations, "_chunk_blocks", chunk_blocks)
    assert excess(cost_at, 2000, 0) == {}


@pytest.mark.parametrize("kind", ["fsspec", "client"])
def test_any_mixture_of_lines_reads_and_seeks_returns_what_a_local_file_does(fs, kind):
    chance = random.Random(1)
    data = b"".join(chance.randbytes(chance.choice([0, 5, 50, 30_000])).replace(b"\n", b" ") + b"\n" for _ in range(200)) + b"end"
    fs.client.put(data, "/mixed", replace=True, chunk_size=512 * 1024)
    local = io.BytesIO(data)
    with (fs if kind == "fsspec" else fs.client).open("/mixed") as file:
        for _ in range(300):
            method, *arguments = chance.choice([
                *[("readline",)] * 5, ("read", chance.choice([1, 20_000, 150_000])), ("tell",), ("seek", chance.randrange(len(data) + 9)),
                ("seek", max(0, local.tell() - 7)),
            ])  # fmt: skip
            assert getattr(file, method)(*arguments) == getattr(local, method)(*arguments)
        file.seek(0)
        assert list(file) == io.BytesIO(data).readlines()
        file.seek(0)
        file.readline()
    for read in (file.readline, file.__next__):
        with pytest.raises(ValueError, match="closed file"):
            read()


@pytest.fixture
def requests(monkeypatch):
    """The operations that clients have sent to NameNodes."""
    sent = []
    ask = PartitionRouter.ask
    monkeypatch.setattr(PartitionRouter, "ask", lambda session, op, *rest, **options: sent.append(op) or ask(session, op, *rest, **options))
    return sent


def test_a_glob_lists_a_directory_once_for_each_wildcard(fs, requests):
    depth = 20
    fs.makedirs("/deep" + "/d" * depth)
    requests.clear()
    assert len(fs.client.glob("/deep/**/d/**/d")) == depth - 1
    assert depth <= requests.count("ls") <= 2 * (depth + 1)


def test_ls_sends_no_request_for_each_file_that_matches(requests):
    with LocalCluster(0, **PATIENT) as cluster, cluster.client() as client:
        for number in range(30):
            client.put(b"", f"/{number}.txt")
        requests.clear()
        said = CliRunner().invoke(commands, ["--namenode", cluster.namenode, "--secret", cluster.secret, "ls", "/**/*.txt"])
    assert said.output.count(".txt") == 30
    assert 0 < len(requests) < 10

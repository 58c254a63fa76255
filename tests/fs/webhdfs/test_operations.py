"""WebHDFS by hand: the answers of the real HDFS, and what clients may send beyond the ordinary; and clients that know only HDFS."""

from __future__ import annotations

import asyncio
import getpass
import http.client
import json
import shutil
import socket
import subprocess
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock, Mock

import fsspec
import hdfs
import pyhdfs
import pytest
from pywebhdfs.webhdfs import PyWebHdfsClient

from bloompy.commands.serving.launchers import wait_for
from bloompy.runtime.transports.addresses import split_address
from bloompy.runtime.web import server
from bloompy.runtime.web.messages import HttpRequest
from bloompy_fs.blocking import Client
from bloompy_fs.hdfs import leader_check, user_authentication
from bloompy_fs.hdfs.rpc_port_settings import HdfsSettings
from bloompy_fs.hdfs.user_authentication import User, WebHdfsTickets
from bloompy_fs.webhdfs import client_pool, http_server, namenode_operations
from bloompy_fs.webhdfs.http_server import HttpSettings
from bloompy_fs.webhdfs.namenode import NameNodeWebHandler
from bloompy_fs.webhdfs.operation_table import OPERATIONS
from tests.fs.hdfs.rpc_client import ByHand
from tests.fs.http import HERE, Served, Told, asked, followed, served

V1 = "/webhdfs/v1"
ANSWERS = Path(__file__).with_name("hdfs-2.7.3.txt")
SECRET = "a secret of the tests"
SUPERUSER = getpass.getuser()
"""The user who starts a file system may do everything in it."""
BIG = bytes(range(250)) * 12_500
"""More than buffers hold, and four times as much is more than sockets do."""


@pytest.fixture(scope="module")
def fs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    with served(tmp_path_factory.mktemp("fs")) as running:
        yield running


def said(told: Told) -> str:
    """An answer in the words of the file."""
    try:
        found = told.exception if told.status >= 400 else json.dumps(plain(told.json), ensure_ascii=False)
    except ValueError:
        found = told.body.decode()
    return f"{told.status} {found}".strip()


def plain(found: Any) -> Any:
    """Without what is another one each time."""
    if isinstance(found, dict):
        kept = {name: plain(value) for name, value in sorted(found.items()) if name not in ("fileId", "group", "storagePolicy")}
        return {name: 1 if name.endswith("Time") and value > 1e6 else value for name, value in kept.items()}
    return [*map(plain, found)] if isinstance(found, list) else found


def differing(fs: Served, lines: list[str]) -> list[str]:
    """The requests that are answered otherwise than they should be."""
    wrong, user = [], getpass.getuser()
    for line in lines:
        if line.startswith("#") or not line:
            continue
        request, theirs, *ours = line.split(" | ")
        what, has_data, data = request.partition(" <")
        verb, path, op, more = (*what.split(" "), "", "")[:4]
        query = "&".join(filter(None, (op and f"op={op}", more, "" if "user.name" in more else f"user.name={user}")))
        found = said(followed(fs.web, verb, f"{V1}{path}?{query}", data.encode() if has_data else None))
        if found != (ours or [theirs])[0].replace("root", user):
            wrong.append(f"{request} | {found}")
    return wrong


ASKED_DAILY = """
PUT /h MKDIRS | 200 {"boolean": true}
PUT /h/sub MKDIRS permission=750 | 200 {"boolean": true}
GET / CHECKACCESS fsaction=r-x&user.name=ann | 200
GET / CHECKACCESS fsaction=-w-&user.name=ann | 403 AccessControlException
GET /h/sub CHECKACCESS fsaction=---&user.name=ann | 200
GET /h/sub/x CHECKACCESS fsaction=r--&user.name=ann | 403 AccessControlException
GET /h/sub CHECKACCESS fsaction=rwx | 200
GET /h/none CHECKACCESS fsaction=r-- | 404 FileNotFoundException
GET /h CHECKACCESS fsaction=wr- | 400 IllegalArgumentException
GET /h CHECKACCESS | 400 IllegalArgumentException
PUT /h/no/f CREATE createparent=false <x | 404 FileNotFoundException
PUT /h/no/f CREATE createparent=false&blocksize=9 < | 404 FileNotFoundException
GET /h/no GETFILESTATUS | 404 FileNotFoundException
PUT /h/f CREATE createparent=false&replication=1 <one | 201
PUT /h/f CREATE createflag=CREATE <two | 403 FileAlreadyExistsException
PUT /h/f CREATE createflag=create,overwrite&replication=1 <two | 201
PUT /h/g CREATE createflag=OVERWRITE <x | 404 FileNotFoundException
PUT /h/f CREATE createflag=OVERWRITE&replication=1 <three | 201
PUT /h/f CREATE createflag=NONSENSE <x | 400 IllegalArgumentException
GET /h/f OPEN length=9223372036854775807 | 200 three
PUT /h/sub RENAME destination=/h/f&renameoptions=OVERWRITE | 403 IOException
PUT /h/f RENAME destination=/h/sub&renameoptions=OVERWRITE | 403 IOException
PUT /h/f RENAME destination=/h/f&renameoptions=OVERWRITE | 403 FileAlreadyExistsException
PUT /h/none RENAME destination=/h/none&renameoptions=OVERWRITE | 404 FileNotFoundException
PUT /h/empty MKDIRS | 200 {"boolean": true}
PUT /h/sub RENAME destination=/h/empty&renameoptions=NONE | 403 FileAlreadyExistsException
PUT /h/sub RENAME destination=/h&renameoptions=OVERWRITE | 403 IOException
PUT /h/sub RENAME destination=/h/sub/below&renameoptions=OVERWRITE | 403 IOException
PUT /h/sub RENAME destination=/h/empty&renameoptions=OVERWRITE | 200
GET /none GETFILELINKSTATUS | 404 FileNotFoundException
GET /none GETSTATUS | 404 FileNotFoundException
GET /h GET_BLOCK_LOCATIONS | 404 FileNotFoundException
"""
"""What Hadoop's own client asks for beyond that, from its third version on; its source says what it makes of the answers."""


@pytest.mark.slow
def test_answers_are_those_of_the_real_one(fs: Served) -> None:
    assert differing(fs, [*ANSWERS.read_text().splitlines(), *ASKED_DAILY.splitlines()]) == []


@pytest.mark.slow
def test_where_data_is(fs: Served) -> None:
    with Client(fs.address, replication=1, chunk_size=10) as client:
        client.put(b"x" * 25, "/long")
        (_, second, third), disks = client.chunks("/long"), client.capacity()
    at = f"{V1}/long?offset=10&length=9223372036854775807&op="
    older = asked(fs.web, "GET", at + "GET_BLOCK_LOCATIONS").json["LocatedBlocks"]
    blocks = [(one["block"]["blockId"], one["startOffset"], one["block"]["numBytes"]) for one in older["locatedBlocks"]]
    assert blocks == [(second.number, 10, 10), (third.number, 20, 5)]
    assert (older["fileLength"], older["isLastBlockComplete"], older["lastLocatedBlock"]) == (25, True, older["locatedBlocks"][-1])
    [location] = older["locatedBlocks"][0]["locations"]
    assert f"{location['ipAddr']}:{location['xferPort']}" == second.holders[0].address
    assert f"{location['ipAddr']}:{location['infoPort']}" in fs.datanodes
    newer = asked(fs.web, "GET", at + "GETFILEBLOCKLOCATIONS").json["BlockLocations"]["BlockLocation"]
    assert [(one["offset"], one["length"], one["hosts"]) for one in newer] == [(10, 10, [*second.hosts]), (20, 5, [*third.hosts])]
    found = asked(fs.web, "GET", f"{V1}/?op=GETSTATUS").json["FsStatus"]
    assert found["capacity"] == found["used"] + found["remaining"] == disks.size > 0
    assert asked(fs.web, "GET", f"{V1}/?op=GETSERVERDEFAULTS").json["FsServerDefaults"]["blockSize"] == 64 * 2**20


def test_a_path_is_decoded_once(fs: Served) -> None:
    name = "100%25 a+b é"
    assert followed(fs.web, "PUT", f"{V1}/odd/100%2525%20a+b%20%C3%A9?op=CREATE&replication=1&user.name={SUPERUSER}", b"x").status == 201
    with Client(fs.address) as client:
        assert [one.name for one in client.ls("/odd")] == [name]
    assert asked(fs.web, "GET", f"{V1}/odd/%FF?op=GETFILESTATUS").status == 400


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("curl"), reason="curl is not installed")
def test_curl_streams_both_ways(fs: Served, tmp_path: Path) -> None:
    (tmp_path / "big").write_bytes(BIG)
    url = f"http://{fs.web}{V1}/curled?user.name={SUPERUSER}&op="

    def curl(*arguments: str) -> bytes:
        return subprocess.run(["curl", "-sSfL", "--max-time", "60", *arguments], check=True, capture_output=True).stdout

    curl("-X", "PUT", "-T", str(tmp_path / "big"), f"{url}CREATE&replication=1&blocksize=3000001")  # with Expect: 100-continue
    curl("-X", "POST", "-H", "Transfer-Encoding: chunked", "--data-binary", f"@{tmp_path / 'big'}", f"{url}APPEND")
    assert curl(f"{url}OPEN") == BIG + BIG
    assert curl(f"{url}OPEN&offset={len(BIG) - 2}&length=5") == BIG[-2:] + BIG[:3]
    assert f"content-length: {2 * len(BIG)}" in curl("-I", f"{url}OPEN").decode().lower()


def test_a_file_whose_client_goes_away_does_not_appear(fs: Served) -> None:
    place = asked(fs.web, "PUT", f"{V1}/half?op=CREATE&replication=1&user.name={SUPERUSER}").headers["location"]
    host, _, target = place.removeprefix("http://").partition("/")
    with socket.create_connection(split_address(host), timeout=30) as connection:
        connection.sendall(f"PUT /{target} HTTP/1.1\r\nHost: {host}\r\nContent-Length: 100\r\n\r\nhalf of it".encode())
        with Client(fs.address) as client:
            wait_for(lambda: client.summary("/").unfinished == 1, "the file to be begun")
            assert not any("half" in one.name for one in client.ls("/"))
            connection.close()
            wait_for(lambda: client.summary("/").unfinished == 0, "it to be given up")
            assert not client.exists("/half")


@pytest.mark.slow
def test_a_client_is_kept_until_all_is_sent(fs: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    gone, leave = [], client_pool.UserClient.__aexit__

    async def left(self: client_pool.UserClient, *exception: object) -> None:
        gone.append(self.user.name)
        await leave(self, *exception)

    monkeypatch.setattr(client_pool, "MAX_CLIENTS", 1)
    monkeypatch.setattr(client_pool.UserClient, "__aexit__", left)
    with Client(fs.address, replication=1) as client:
        client.put(BIG * 4, "/big")

    def ask(user: str) -> None:
        assert followed(fs.web, "GET", f"{V1}/big?op=OPEN&length=3&user.name={user}").body == BIG[:3]

    connection = http.client.HTTPConnection(next(iter(fs.datanodes)), timeout=60)
    connection.request("GET", f"{V1}/big?op=OPEN&user.name=reader")
    reading = connection.getresponse()
    ask("other")
    ask("another")
    assert "reader" not in gone
    assert "other" in gone
    assert reading.read() == BIG * 4
    connection.close()
    ask("other")
    assert "reader" in gone


def test_who_asks_counts(fs: Served) -> None:
    assert asked(fs.web, "GET", f"{V1}/?op=GETHOMEDIRECTORY").json == {"Path": "/user/dr.who"}
    assert asked(fs.web, "GET", f"{V1}/?op=GETHOMEDIRECTORY&user.name=ann&doas=bob").json == {"Path": "/user/bob"}
    assert asked(fs.web, "PUT", f"{V1}/ours?op=MKDIRS&permission=777&user.name={SUPERUSER}").status == 200
    assert followed(fs.web, "PUT", f"{V1}/ours/f?op=CREATE&replication=1&permission=600&user.name=ann", b"x").status == 201
    assert asked(fs.web, "GET", f"{V1}/ours/f?op=GETFILESTATUS").json["FileStatus"]["owner"] == "ann"
    assert followed(fs.web, "GET", f"{V1}/ours/f?op=OPEN&user.name=bob").exception == "AccessControlException"


def test_groups_are_remembered_of_the_last_users(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(user_authentication, "GROUP_CACHE_SIZE", 2)
    asked_for: list[str] = []
    monkeypatch.setattr(user_authentication, "local_groups", lambda user: asked_for.append(user) or (f"of {user}",))

    async def ask() -> list[tuple[str, ...]]:
        known = user_authentication.UserGroupCache()
        return [await known.of(user) for user in "abbcba"]

    assert asyncio.run(ask()) == [(f"of {user}",) for user in "abbcba"]
    assert asked_for == ["a", "b", "c", "a"]


def test_pages_of_other_sites_do_nothing(fs: Served) -> None:
    assert asked(fs.web, "PUT", f"{V1}/evil?op=MKDIRS", Origin="http://other.example").status == 403
    assert asked(fs.web, "GET", f"{V1}/?op=LISTSTATUS", Host="rebound.example").status == 421


def test_with_a_secret_a_ticket_is_for_one_thing() -> None:
    tickets, ann = WebHdfsTickets(b"sesame"), User("ann", ("staff",))
    given = tickets.issued(ann, "OPEN", "/a")
    assert tickets.user(given, "OPEN", "/a") == ann
    assert tickets.user(given, "OPEN", "/b") is tickets.user(given, "APPEND", "/a") is None
    assert [tickets.user(ticket, "OPEN", "/a") for ticket in (given[:-2], "", "é")] == [None] * 3
    assert WebHdfsTickets(b"poppy").user(given, "OPEN", "/a") is None


def test_on_loopback_files_ask_for_the_password_that_there_is() -> None:
    ports = [http_server.WebHdfsServer(HttpSettings(HERE), None), http_server.WebHdfsServer(HttpSettings(HERE), SECRET), http_server.WebHdfsServer(HttpSettings(HERE, "of those who watch"), None)]
    ports.append(http_server.WebHdfsServer(HttpSettings(HERE, None, False), SECRET))
    assert [one.admits(HttpRequest("GET", V1, is_own_account=True)) for one in ports] == [True, False, False, True]
    assert [one.admits(HttpRequest("GET", V1)) for one in ports] == [False, False, False, True]


@pytest.mark.slow
@pytest.mark.parametrize("authentication", [True, False])
def test_clients_need_the_secret_unless_they_need_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, authentication: bool) -> None:
    if not authentication:  # as from other machines; with the secret it is the same on loopback, where a proxy may stand
        for module in (http_server, server):
            monkeypatch.setattr(module, "is_loopback", lambda host: False)
    mine = {"Authorization": "Basic " + b64encode(f"ann:{SECRET}".encode()).decode()}
    with served(tmp_path, web=HttpSettings(HERE, None, authentication), secret=SECRET) as fs:
        assert asked(fs.web, "GET", "/").status == 401  # the page of the cluster
        assert asked(fs.web, "GET", f"{V1}/?op=LISTSTATUS").status == (401 if authentication else 200)
        if authentication:
            for op, operation in OPERATIONS.items():
                for web in (fs.web, *fs.datanodes) if operation.of_data else (fs.web,):
                    assert asked(web, operation.verb, f"{V1}/f?op={op}&user.name={SUPERUSER}").status == 401, op
        assert asked(fs.web, "GET", f"{V1}/?op=GETHOMEDIRECTORY", **mine).json == {"Path": "/user/ann"}
        assert asked(fs.web, "PUT", f"{V1}/ours?op=MKDIRS&permission=777&user.name={SUPERUSER}", **mine).status == 200
        sent_on = asked(fs.web, "PUT", f"{V1}/ours/f?op=CREATE&replication=1", **mine).headers["location"]
        place, _, target = sent_on.removeprefix("http://").partition("/")
        assert asked(place, "PUT", f"/{target}", b"x").status == 201  # as the user who was sent there, without his password
        with Client(fs.address, SECRET) as client:
            assert client.stat("/ours/f").owner == "ann"
        alone = target.partition("&delegation")[0]
        assert asked(place, "PUT", f"/{alone}&overwrite=true&user.name=ann", b"y").status == (401 if authentication else 201)


# --- clients of others -------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_hdfscli(fs: Served, tmp_path: Path) -> None:
    client = hdfs.InsecureClient(f"http://{fs.web}", user=SUPERUSER, root="/cli")
    client.makedirs("a dir/100%", permission=750)
    name = "a dir/über+1"
    pieces = (BIG[at : at + 70_001] for at in range(0, len(BIG), 70_001))
    client.write(name, data=pieces, replication=1, permission=640, blocksize=1_000_000)
    client.write(name, data=b"tail", append=True)
    client.set_owner(name, owner="ann", group="staff")
    client.set_times(name, access_time=2_000, modification_time=1_000)
    about = {
        "length": len(BIG) + 4, "permission": "640", "replication": 1, "blockSize": 1_000_000, "owner": "ann", "group": "staff",
        "accessTime": 2_000, "modificationTime": 1_000,
    }  # fmt: skip
    assert client.status(name).items() >= about.items()
    assert client.status("nothing", strict=False) is None
    with client.read(name, offset=999_990) as reader:
        assert reader.read() == BIG[999_990:] + b"tail"
    assert client.checksum(name)["algorithm"].endswith("CRC32C")
    with pytest.raises(hdfs.HdfsError, match="not a file"):
        client.set_replication("a dir", 2)
    with pytest.raises(hdfs.HdfsError, match="does not support GETACLSTATUS"):
        client.acl_status("a dir")

    (tmp_path / "up" / "below").mkdir(parents=True)
    (tmp_path / "up" / "below" / "f").write_bytes(BIG)
    client.upload("tree", str(tmp_path / "up"), n_threads=2)
    client.download("tree", str(tmp_path / "down"))
    assert (tmp_path / "down" / "below" / "f").read_bytes() == BIG
    assert list(client.walk("tree")) == [("/cli/tree", ["below"], []), ("/cli/tree/below", [], ["f"])]
    assert client.resolve("tree/#LATEST") == "/cli/tree/below"
    assert client.delete("tree/below/f", skip_trash=False)
    assert client.list(f"/user/{SUPERUSER}/.Trash/Current")


def test_fsspec_and_pandas(fs: Served) -> None:
    import pandas

    host, _, port = fs.web.partition(":")
    files = fsspec.filesystem("webhdfs", host=host, port=int(port), user=SUPERUSER, skip_instance_cache=True)
    files.makedirs("/spec/a dir")
    with files.open("/spec/a dir/f", "wb", block_size=1_000_000, replication=1) as file:  # in several requests
        file.write(BIG)
    with files.open("/spec/a dir/f") as file:
        file.seek(1_500_000)
        assert file.read() == BIG[1_500_000:]
    assert files.glob("/spec/*/f") == ["/spec/a dir/f"]
    assert files.ukey("/spec/a dir/f")["length"] == 28
    files.cp_file("/spec/a dir/f", "/spec/g")
    files.mv("/spec/g", "/spec/h")
    assert files.info("/spec/h")["size"] == len(BIG)
    with files.open("/spec/h", "ab") as file:
        file.write(b"appended")
    assert files.cat_file("/spec/h") == BIG + b"appended"
    with pytest.raises(ValueError, match="does not support GETDELEGATIONTOKEN"):
        files.get_delegation_token()
    url = f"webhdfs://{SUPERUSER}@{fs.web}/spec/t.csv"
    pandas.DataFrame({"n": range(3)}).to_csv(url, index=False)
    assert pandas.read_csv(url)["n"].sum() == 3


# --- several NameNodes: replicas, of which clients find the one that leads, and partitions ------------------------


@pytest.mark.slow
def test_clients_find_whoever_leads(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader_check, "ELECTION_S", 60.0)
    with served(tmp_path, namenodes=3, election_s=2.0, pulse_s=0.2, hdfs=HdfsSettings(HERE)) as fs:  # on a busy machine another one would lead now and then
        first = fs.leader()
        others = [web for web in fs.namenodes if web != first]
        told = asked(others[0], "GET", "/webhdfs/v1/?op=LISTSTATUS")
        assert (told.status, told.exception) == (403, "StandbyException")

        cli = hdfs.InsecureClient(";".join(f"http://{web}" for web in (*others, first)), user=SUPERUSER)
        py = pyhdfs.HdfsClient([*others, first], user_name=SUPERUSER, randomize_hosts=False, retry_delay=0.1)
        cli.write("/before", data=b"kept", replication=1)
        py.mkdirs("/py")
        native = [ByHand(fs.namenodes[web].served.hdfs, client=b"native") for web in (first, *others)]
        assert native[1].call(1, "getFileInfo", src="/")["exception"] == "org.apache.hadoop.ipc.StandbyException"
        native[0].call(2, "mkdirs", src="/a/b", permission={"bits": 0o755}, parents=True)
        assert native[0].call(3, "delete", src="/a", recursive=True) == {"result": True}
        fs.namenodes.pop(first).kill()
        # It is known at once neither that it has ended nor who is next: they are answered when it is.
        cli.makedirs("/cli")
        with cli.read("/before") as reader:
            assert reader.read() == b"kept"
        assert py.listdir("/") == ["before", "cli", "py"]
        # Over hdfs:// a client repeats a call under its number, and the next leader knows it.
        again = native[1 + others.index(fs.leader())]
        again.call(2, "mkdirs", src="/a/b", permission={"bits": 0o755}, parents=True)
        assert again.call(3, "delete", src="/a", recursive=True) == {"result": True}
        assert again.call(4, "delete", src="/a", recursive=True) == {"result": False}
        web = PyWebHdfsClient(path_to_hosts=[(".*", others)], base_uri_pattern="http://{host}/webhdfs/v1/", user_name=SUPERUSER)
        assert web.exists_file_dir("/py")

        monkeypatch.setattr(leader_check, "ELECTION_S", 0.1)
        fs.namenodes.pop(fs.leader()).kill()
        assert asked(fs.web, "GET", "/webhdfs/v1/?op=LISTSTATUS").exception == "RetriableException"  # clients go on to the next one


@pytest.mark.parametrize(
    ("lives", "own", "ballots", "exception"),
    [
        (True, False, [1, 1], "StandbyException"),
        (False, False, [1, 1], "RetriableException"),
        (True, False, [1, 2], "RetriableException"),
        (True, True, [1, 1], "RetriableException"),
    ],
    ids=["a leader", "late messages of a leader that has ended", "candidates", "a replica that is about to lead itself"],
)
def test_whose_messages_are_signs_of_a_leader(
    lives: bool, own: bool, ballots: list[int], exception: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another one is heard whenever somebody looks. Clients ask nobody twice, so they may be sent away only if another one leads."""
    monkeypatch.setattr(leader_check, "ELECTION_S", 0.0)
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        if not lives:
            other.close()
        log = Mock(leader=[address], following=MagicMock())
        log.following.__getitem__.side_effect = [SimpleNamespace(leader=address, ballot=b, heard=n) for n, b in enumerate(ballots)]
        replica: Any = SimpleNamespace(program=SimpleNamespace(log=log, leads=False), address=address if own else "")
        files = NameNodeWebHandler(replica, ((address,),), None, None)
        answer = asyncio.run(files(HttpRequest("GET", f"{V1}/", {"op": "LISTSTATUS"})))
    assert json.loads(answer.body)["RemoteException"]["exception"] == exception


@pytest.mark.slow
def test_partitions_are_one_to_clients(tmp_path: Path) -> None:
    with served(tmp_path, namenodes=2, datanodes=2, apart=True) as fs:
        for number, web in enumerate(fs.namenodes):
            client = hdfs.InsecureClient(f"http://{web}", user=SUPERUSER)
            for name in "abcd":  # their directories are at home here or there
                client.write(f"/{number}/{name}/f", data=name, replication=1)
            client.rename(f"/{number}/a/f", f"/{number}/b/g")
            assert [names for _, _, names in client.walk(f"/{number}")] == [[], [], ["f", "g"], ["f"], ["f"]]
            assert client.content("/")["fileCount"] == 4 * (number + 1)
        places = {asked(fs.web, "PUT", f"/webhdfs/v1/{n}?op=CREATE").headers["location"].split("/")[2] for n in range(20)}
        assert places == set(filter(None, fs.datanodes))  # who speaks no HTTP is asked for nothing


def test_a_batch_has_the_next_names_and_counts_the_others(fs: Served, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(namenode_operations, "PAGE", 2)
    for name in "abcdefg":
        asked(fs.web, "PUT", f"{V1}/batches/{name}?op=MKDIRS&user.name={SUPERUSER}")

    def batch(after: str) -> tuple[str, int]:
        told = asked(fs.web, "GET", f"{V1}/batches?op=LISTSTATUS_BATCH&startAfter={after}&user.name={SUPERUSER}")
        listing = told.json["DirectoryListing"]
        statuses = listing["partialListing"]["FileStatuses"]["FileStatus"]
        return "".join(status["pathSuffix"] for status in statuses), listing["remainingEntries"]

    assert [batch(after) for after in ("", *"bdfaeg")] == [("ab", 5), ("cd", 3), ("ef", 1), ("g", 0), ("bc", 4), ("fg", 0), ("", 0)]
    assert asked(fs.web, "GET", f"{V1}/batches/none?op=LISTSTATUS_BATCH&user.name={SUPERUSER}").status == 404

"""Nodes with certificates: who is let in, what a user may send, where answers go, and what is on the wire."""

from __future__ import annotations

import asyncio
import pickle
import shutil
import subprocess
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from bloompy import Node
from bloompy.errors import CertificateError, UsageError
from bloompy.runtime.clients.peer import ProtocolPeer
from bloompy.runtime.explainer import observer_protocol
from bloompy.runtime.transports import TLS, Subject, TcpTransport
from bloompy.runtime.transports.addresses import split_address
from tests.runtime.certificates.issuing import Certificates, trust
from tests.runtime.programs import KeyValue, Protocol, put, start_and_stop
from tests.runtime.waiting import until

pytestmark = pytest.mark.anyio

LOCAL = "127.0.0.1:0"


@pytest.fixture
def ours(tmp_path):
    return Certificates(tmp_path / "ours")


def own_keys_only(user, channel, row):
    return channel == "put" and row.key.startswith(f"{user.name}/")


def server_of(tls, **options):
    return Node(KeyValue(), LOCAL, tls=tls, users=own_keys_only, **options)


async def trouble_of(client, address):
    """Send a request that must not arrive, and return why the client cannot reach the server."""
    client.send("put", (address, client.address, 1, "ann/k", "v"))
    await until(lambda: client.transport.trouble(address))
    return client.transport.trouble(address)


@pytest.mark.slow
async def test_servers_may_send_everything_and_users_what_the_node_allows(ours):
    async with (
        server_of(ours.server()) as server,
        Node(Protocol(), LOCAL, tls=ours.server()) as other,
        Node(Protocol(), LOCAL, tls=ours.user("ann", "staff")) as ann,
    ):
        assert ann.address.startswith("ann@127.0.0.1:")
        await put(other, server, key="bob/k")
        ann.send("put", (server.address, ann.address, 1, "bob/k", "forged"))
        await until(lambda: server.counters.refused["forbidden"] == 1)
        await put(ann, server, 2, key="ann/k", value=b"x" * 300_000)
        assert set(server.program.data) == {("bob/k", "v"), ("ann/k", b"x" * 300_000)}


async def test_a_check_that_raises_rejects_the_row(server_tls, ann_tls):
    async with Node(KeyValue(), LOCAL, tls=server_tls, users=lambda user, channel, row: row.value[0]) as server:
        async with Node(Protocol(), LOCAL, tls=ann_tls) as ann:
            ann.send("put", (server.address, ann.address, 1, "k", 7))
            await until(lambda: server.counters.refused["forbidden"] == 1)
        assert not server.program.data


async def test_by_default_users_cannot_connect_and_are_told(server_tls, ann_tls):
    async with Node(KeyValue(), LOCAL, tls=server_tls) as server, Node(Protocol(), LOCAL, tls=ann_tls) as ann:
        assert "only servers may connect here, and the caller is the user 'ann'" in await trouble_of(ann, server.address)
        assert not server.program.data


@pytest.mark.slow
async def test_users_cannot_ask_a_node_for_its_tables(ours, server_tls, ann_tls):
    async with Node(KeyValue(), LOCAL, tls=server_tls, users=lambda *_: True) as server:
        async with ProtocolPeer(observer_protocol.MESSAGES, TcpTransport(LOCAL, tls=ann_tls)) as ann:
            ann.send(observer_protocol.ASK, (server.address, ann.address, 1, "tables", ()))
            await until(lambda: server.counters.refused["forbidden"] == 1)
            assert ann.counters.frames_received == 0
        async with ProtocolPeer(observer_protocol.MESSAGES, TcpTransport(LOCAL, tls=ours.server("elsewhere"), is_client=True)) as operator:
            row = await operator.call(observer_protocol.ASK, (server.address, operator.address, 1, "tables", ()), reply=observer_protocol.ANSWER, timeout_s=60)
            assert b"copy" in row.answer


@pytest.mark.slow
@pytest.mark.parametrize("claimed", ["127.0.0.1:4001", "@127.0.0.1:4001", "bob@127.0.0.1:4001"])
async def test_a_user_cannot_claim_the_address_of_another(server_tls, ann_tls, claimed):
    async with server_of(server_tls) as server, Node(Protocol(), LOCAL, tls=ann_tls) as ann:
        ann.transport.address = claimed
        assert "claims the address" in await trouble_of(ann, server.address)


@pytest.mark.slow
@pytest.mark.parametrize("owner", ["ann@", "@", ""])
async def test_nothing_is_sent_to_a_user_who_listens_at_the_address_of_another(ours, server_tls, owner):
    async with Node(Protocol(), LOCAL, tls=server_tls) as server, Node(KeyValue(), LOCAL, tls=ours.user("bob")) as bob:
        await trouble_of(server, bob.address.replace("bob@", owner))
        assert bob.counters.frames_received == 0


async def test_a_caller_checks_that_the_certificate_names_the_host(ours, ann_tls):
    async with server_of(ours.server("127.0.0.1")) as server, Node(Protocol(), LOCAL, tls=ann_tls) as ann:
        assert "Hostname mismatch" in await trouble_of(ann, server.address.replace("127.0.0.1", "localhost"))


async def test_a_client_checks_the_authority_of_a_server_that_calls_it(ours, tmp_path):
    theirs = Certificates(tmp_path / "theirs", "other")
    stranger_tls = theirs.server()
    trust(stranger_tls, ours, theirs)
    async with Node(Protocol(), LOCAL, tls=stranger_tls) as stranger, Node(KeyValue(), LOCAL, tls=ours.user("ann")) as ann:
        assert "authority" in await trouble_of(stranger, ann.address)
        assert ann.counters.frames_received == 0


async def test_a_server_does_not_start_with_a_certificate_for_another_host(ours):
    with pytest.raises(CertificateError, match="peers would reject .*cert.pem: IP address mismatch"):
        await start_and_stop(KeyValue(), LOCAL, tls=ours.server("h1"))


@pytest.mark.slow
async def test_each_side_says_whose_authority_is_not_trusted(ours, server_tls, tmp_path):
    theirs = Certificates(tmp_path / "theirs", "other")
    async with server_of(server_tls) as server:
        async with Node(Protocol(), LOCAL, tls=theirs.user("ann")) as ann:
            assert "the certificate of the peer that was called is not accepted" in await trouble_of(ann, server.address)
        async with Node(Protocol(), LOCAL, tls=trust(theirs.user("ann"), theirs, ours)) as ann:
            assert "does not trust the authority of this certificate" in await trouble_of(ann, server.address)
        assert not server.program.data


@pytest.mark.slow
async def test_two_authorities_are_accepted_at_once(ours, tmp_path):
    new = Certificates(tmp_path / "new", "other")
    async with server_of(trust(ours.server(), ours, new)) as server:
        for number, directory in enumerate([ours.user("ann"), trust(new.user("ann"), ours, new)]):
            async with Node(Protocol(), LOCAL, tls=directory) as ann:
                await put(ann, server, number, key="ann/k")


async def test_tls_at_one_side_only_is_named(server_tls, ann_tls):
    async with server_of(server_tls) as server, Node(Protocol(), LOCAL) as plain:
        assert "this node requires TLS" in await trouble_of(plain, server.address)
    async with Node(KeyValue(), LOCAL) as server, Node(Protocol(), LOCAL, tls=ann_tls) as ann:
        assert "does not use TLS" in await trouble_of(ann, server.address)


async def test_a_secret_is_still_checked_if_both_are_given(server_tls, ann_tls):
    async with server_of(server_tls, secret="a secret of the tests") as server, Node(Protocol(), LOCAL, tls=ann_tls, secret="another secret, as long") as ann:
        assert "does not know the secret" in await trouble_of(ann, server.address)


@asynccontextmanager
async def relay(target, seen, piece_bytes):
    """An address that passes bytes on to another in small pieces, and notes them."""
    writers = []

    async def copy(reader, writer):
        while data := await reader.read(piece_bytes):
            seen.extend(data)
            writer.write(data)
            await asyncio.sleep(0)
        writer.close()

    async def serve(reader, writer):
        far_reader, far_writer = await asyncio.open_connection(*split_address(target))
        writers.extend([writer, far_writer])
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer), return_exceptions=True)

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    server.close()
    for writer in writers:
        writer.close()


@pytest.mark.slow
@pytest.mark.parametrize("piece_bytes", [7, 65_536])
async def test_the_wire_shows_neither_data_nor_the_user(ours, server_tls, piece_bytes):
    seen = bytearray()
    async with (
        server_of(server_tls) as server,
        relay(server.address, seen, piece_bytes) as address,
        Node(Protocol(), LOCAL, tls=ours.user("annabelle")) as ann,
    ):
        ann.send("put", (address, ann.address, 1, "annabelle/k", "HUNTER2" * 3000))
        await until(lambda: server.program.data)
    assert len(seen) > 21_000
    assert b"HUNTER2" not in seen
    assert b"annabelle" not in seen


# --- directories ------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_directory_says_whom_it_names_and_can_go_to_another_process(ours):
    tls = pickle.loads(pickle.dumps(TLS.from_directory(ours.user("zoë@example.com", "staff", "dev"))))
    assert tls.subject == tls.user == Subject("zoë@example.com", ("staff", "dev"))
    assert TLS.from_directory(ours.server("h1")).subject == Subject("h1", is_server=True)
    with pytest.raises(CertificateError, match="but a server needs one of its own"):
        tls.check_serves()
    with pytest.raises(UsageError):
        Node(Protocol(), tls=True)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["ca.pem", "cert.pem", "key.pem"])
@pytest.mark.parametrize("damage", ["missing", "empty", "half", "of another authority"])
def test_a_damaged_directory_is_an_error_that_names_the_file(ours, tmp_path, name, damage):
    file = ours.server() / name
    whole = file.read_bytes()
    file.unlink()
    if damage == "of another authority":
        shutil.copy(Certificates(tmp_path / "theirs", "other").server() / name, file)
    elif damage != "missing":
        file.write_bytes(whole[: len(whole) // 2 if damage == "half" else 0])
    with pytest.raises(CertificateError) as raised:
        TLS.from_directory(ours.server())
    assert name in f"{raised.value.message} {raised.value.hint}"


def test_an_expired_certificate_is_an_error_at_the_start(ours, tmp_path):
    ours.authority.issue_for_user(tmp_path / "old", "ann", days=-0.01)
    with pytest.raises(CertificateError, match="certificate has expired"):
        TLS.from_directory(tmp_path / "old")


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("openssl"), reason="needs the openssl command")
async def test_certificates_of_openssl_work(tmp_path):
    def openssl(words):
        subprocess.run(["openssl", *words.split()], check=True, capture_output=True, cwd=tmp_path)

    def issue(name: str, subject: str, extensions: str) -> Path:
        (tmp_path / name).mkdir()
        (tmp_path / "extensions").write_text(extensions)
        openssl(f"req -newkey rsa:2048 -nodes -subj {subject} -keyout {name}/key.pem -out request")
        openssl(f"x509 -req -in request -CA ca.pem -CAkey ca-key.pem -CAcreateserial -extfile extensions -out {name}/cert.pem")
        shutil.copy(tmp_path / "ca.pem", tmp_path / name)
        return tmp_path / name

    openssl("req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout ca-key.pem -out ca.pem")
    server_tls = issue("server", "/OU=bloompy-server/CN=h1", "subjectAltName=IP:127.0.0.1")
    async with server_of(server_tls) as server, Node(Protocol(), LOCAL, tls=issue("ann", "/CN=ann", "extendedKeyUsage=clientAuth")) as ann:
        await put(ann, server, key="ann/k")

    # A user's certificate that is good for servers in every other way does not make a server.
    eve = TLS.from_directory(issue("eve", "/CN=eve", "subjectAltName=IP:127.0.0.1"))
    async with Node(KeyValue(), LOCAL, tls=TLS(eve.server, eve.client)) as impostor, Node(Protocol(), LOCAL, tls=server_tls) as caller:
        assert "has the certificate of the user 'eve', not of a server" in await trouble_of(caller, impostor.address)
        assert impostor.counters.frames_received == 0

    openssl("pkey -in ann/key.pem -aes256 -passout pass:word -out locked.pem")
    shutil.copy(tmp_path / "locked.pem", tmp_path / "ann/key.pem")
    with pytest.raises(CertificateError, match="has a passphrase"):
        TLS.from_directory(tmp_path / "ann")

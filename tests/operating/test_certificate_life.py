"""Certificates are renewed, expire and are revoked while servers run. A company's own authority works, or is refused at once."""

from __future__ import annotations

import re
import shutil
import ssl
import subprocess
import time
from http.client import HTTPSConnection
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from bloompy import Node
from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import wait_for
from bloompy.errors import CertificateError
from bloompy.inspection.monitoring import Monitor
from bloompy.inspection.monitoring.metrics import exposition
from bloompy.inspection.monitoring.node_metrics import node_metrics
from bloompy.runtime.certificates.authority import Authority
from bloompy.runtime.stores import MemoryStore
from bloompy.runtime.transports import TLS, tcp
from bloompy.runtime.transports.encryption import tls_files, tls_renewal
from bloompy.runtime.transports.encryption.revocations import Revocations
from tests.groups.shop import Shop, ShopMessages
from tests.runtime.certificates.issuing import Certificates, loaded

needs_openssl = pytest.mark.skipif(not shutil.which("openssl"), reason="it takes openssl")


@pytest.fixture
def certificates(tmp_path):
    return Certificates(tmp_path / "issued")


@pytest.fixture(autouse=True)
def authority(certificates, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(tls_renewal, "LOOK_S", 0.0)
    monkeypatch.setattr(tcp, "LOOK_S", 0.02)
    certificates.server("127.0.0.1").rename("h")
    certificates.user("ann").rename("ann")
    return Authority.load(certificates.authority.directory.rename("ca"))


@pytest.fixture
def server(authority):
    with Node(Shop(), "127.0.0.1:0", tls="h", users=lambda user, channel, row: True, store=MemoryStore()) as node:
        yield node


def ask(client, server):
    return client.call_sync("get", (server.address, client.address, 1, "tea"), reply="answer", timeout_s=60)


def is_served(server, directory):
    with Node(ShopMessages(), tls=loaded(Path(directory).absolute())) as client:
        return ask(client, server).no == 1


def cert(words):
    return CliRunner().invoke(main, ["cert", *words.split()])


@pytest.mark.slow
def test_a_renewal_file_by_file_fails_no_request(server, authority):
    authority.issue_for_server("new", ["127.0.0.1"])
    with Monitor(server, "127.0.0.1:0", tls="h") as monitor:
        for name in ("key.pem", "cert.pem"):
            Path("h", name).write_bytes(b"")
            assert is_served(server, "ann")
            shutil.copy(f"new/{name}", "h")
            assert is_served(server, "ann")
        for address in (server.address, monitor.url):
            shown = ssl.get_server_certificate(("127.0.0.1", int(address.rstrip("/").rpartition(":")[2])))
            assert shown == Path("new/cert.pem").read_text()


@pytest.mark.slow
@pytest.mark.parametrize("wrong", ["ann", "elsewhere"])
def test_a_server_keeps_its_certificate_if_the_new_one_does_not_fit(server, certificates, caplog, wrong):
    certificates.server("h2").rename("elsewhere")
    shutil.copytree(wrong, "h", dirs_exist_ok=True)
    wait_for(lambda: "keeps its earlier certificates" in caplog.text, "a warning", 60)
    assert "cannot use the new files" in server.about.health().why
    assert is_served(server, "ann")


def test_a_server_warns_before_the_end_and_is_unhealthy_after_it(server, monkeypatch, caplog):
    ends = float(re.search(r"\nbloompy_certificate_expiry_time_seconds (.*)", exposition(node_metrics(server)))[1])
    assert round((ends - time.time()) / 86_400) == 730
    assert not server.about.health().why
    for left_s, words in ((86_400, "certificate expires on"), (-1, "certificate expired on")):
        monkeypatch.setattr(tls_files, "time", SimpleNamespace(**vars(time) | {"time": lambda left_s=left_s: ends - left_s}))
        wait_for(lambda words=words: words in caplog.text, "a warning", 60)
        assert words in server.about.health().why
        assert server.about.health().healthy == (left_s > 0)


@pytest.mark.slow
@pytest.mark.parametrize("what", ["ann", "ann/cert.pem", "ann --by-name"])
def test_a_revocation_ends_the_connections_of_one_user(server, authority, certificates, what):
    anns_tls = TLS.from_directory("ann")
    with Node(ShopMessages(), tls=anns_tls) as ann, Monitor(server, "127.0.0.1:0", tls="h") as monitor:
        browser = HTTPSConnection(monitor.url.split("/")[2], context=anns_tls.client, timeout=60)
        browser.request("GET", "/health")
        assert browser.getresponse().read()
        ask(ann, server)
        assert cert(f"revoke {what} --authority ca").exit_code == 0
        shutil.copy("ca/revoked.txt", "h")
        wait_for(lambda: not ann.transport.outgoing, "the end of the connection", 60)
        ann.send("put", (server.address, ann.address, 2, "tea", 1))
        wait_for(lambda: "is revoked" in ann.trouble(server.address), "the reason", 60)
        browser.request("GET", "/health")
        with pytest.raises(ConnectionError):
            browser.getresponse()
    assert is_served(server, certificates.user("bob"))
    assert not server.program.stock
    authority.issue_for_server("later", ["h2"])
    assert Revocations.read(Path("later")) == Revocations.read(Path("ca"))


@pytest.mark.parametrize("what", ["carl", "ca/ca.pem", "ann/key.pem", "stranger"])
def test_nothing_is_revoked_by_mistake(what):
    Certificates(Path("other"), "other").user("ann").rename("stranger")
    assert cert(f"revoke {what} --authority ca").exit_code
    assert not Path("ca/revoked.txt").exists()


@pytest.mark.slow
@pytest.mark.parametrize("line", ["ann", "serial xyz", "user", "user ann # has left", "user a\0"])
def test_a_line_that_would_keep_nobody_out_is_an_error(line):
    Path("h/revoked.txt").write_text(f"# a comment\n{line}\n")
    with pytest.raises(CertificateError, match=r"revoked\.txt, line 2"):
        TLS.from_directory("h")


def shell(script):
    subprocess.run(["bash", "-ec", script], check=True, capture_output=True)


@pytest.mark.slow
@needs_openssl
@pytest.mark.parametrize(
    ("extension", "works"),
    [
        ("subjectKeyIdentifier=hash", True),
        ("subjectKeyIdentifier=0102030405", True),
        ("extendedKeyUsage=serverAuth", False),
        ("extendedKeyUsage=clientAuth", False),
        ("keyUsage=digitalSignature", False),
        ("nameConstraints=permitted;DNS:example.org", False),
    ],
)
def test_an_intermediate_authority_works_or_is_refused(extension, works):
    Path("extensions").write_text(f"basicConstraints=critical,CA:TRUE\n{extension}\n")
    shell("""mkdir team
        openssl req -x509 -key ann/key.pem -subj /CN=root -out root.pem
        cp ca/ca-key.pem team
        openssl req -new -key team/ca-key.pem -subj /CN=team -out request
        openssl x509 -req -in request -CA root.pem -CAkey ann/key.pem -set_serial 2 -extfile extensions -out team/ca.pem""")
    result = cert("server 127.0.0.1 h1 --authority team --out h1")
    assert (result.exit_code == 0) == Path("h1").exists() == works, result.output
    if works:
        with Node(Shop(), "127.0.0.1:0", tls="h1", store=MemoryStore()) as node:
            assert is_served(node, "h1")


@needs_openssl
@pytest.mark.slow
def test_the_recipe_of_the_manual_and_our_own_certificates_pass_strict_verification():
    page = (Path(__file__).parents[2] / "docs/certificates.md").read_text()
    [recipe] = [block for block in re.findall(r"```bash\n(.*?)```", page, re.DOTALL) if "openssl req -x509" in block]
    shell(recipe)
    for name in ("h1", "bob", "h", "ann"):
        shell(f"openssl verify -x509_strict -CAfile {name}/ca.pem {name}/cert.pem")

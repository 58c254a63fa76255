"""Who gets what from each kind of HTTP port: by its address, its credentials, and whether the kernel names a client's account."""

from __future__ import annotations

import json
import sys
from base64 import b64encode
from contextlib import ExitStack, contextmanager
from urllib.parse import urlsplit

import pytest

from bloompy import Bloom, Node
from bloompy.errors import AuthenticationError, UsageError
from bloompy.inspection.monitoring import Health, Monitor
from bloompy.inspection.ui import show
from bloompy.inspection.ui.authentication import PageServer
from bloompy.inspection.ui.request_routing import PageSite
from bloompy.runtime.transports import own_account
from bloompy.runtime.transports.credentials import credentials_of
from bloompy.runtime.web.access_control import port_credentials
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.messages import text
from bloompy.sim import Simulation
from bloompy_fs.testing import HdfsSettings
from bloompy_fs.webhdfs.http_server import HttpSettings, WebHdfsServer
from tests.fs.http import asked
from tests.relay import Relay, needs_other_account
from tests.runtime.certificates.issuing import Certificates

SECRET, PASSWORD = "the secret of the cluster", "the password of the page"
LOOPBACK = "127.0.0.1:0"
NETWORK = "127.1:0"
"""A server treats this spelling like the address of a network, although no other machine can reach it."""

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux names the account of a peer")

CLIENTS = ["owner", pytest.param("other", marks=needs_other_account), "unknown"]
"""A client of the server's account, one of another account, and any client where the kernel can't tell."""


@contextmanager
def client_of(server, kind):
    """Yield a function that sends a request, with a password or a key, and returns the answer."""
    with Relay(f"127.0.0.1:{urlsplit(server.url).port}", foreign_to="server" if kind == "other" else "") as relay:

        def ask(path, password="", key=""):
            authorization = f"Bearer {key}" if key else "Basic " + b64encode(f"ann:{password}".encode()).decode()
            return asked(relay.address, "GET", path, **({"Authorization": authorization} if password or key else {}))

        yield ask


@pytest.fixture(params=CLIENTS)
def kind(request, monkeypatch):
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", request.param != "unknown")
    return request.param


def admitted(ask, path, key=""):
    """Return with which of the credentials a path is served."""
    attempts = {"nothing": {}, "secret": {"password": SECRET}, "password": {"password": PASSWORD}} | ({"key": {"key": key}} if key else {})
    statuses = {name: ask(path, **credentials).status for name, credentials in attempts.items()}
    assert set(statuses.values()) <= {200, 401, 403}
    return {name for name, status in statuses.items() if status == 200}


ALL = {"nothing", "secret", "password"}
OWNER = "all for the owner, and nothing for others"
SERVER_PORTS = [
    # address, secret, password -> what opens the page and WebHDFS, and what opens /metrics
    (LOOPBACK, None, None, OWNER, ALL),
    (LOOPBACK, SECRET, None, {"secret"}, ALL),
    (LOOPBACK, SECRET, PASSWORD, {"password"}, ALL),
    (LOOPBACK, None, PASSWORD, {"password"}, ALL),
    (NETWORK, SECRET, None, set(), set()),
]
each_server_port = pytest.mark.parametrize(("listen", "secret", "password", "opens_data", "opens_metrics"), SERVER_PORTS)


def expected(opens_data, kind):
    if opens_data is OWNER:
        return ALL if kind == "owner" else set()
    return opens_data


@pytest.mark.slow
@each_server_port
def test_the_port_of_a_monitor(kind, listen, secret, password, opens_data, opens_metrics):
    def health():
        return Health(False, "an error", "with a row")

    with ExitStack() as stack:
        node = stack.enter_context(Node(Bloom(), LOOPBACK, secret=SECRET))
        ask = stack.enter_context(client_of(stack.enter_context(Monitor(node, listen, secret=secret, password=password, health=health)), kind))
        assert admitted(ask, "/") == expected(opens_data, kind)
        assert admitted(ask, "/metrics") == opens_metrics
        assert (ask("/health").status, ask("/health").json["healthy"]) == (503, False)
        assert (b"with a row" in ask("/health").body) == (kind == "owner" and listen == LOOPBACK)


class Files(WebHdfsServer):
    """A port for WebHDFS that has no file system behind it."""

    def __init__(self, web, secret):
        super().__init__(web, secret)
        self.files = self.served

    async def served(self, request):
        return text("a file")

    @property
    def url(self):
        return f"http://{self.address}/"


@pytest.mark.slow
@pytest.mark.parametrize("authentication", [True, False])
@each_server_port
def test_the_port_of_webhdfs(kind, authentication, listen, secret, password, opens_data, opens_metrics):
    with BackgroundServer(Files(HttpSettings(listen, password, authentication), secret)) as server, client_of(server, kind) as ask:
        assert admitted(ask, "/webhdfs/v1/a") == (expected(opens_data, kind) if authentication else ALL)
        if not expected(opens_data, kind):
            # A port without a password doesn't ask for one, and its page stays closed even if its files are open to all.
            assert ask("/").status == 403
            assert not authentication or "--no-authentication" in ask("/webhdfs/v1/a").json["RemoteException"]["message"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("listen", "secret", "locked", "opens"),
    [(LOOPBACK, None, False, OWNER), (LOOPBACK, None, True, {"key"}), (LOOPBACK, SECRET, True, {"key", "secret"})],
)
def test_the_page_of_bloompy_ui(kind, listen, secret, locked, opens):
    with PageServer(PageSite("the lamps", "live", True, {}), listen, secret, locked=locked) as server, client_of(server, kind) as ask:
        key = server.url.partition("#key=")[2]
        assert admitted(ask, "/api/about", key) == ({"key"} if kind == "unknown" and opens is OWNER else expected(opens, kind))
        if key:
            one_time_key = server.one_time_url().partition("#key=")[2]
            assert [ask("/api/key", key=one_time_key).status for _ in range(2)] == [200, 401]


def test_the_page_of_a_run_has_a_key_only_where_accounts_are_unknown(kind):
    with show(Simulation(), title="the lamps") as page, client_of(page, kind) as ask:
        key = page.url.partition("#key=")[2]
        assert bool(key) == (kind == "unknown")
        assert ask("/api/about").status == {"owner": 200, "other": 403, "unknown": 401}[kind]
        assert kind == "other" or json.loads(ask("/api/about", key=key).body)["title"] == "the lamps"


def test_hdfs_must_be_opened_explicitly_where_accounts_are_unknown(monkeypatch):
    monkeypatch.setattr(own_account, "KNOWS_OWNERS", False)
    with pytest.raises(UsageError, match="--no-authentication"):
        HdfsSettings(LOOPBACK)
    HdfsSettings(LOOPBACK, authentication=False)


@pytest.mark.parametrize("secret", [None, SECRET, ["the new secret of the tests", SECRET]])
@pytest.mark.parametrize(
    ("listen", "password", "error"),
    [(NETWORK, SECRET, "(?s)in clear text.*--tls"), (NETWORK, PASSWORD, "(?s)in clear text.*--tls"), (LOOPBACK, "x" * 15, "(?s)password .* 16 bytes.*openssl")],
)
def test_a_password_that_others_could_learn_is_refused(secret, listen, password, error):
    with pytest.raises(UsageError, match=error):
        Monitor(Node(Bloom()), listen, secret=secret, password=password)
    for authentication in (True, False):
        with pytest.raises(UsageError, match=error):
            WebHdfsServer(HttpSettings(listen, password, authentication), secret)


@pytest.mark.parametrize("secret", [None, SECRET])
@pytest.mark.parametrize("locked", [False, True])
def test_the_key_of_a_page_crosses_a_network_only_with_tls(secret, locked):
    with pytest.raises(UsageError, match="(?s)its key in clear text.*--tls"):
        PageServer(PageSite("the lamps", "live", True, {}), NETWORK, secret, locked=locked)


def test_a_password_may_cross_a_network_with_tls(tmp_path):
    credentials = port_credentials(credentials_of(SECRET, Certificates(tmp_path).server()), PASSWORD, NETWORK)
    assert credentials.secrets == (PASSWORD.encode(),)
    assert credentials.tls is not None


def test_a_port_without_any_credentials_stays_on_loopback():
    for server in (Monitor(Node(Bloom()), NETWORK), BackgroundServer(Files(HttpSettings(NETWORK), None))):
        with pytest.raises(AuthenticationError, match="can be reached from other machines"), server:
            pass

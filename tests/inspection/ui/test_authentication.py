"""The page of a cluster with a secret: whoever was given its address sees it, and no other user of the machine does."""

from __future__ import annotations

import json
import re
import socket
import subprocess
import sys
from base64 import b64encode
from collections.abc import Iterator
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from bloompy.inspection.ui.authentication import PUBLIC, AuthenticatedSite
from bloompy.inspection.ui.request_routing import EmptyView, PageSite
from bloompy.runtime.web.background_server import BackgroundServer
from bloompy.runtime.web.server import WebServer

SECRET = "a secret of the tests"


@pytest.fixture
def entrance() -> AuthenticatedSite:
    return AuthenticatedSite(PageSite("the lamps", "live", True, {"run": EmptyView("Nobody runs.")}))


@pytest.fixture
def url(entrance: AuthenticatedSite) -> Iterator[str]:
    with BackgroundServer(WebServer(entrance, secret=SECRET, public=PUBLIC, key=entrance.keys.lasting)) as server:
        yield server.url


def asked(url: str, authorization: str = "") -> tuple[int, str]:
    """Status and body."""
    try:
        with urlopen(Request(url, headers={"Authorization": authorization} if authorization else {})) as found:
            return found.status, found.read().decode()
    except HTTPError as error:
        assert error.headers["WWW-Authenticate"] is None, "a browser would ask for a password again and again"
        return error.code, error.read().decode()


def test_only_the_empty_page_is_for_everybody(url: str, entrance: AuthenticatedSite) -> None:
    status, page = asked(url)
    assert (status, "the lamps" in page) == (200, False)
    for authorization in ("", "Bearer ", "Bearer none", f"Basic {entrance.keys.lasting}", f"Bearer {SECRET}", "Bearer é"):
        assert asked(f"{url}api/about", authorization)[0] == asked(f"{url}api/key", authorization)[0] == 401
    password = b64encode(f"anybody:{SECRET}".encode()).decode()
    for authorization in (f"Bearer {entrance.keys.lasting}", f"Basic {password}"):
        assert json.loads(asked(f"{url}api/about", authorization)[1])["title"] == "the lamps"


def test_the_key_that_other_users_see_among_processes_counts_once(url: str, entrance: AuthenticatedSite) -> None:
    seen = f"Bearer {entrance.keys.passing()}"
    assert asked(f"{url}api/about", seen)[0] == 401
    assert asked(f"{url}api/key", seen) == (200, json.dumps(entrance.keys.lasting))
    assert asked(f"{url}api/key", seen)[0] == 401


@pytest.fixture
def dead_address() -> Iterator[str]:
    """An address of our own at which nobody listens."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.mark.slow
@pytest.mark.parametrize("secret", [[], ["--secret", SECRET]])
def test_the_command_prints_a_key_where_the_cluster_has_a_secret(secret: list[str], dead_address: str) -> None:
    command = [sys.executable, "-m", "bloompy", "ui", "--connect", dead_address, "--no-browser", *secret]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
        assert process.stdout is not None
        found = re.fullmatch(r"(http://127\.0\.0\.1:\d+/)(?:#key=(\S+))?\n", process.stdout.readline())
        assert found is not None
        try:
            assert (found[2] is not None) == bool(secret)
            assert asked(f"{found[1]}api/about")[0] == (401 if secret else 200)
            assert asked(f"{found[1]}api/about", f"Bearer {found[2]}")[0] == 200
            password = b64encode(f":{SECRET}".encode()).decode()
            assert asked(f"{found[1]}api/about", f"Basic {password}")[0] == 200
        finally:
            process.terminate()

"""The ways in which peers can prove who they are, and the names by which they know each other."""

from contextlib import closing

import pytest

from tests.runtime.certificates.issuing import Certificates, loaded
from tests.runtime.transports.fake_names import FakeNames


@pytest.fixture(scope="session")
def shared_certificates(tmp_path_factory):
    return Certificates(tmp_path_factory.mktemp("certificates"))


@pytest.fixture
def server_tls(shared_certificates):
    return loaded(shared_certificates.server())


@pytest.fixture
def ann_tls(shared_certificates):
    return loaded(shared_certificates.user("ann"))


@pytest.fixture(params=["nothing", "a secret", "a server's certificate", "a user's certificate"])
def credentials(request, server_tls, ann_tls):
    """The options of a server, and those of a client."""
    if "certificate" not in request.param:
        return [{"secret": "the secret of our side" if request.param == "a secret" else None}] * 2
    of_server = {"tls": server_tls, "users": lambda user, name, row: user.owns(row.client)}
    return of_server, {"tls": ann_tls if "user" in request.param else server_tls}


@pytest.fixture
def names(monkeypatch):
    """The names that this machine knows. It is called h1."""
    with closing(FakeNames(monkeypatch)) as fake_names:
        yield fake_names

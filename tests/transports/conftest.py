"""The ways in which peers can prove who they are."""

import pytest

from bloompy.certificates.authority import Authority


@pytest.fixture(params=["nothing", "a secret", "a server's certificate", "a user's certificate"])
def credentials(request, tmp_path):
    """The options of a server, and those of a client."""
    if "certificate" not in request.param:
        return [{"secret": "ours" if request.param == "a secret" else None}] * 2
    authority = Authority.create(tmp_path / "ca")
    authority.issue_for_server(tmp_path / "h", ["127.0.0.1"])
    authority.issue_for_user(tmp_path / "ann", "ann")
    of_server = {"tls": tmp_path / "h", "users": lambda user, name, row: user.owns(row.client)}
    return of_server, {"tls": tmp_path / ("ann" if "user" in request.param else "h")}

"""`--local --web` gives each member of a group a port."""

from __future__ import annotations

from pathlib import Path

import pytest

from bloompy.commands.serving.launchers import free_addresses, listener_at
from bloompy.commands.serving.member_web_ports import MemberWebPorts
from bloompy.errors import TransportError


def test_the_first_member_gets_the_given_port_and_each_keeps_its_own() -> None:
    first, *group = free_addresses(4)
    ports = MemberWebPorts(first, Path("password"))
    options = [ports.options(member, group) for member in group]
    assert options[0] == ["--web", first, "--web-secret-file", "password"]
    assert len({*ports.addresses.values(), *group}) == 6
    assert [ports.options(member, group) for member in group] == options


def test_a_port_in_use_is_refused_before_any_member_starts() -> None:
    with listener_at("127.0.0.1:0") as taken, pytest.raises(TransportError):
        MemberWebPorts(f"127.0.0.1:{taken.getsockname()[1]}", None)

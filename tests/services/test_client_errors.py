"""The errors of a client name what its user has written, and say what to write instead."""

import asyncio
import os
from json import JSONDecodeError

import pytest

from bloompy import Bloom, Node, connect, operation, table
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import CallTimeout, NodeStopped, Refused, RowError, UsageError, Withdrawn
from tests.groups.served_groups import UNRECORDED

pytestmark = pytest.mark.slow


class TooLow(Exception):
    def __init__(self, least):
        super().__init__(f"bid {least}")
        self.least = least


class Service(Bloom):
    item = table("no: int", public=True)

    @operation
    def bid(self) -> None:
        raise TooLow(6)

    @operation
    def parse(self) -> None:
        raise JSONDecodeError("no", "", 0)

    @operation(waits=True)
    def wait(self) -> None: ...


def test_a_client_rebuilds_only_the_classes_of_the_services_module_and_of_python():
    with pytest.raises(TooLow) as caught:
        Service().bid()
    with pytest.raises(AttributeError, match="only the class and the text"):
        caught.value.least
    with pytest.raises(Refused) as caught:
        Service().parse()
    error = caught.value
    assert (type(error).__name__, error.raised, isinstance(error, JSONDecodeError)) == ("ValueError", "JSONDecodeError", False)
    assert error.hint.endswith(f"define it in the module {__name__}")


def test_mistakes_with_a_client():
    async def block(address):
        async with connect(Service, address) as client:
            client.bid()

    with Node(Service(), "127.0.0.1:0", limits=UNRECORDED) as node:
        with connect(Service, node.address) as client, pytest.raises(RowError, match="no row of item can have no='1'"):
            client.item(no="1")
        with pytest.raises(NodeStopped, match="the client of .* is not running"):
            client.bid()
        with pytest.raises(UsageError) as caught:
            asyncio.run(block(node.address))
        assert ".aio(" in caught.value.hint
    for address in ("127.0.0.1", "http://127.0.0.1:4001", "a:1,b"):
        with pytest.raises(UsageError, match="is not the address of a service"):
            connect(Service, address)
    with connect(Service, *free_addresses(1), timeout_s=1) as client, pytest.raises(CallTimeout, match="refused"):
        client.bid()
    with pytest.raises(Withdrawn, match="without a node"):
        Service().wait()


def test_a_forked_process_is_told_to_connect_again(monkeypatch):
    with Node(Service(), "127.0.0.1:0", limits=UNRECORDED) as node, connect(Service, node.address) as client, monkeypatch.context() as patch:
        patch.setattr(os, "getpid", os.getppid)
        with pytest.raises(NodeStopped, match="the client of .* runs in the parent process") as caught:
            client.bid()
    assert "`connect` again" in caught.value.hint

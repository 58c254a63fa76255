"""Members that have the same rules and different values for a param don't serve together, unless a deploy is changing that param."""

from __future__ import annotations

from contextlib import ExitStack
from functools import cache

import pytest

import bloompy_fs
from bloompy import Bloom, Node, channel, param, row, rule, table
from bloompy.commands.serving.launchers import free_addresses, wait_for
from bloompy.errors import ParameterError
from bloompy.language.declarations.params import start_param
from bloompy.runtime import param_comparison
from bloompy.stages import partitioned
from bloompy_fs.servers import namenode_server
from bloompy_paxos import replica_server, replicated
from bloompy_paxos.state import ReplicatedState

pytestmark = pytest.mark.slow

PATIENCE_S = 60
USUAL, OTHER = 1111, 9999


class Desk(Bloom):
    quote = channel("@to, client, item")
    price = channel("@client, item -> cents")
    fee = param(USUAL)
    key = param(USUAL, private=True)
    incarnation = start_param(0, lambda start: id(start))

    @rule
    def answer(self):
        self.price <~ (row(q, cents=self.fee + self.key + self.incarnation) for q in self.quote)


class NewDesk(Desk):
    @rule
    def answer(self):
        self.price <~ (row(q, cents=self.fee) for q in self.quote)


class Totals(ReplicatedState, state=("total",)):
    cents = param(USUAL, private=True)
    key = param(USUAL, private=True)
    total = table("name -> n: int", durable=True, default=0)

    @rule
    def count(self):
        self.total <+- ((c.command, self.total[c.command].n + self.cents) for c in self.command)
        self.result <= (row(q, result=self.total[q.command].n + self.key) for q in self.query)


class Keyed(bloompy_fs.NameNode):
    key = param(USUAL, private=True)


@cache
def grouped(kind, program=Desk):
    return partitioned(program, by="quote.item") if kind == "partitions" else replicated(program)


class Members:
    """Three members of one kind, each of which a test starts with its own params."""

    def __init__(self, kind, directory, stack):
        self.kind = kind
        self.directory = directory
        self.stack = stack
        self.addresses = free_addresses(3)
        self.nodes = {}

    def start(self, number, deploy=False, program=Desk, **params):
        if number in self.nodes:
            self.nodes.pop(number).stop()
        address, store = self.addresses[number], self.directory / str(number)
        if self.kind == "ReplicatedState":
            node = replica_server(store, address, self.addresses, program=Totals, deploy=deploy, **params)
        elif self.kind.startswith("NameNode"):
            members = ("," if self.kind == "NameNode replicas" else "/").join(self.addresses)
            node = namenode_server(address, store, members=members, program=Keyed, deploy=deploy, **params)
        else:
            group = ("/" if self.kind == "partitions" else ",").join(self.addresses)
            node = Node(grouped(self.kind, program)(me=group, **params), address, store=store if self.kind == "replicas" else None, deploy=deploy)
        self.nodes[number] = node.start()
        self.stack.callback(lambda: node.error or node.stop())
        return node


@pytest.fixture
def members(kind, tmp_path):
    with ExitStack() as stack:
        yield Members(kind, tmp_path, stack)


CHANGEABLE = [("partitions", "fee"), ("partitions", "key"), ("replicas", "fee"), ("replicas", "key"), ("ReplicatedState", "key")]
DECISIVE = [("ReplicatedState", "cents")]
OF_FILES = [("NameNode partitions", "key"), ("NameNode replicas", "key")]


@pytest.mark.parametrize(("kind", "name"), CHANGEABLE + DECISIVE + OF_FILES)
def test_a_member_with_another_value_does_not_start(members, name):
    first = members.start(0)
    with pytest.raises(ParameterError, match=f"{members.addresses[0]} has another value for {name},"):
        members.start(1, **{name: OTHER})
    second = members.start(1)
    assert (first.error, second.error) == (None, None)


@pytest.mark.parametrize(("kind", "name"), CHANGEABLE + DECISIVE)
def test_the_younger_member_stops_if_they_meet_only_later(members, name, monkeypatch):
    async def nobody(*arguments):
        return {}

    monkeypatch.setattr(param_comparison, "greetings_at", nobody)
    members.start(0)
    younger = members.start(1, **{name: OTHER})
    wait_for(lambda: younger.error, "the end of the younger member", PATIENCE_S)
    with pytest.raises(ParameterError, match=f"another value for {name},"):
        younger.stop()


@pytest.mark.parametrize(("kind", "name"), CHANGEABLE)
def test_a_deploy_changes_the_value(members, name):
    for number in range(3):
        members.start(number)
    members.start(0, deploy=True, **{name: OTHER})
    members.start(1)  # A member that crashes during the deploy comes back as it was.
    for number in (1, 2):
        members.start(number, **{name: OTHER})
    members.start(0, **{name: OTHER})
    assert [node.error for node in members.nodes.values()] == [None] * 3
    with pytest.raises(ParameterError, match="--deploy"):
        members.start(0)


@pytest.mark.parametrize(("kind", "name"), DECISIVE)
def test_no_deploy_changes_a_value_on_which_the_state_depends(members, name):
    members.start(0)
    with pytest.raises(ParameterError, match="state would differ"):
        members.start(1, deploy=True, **{name: OTHER})


@pytest.mark.parametrize("kind", ["partitions"])
def test_a_version_with_other_rules_may_have_other_values(members):
    members.start(0)
    assert members.start(1, program=NewDesk, fee=OTHER).state == "running"

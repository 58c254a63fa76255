"""What newcomers write when they run their first program: each message says what to write instead."""

from __future__ import annotations

import logging
import time

import pytest

from bloompy import Bloom, Node, channel, interface, param, rule, table
from bloompy.errors import DeadLetter, ParameterError, UsageError
from bloompy.sim import Simulation
from bloompy.testing import random_faults

LOCAL = "127.0.0.1:0"


class Todo(Bloom):
    friends = param(())
    add = interface.input("text")
    task = table("text")
    tell = channel("@to, text")

    @rule
    def share(self):
        self.task <= self.add
        self.task <= (t.text for t in self.tell)
        self.tell <~ ((friend, a.text) for a in self.add for friend in self.friends)


@pytest.mark.parametrize(("method", "meant"), [("append", "insert"), ("add", "insert"), ("extend", "insert"), ("remove", "delete"), ("discard", "delete"), ("update", "upsert")])
def test_a_collection_is_no_list(method, meant):
    with pytest.raises(AttributeError, match=rf"task has no '{method}': write task\.{meant}\("):
        getattr(Todo().task, method)
    assert not hasattr(Todo().task, method)


def test_a_column_may_have_the_name_of_such_a_method():
    class Sum(Bloom):
        last = table("-> add: int")

    program = Sum()
    program.last.insert((3,))
    program.tick()
    assert program.last.add == 3


def test_an_input_cannot_delete():
    with pytest.raises(AttributeError, match="has no attribute 'remove'"):
        Todo().add.remove  # noqa: B018


def test_a_node_has_its_collections_in_its_program():
    node = Node(Todo(), listen=LOCAL)
    with pytest.raises(AttributeError, match=r"a Node has no 'add': write node\.program\.add"):
        node.add  # noqa: B018
    with pytest.raises(AttributeError, match="'Node' object has no attribute 'ad'"):
        node.ad  # noqa: B018


def test_an_address_without_a_port_is_logged(caplog):
    with caplog.at_level(logging.WARNING), Node(Todo(friends=("ben",)), listen=LOCAL) as node:
        node.program.add.insert("buy milk")
        end = time.monotonic() + 20
        while not caplog.text and time.monotonic() < end:
            time.sleep(0.01)
    assert "cannot send to 'ben': unreachable: [BLM402] 'ben' is not an address" in caplog.text


def test_the_wrong_name_of_a_param():
    with pytest.raises(ParameterError, match="no parameter 'friend'; did you mean 'friends'") as caught:
        Todo(friend=("ben",))
    assert caught.value.hint == "it declares friends"


def test_a_tuple_without_its_comma():
    with pytest.raises(ParameterError) as caught:
        Todo(friends=("ben"))
    assert caught.value.hint == "pass a tuple: friends=('ben',)"


@pytest.mark.parametrize(("there", "hint"), [((), "add it first: sim.add(Program, address)"), (("ann",), "the simulation has ann")])
def test_the_wrong_name_of_a_node(there, hint):
    sim = Simulation()
    for name in there:
        sim.add(Todo, name)
    with pytest.raises(UsageError, match="there is no node 'bem'") as caught:
        sim["bem"]
    assert caught.value.hint == hint


def test_a_forgotten_for_is_named_where_the_run_ends():
    class Shared(Todo):
        @rule
        def share(self):
            self.tell <~ ((friend, a.text) for a in self.add)  # noqa: F821

    sim = Simulation()
    sim.add(Shared, "ann").add.insert("buy milk")
    with pytest.raises(DeadLetter, match="name 'friend' is not defined") as caught:
        sim.run(for_s=1)
    place, hint, *_ = caught.value.__notes__
    assert place.startswith("in rule ")
    assert "share at " in place
    assert hint.startswith("hint: bind friend with a `for`")


@pytest.mark.parametrize("ask", [lambda sim: sim.must(False, within_s=1), lambda sim: sim.run_until(False), lambda sim: sim.always(False)])
def test_a_condition_without_lambda(ask):
    with pytest.raises(UsageError, match="False is a value, not a function") as caught:
        ask(Simulation())
    assert "`lambda:`" in caught.value.hint


def test_options_of_a_decorator():
    with pytest.raises(UsageError, match="100 is not a test") as caught:
        random_faults(100)
    assert "@random_faults(runs=100)" in caught.value.hint
    with pytest.raises(UsageError, match="has an argument 'run'") as caught:
        random_faults(run=100)
    assert caught.value.hint == "did you mean runs?"

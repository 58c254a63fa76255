"""An assignment never hides a collection or a param, but users can still keep attributes of their own on all objects."""

from unittest import mock

import pytest

from bloompy import Bloom, interface, module, param, rule, table
from bloompy.errors import UsageError
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy_paxos import replicated


class Inner(Bloom):
    kept = table("text")


class Todo(Bloom):
    LONGEST = 10
    owner_name = param("ann")
    add = interface.input("text")
    task = table("text")
    inner = module(Inner)

    def __init__(self, *arguments, **params):
        super().__init__(*arguments, **params)
        self.is_verbose = False

    @rule
    def store(self):
        self.task <= (a.text for a in self.add if len(a.text) < self.LONGEST)


def added(program, **options):
    sim = Simulation()
    node = sim.add(program, "a", **options)
    sim.run(for_s=0.1)
    return node


def running_node():
    nodes = []

    async def main(node):
        nodes.append(node)

    added(Todo, main=main)
    return nodes[0]


NODES = {
    "node": lambda: added(Todo),
    "node of main": running_node,
    "partitions": lambda: added(partitioned(Todo, by="task.text")),
    "replicas": lambda: added(replicated(Todo)),
    "replica": lambda: added(replicated(Todo)).members[0],
}
KINDS = [pytest.param(kind, marks=[pytest.mark.slow] if "replica" in kind else []) for kind in NODES]


@pytest.mark.parametrize("kind", KINDS)
def test_a_simulated_node_refuses_what_its_rules_would_not_see(kind):
    node = NODES[kind]()
    for name in ("task", "owner_name", "inner", "dead_letter"):
        with pytest.raises(UsageError, match=f"'{name}' belongs to the program"):
            setattr(node, name, "ben")
        with pytest.raises(UsageError, match=f"'{name}' belongs to the program"):
            delattr(node, name)
    node.owner_name = "ann"  # This changes nothing.
    assert (node.owner_name, list(node.task)) == ("ann", [])


@pytest.mark.parametrize("kind", ["node", "node of main"])
def test_a_simulated_node_lets_a_test_patch_an_attribute_but_not_a_constant_of_rules(kind):
    node = NODES[kind]()
    with mock.patch.object(node, "is_verbose", True):
        assert node.is_verbose is True
    assert node.program.is_verbose is node.is_verbose is False
    with pytest.raises(UsageError, match="the rules read LONGEST from the class"):
        node.LONGEST = 3


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("kind", KINDS)
def test_attributes_of_the_users_own_still_work(kind):
    node = NODES[kind]()
    for holder in (node, node.program, node.task, node.inner):
        for label in ("first", "second"):
            holder.label = label
            assert holder.label == label
        del holder.label
        assert not hasattr(holder, "label")
    node.store = "the name of a rule"
    assert node.store == "the name of a rule"

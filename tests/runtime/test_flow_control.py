"""A node leaves out the copy of a row that is still in flight, if its class asks for that."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, interface, module, rule, table
from bloompy.errors import UsageError
from bloompy.sim import Simulation

LARGE = "x" * 100_000


class Plain(Bloom):
    put = interface.input("to, key")
    moving = interface.input("node")
    note = channel("@to, key -> text")
    got = table("step, key")
    noticed = table("node")

    @rule
    def passing(self):
        self.note <~ ((p.to, p.key, LARGE) for p in self.put)
        self.got <= ((self.step, n.key) for n in self.note)
        self.noticed <= self.moving


class Careful(Plain):
    __resent__ = "note"
    __transfers__ = "moving"


class Outer(Bloom):
    inner = module(Careful)


def keys_that_arrive(program, bytes_per_s, puts):
    """Let `a` send each key to `b`, and then wait for the seconds beside it."""
    sim = Simulation()
    sender, receiver = (getattr(node, "inner", node) for node in (sim.add(program, "a"), sim.add(program, "b")))
    sim.link("a", "b").bytes_per_s = bytes_per_s
    for key, wait_s in puts:
        sender.put.insert(("b", key))
        sim.run(for_s=wait_s)
    sim.settle()
    return "".join(row.key for row in sorted(receiver.got))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "bytes_per_s", "expected"),
    [(Careful, 100_000, "xyx"), (Outer, 100_000, "xyx"), (Plain, 100_000, "xxyxx"), (Careful, float("inf"), "xxyxx")],
)
def test_a_copy_is_left_out_only_while_the_first_is_in_flight(program, bytes_per_s, expected):
    assert keys_that_arrive(program, bytes_per_s, [("x", 0.2), ("x", 0.2), ("y", 0.2), ("x", 10), ("x", 0)]) == expected


def test_the_receiver_of_a_slow_row_gets_time_to_answer():
    assert keys_that_arrive(Careful, 100_000, [("x", 1.3), ("x", 0)]) == "x"


@pytest.mark.parametrize(("fault", "expected"), [("none", [["b"], ["a"]]), ("one way", [[], ["a"]]), ("pause", [[], []]), ("crash", [[], []])])
def test_both_ends_notice_a_slow_transfer_while_the_link_and_the_nodes_work(fault, expected):
    sim = Simulation()
    sender, receiver = sim.add(Careful, "a"), sim.add(Careful, "b")
    sim.link("a", "b").bytes_per_s = 100_000
    if fault == "one way":
        sim.partition("b", "a", one_way=True)
    elif fault == "pause":
        receiver.pause(2)
    elif fault == "crash":
        receiver.crash(down_s=2)
    sender.put.insert(("b", "x"))
    sim.run(for_s=3)
    assert [[row.node for row in node.noticed] for node in (sender, receiver)] == expected


@pytest.mark.parametrize(("attribute", "names"), [("__resent__", "got"), ("__resent__", ("note", 5)), ("__transfers__", "mooving")])
def test_a_wrong_name_is_an_error(attribute, names):
    with pytest.raises(UsageError, match=rf"Wrong\.{attribute} names .* but the class has no such (channel|input)"):
        type("Wrong", (Plain,), {attribute: names, "__module__": __name__})()


def test_the_input_for_transfers_has_one_column():
    with pytest.raises(UsageError, match="names 'put', which must have just one column"):
        type("Wrong", (Plain,), {"__transfers__": "put", "__module__": __name__})()

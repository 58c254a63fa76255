"""Real nodes warn if they differ in a param of a rule over several nodes."""

import pytest

from bloompy import Bloom, Node, param, rule, scratch, table
from bloompy.runtime import Limits
from tests.runtime.waiting import until_sync


class Offers(Bloom):
    tag = param(None)
    password = param("", private=True)
    town = param("")
    link = table("@node, to")
    offer = scratch("@node, sender, is_tagged")
    home = scratch("town")

    @rule
    def offering(self):
        self.offer <= ((link.to, link.node, self.tag is not None) for link in self.link if link.to != self.password)

    @rule
    def living(self):
        self.home <= (self.town for link in self.link)


@pytest.mark.parametrize(
    ("name", "first_value", "second_value", "warns"),
    [
        ("tag", 1, 2, True),
        ("tag", ("a", frozenset({1})), None, True),
        ("tag", 1, 1.0, False),
        ("tag", len, abs, False),
        ("town", "Ulm", "Bonn", False),
        ("password", "one", "two", False),
    ],
)
def test_each_node_warns_once_of_a_plain_param_of_a_global_rule(name, first_value, second_value, warns, caplog):
    limits = Limits(recorded_bytes=0)
    with (
        Node(Offers(**{name: first_value}), listen="127.0.0.1:0", limits=limits) as first,
        Node(Offers(**{name: second_value}), listen="127.0.0.1:0", limits=limits) as second,
    ):
        first.program.link.insert((first.address, second.address))
        second.program.link.insert((second.address, first.address))
        until_sync(lambda: len(first.program.offer) and len(second.program.offer))
    warnings = [message for message in caplog.messages if "Offers.offering spans several nodes" in message]
    assert len(warnings) == (2 if warns else 0)
    assert (f"{name} is {first_value!r} at {first.address} and has another value at {second.address}" in caplog.text) == warns

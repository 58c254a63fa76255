"""Real nodes refuse each other if they differ in a param of a rule over several nodes."""

import pytest

from bloompy import Bloom, Node, param, rule, scratch, table
from bloompy.runtime import Limits
from tests.runtime.waiting import until_sync

pytestmark = pytest.mark.slow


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
    ("name", "first_value", "second_value", "is_refused"),
    [
        ("tag", 1, 2, True),
        ("tag", ("a", frozenset({1})), None, True),
        ("tag", 1, 1.0, False),
        ("tag", len, abs, False),
        ("town", "Ulm", "Bonn", False),
        ("password", "one", "two", False),
    ],
)
def test_nodes_must_agree_on_a_plain_param_of_a_global_rule(name, first_value, second_value, is_refused, caplog):
    limits = Limits(recorded_bytes=0)
    with (
        Node(Offers(**{name: first_value}), listen="127.0.0.1:0", limits=limits) as first,
        Node(Offers(**{name: second_value}), listen="127.0.0.1:0", limits=limits) as second,
    ):
        first.program.link.insert((first.address, second.address))
        second.program.link.insert((second.address, first.address))
        if is_refused:
            until_sync(lambda: f"Offers.offering spans several nodes, but its param {name} is" in caplog.text)
            assert not first.program.offer
            assert not second.program.offer
        else:
            until_sync(lambda: len(first.program.offer) and len(second.program.offer))

"""The tickets and verdicts of calls, in the forms that recordings and saved runs contain."""


import msgspec

from bloompy import Bloom, Node
from bloompy.runtime.calls.call_notices import CallNotices
from bloompy.runtime.groups.routing_channels import CallForm, Ticket


def test_tickets_with_and_without_the_fields_of_shared_replies_can_be_read():
    fields = CallForm("a", ("k",), "b", ("k",), ((0, 0),)), 1, False, [2], [3]
    earlier = b"\x95\x95\xa1a\x91\xa1k\xa1b\x91\xa1k\x91\x92\x00\x00\x01\xc2\x91\x02\x91\x03"
    sharing = b"\x97" + earlier[1:] + b"\xc3\x91\x92\x02\x01"
    assert msgspec.msgpack.decode(earlier, type=Ticket) == Ticket(*fields)
    assert msgspec.msgpack.decode(sharing, type=Ticket) == Ticket(*fields, True, ((2, 1),))
    # On a slow simulated link, the size of a ticket decides the course of a saved run.
    assert Ticket(*fields).encoded() == earlier


def test_a_verdict_of_release_0_4_0_names_the_table_that_counts_copies(monkeypatch):
    verdicts = []
    monkeypatch.setattr(CallNotices, "_take_verdict", lambda notices, number, verdict: verdicts.append(verdict))
    with Node(Bloom()) as node:
        node._driver._notices.take("call:verdict", [(node.address, 2**40, True, False, ("counts copies:balance",))])
    assert [verdict.counts_copies_in for verdict in verdicts] == ["balance"]

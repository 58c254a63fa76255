"""The tickets and verdicts of calls, in the forms that recordings and saved runs contain."""


import msgspec
import pytest

from bloompy import Bloom, Node
from bloompy.runtime.calls.call_notices import CallNotices
from bloompy.runtime.calls.reply_verdicts import Verdict
from bloompy.runtime.groups.call_channels import CALL_CHANNELS, VERDICT
from bloompy.runtime.groups.routing_channels import CallForm, Ticket


def test_tickets_with_and_without_the_fields_of_shared_replies_can_be_read():
    fields = CallForm("a", ("k",), "b", ("k",), ((0, 0),)), 1, False, [2], [3]
    earlier = b"\x95\x95\xa1a\x91\xa1k\xa1b\x91\xa1k\x91\x92\x00\x00\x01\xc2\x91\x02\x91\x03"
    sharing = b"\x97" + earlier[1:] + b"\xc3\x91\x92\x02\x01"
    assert msgspec.msgpack.decode(earlier, type=Ticket) == Ticket(*fields)
    assert msgspec.msgpack.decode(b"\x96" + earlier[1:] + b"\xc2", type=Ticket) == Ticket(*fields, False)
    assert msgspec.msgpack.decode(sharing, type=Ticket) == Ticket(*fields, True, ((2, 1),))
    # On a slow simulated link, the size of a ticket decides the course of a saved run.
    assert Ticket(*fields).encoded() == earlier


@pytest.mark.parametrize(("sent", "is_shared"), [(True, True), (False, False), (None, False)])
def test_a_verdict_of_release_0_8_0_is_read(sent, is_shared, monkeypatch):
    verdicts = []
    monkeypatch.setattr(CallNotices, "_take_verdict", lambda notices, number, verdict: verdicts.append(verdict))
    with Node(Bloom()) as node:
        row = CALL_CHANNELS[VERDICT].check(VERDICT, (node.address, 2**40, True, sent, ("counts copies:balance",)))
        node._driver._notices.take("call:verdict", [row])
    assert verdicts == [Verdict(True, is_shared, ("counts copies:balance",), counts_copies_in="balance")]

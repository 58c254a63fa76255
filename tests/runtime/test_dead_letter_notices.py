"""A server tells a caller of a failed request only when its table `dead_letter` shows the row."""
# ruff: noqa: B015

import pytest

from bloompy import Bloom, Node, channel, rule
from bloompy.errors import RequestFailed
from bloompy.runtime.calls.call_notices import CallNotices

pytestmark = pytest.mark.slow


class Divider(Bloom):
    ask = channel("@server, client, id, by")
    answer = channel("@client, id, text")

    @rule
    def divide(self):
        self.answer <~ ((a.client, a.id, "x" * (20_000_000 // a.by)) for a in self.ask)


class OneByOne(Divider):
    __batch__ = "message"


@pytest.mark.parametrize("program_class", [Divider, OneByOne])
@pytest.mark.parametrize(("by", "report"), [(0, "report_dead_letter"), (1, "report_unsendable")])
def test_the_letter_precedes_the_notice(program_class, by, report, monkeypatch):
    program = program_class()
    letters_at_notice = []
    original = getattr(CallNotices, report)

    def watched(*arguments):
        letters_at_notice.append(max(letter[0] for letter in program.dead_letter))  # Only one large letter fits at a time.
        original(*arguments)

    monkeypatch.setattr(CallNotices, report, watched)
    with Node(program, listen="127.0.0.1:0") as server, Node(program_class()) as client:
        for number in range(3):
            with pytest.raises(RequestFailed):
                client.call_sync("ask", (server.address, client.address, number, by), reply="answer", timeout_s=20)
    assert letters_at_notice == [1, 2, 3]

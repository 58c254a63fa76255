"""A node's verdicts on its replies are cached for as long as its program exists."""

from __future__ import annotations

import pytest

from bloompy import Bloom, channel, rule
from bloompy.language.ir.program import Program
from bloompy.runtime.calls import reply_verdicts
from bloompy.runtime.calls.reply_verdicts import OwnVerdicts


class Echo(Bloom):
    ask = channel("@server, client, no")
    told = channel("@client, no")

    @rule
    def answer(self):
        self.told <~ ((a.client, a.no) for a in self.ask)


def test_a_program_does_not_inherit_the_verdicts_of_a_freed_one_with_the_same_id(monkeypatch: pytest.MonkeyPatch) -> None:
    # Python may reuse the id of a freed object, but a test cannot rely on that.
    reused_id = object()
    monkeypatch.setattr(reply_verdicts, "id", lambda program: reused_id if program.name == "copy" else id(program), raising=False)
    echo = Echo.program_ir
    assert not OwnVerdicts(Program("copy", (), ())).on("ask", "told", ("no",)).is_prompt
    assert OwnVerdicts(Program("copy", echo.collections, echo.rules)).on("ask", "told", ("no",)).is_prompt

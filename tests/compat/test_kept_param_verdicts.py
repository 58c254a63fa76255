"""Members of 0.9.0 compare their params with the question "params". Its checksums and its answer keep their form."""

from __future__ import annotations

import msgspec

from bloompy.runtime.groups.program_version import value_checksum
from bloompy.runtime.param_comparison import ParamVerdict

ANSWER = b'{"differing":["fee"],"rules":7,"is_deploying":false,"age_s":1.5}'


def test_the_checksums_in_a_question_are_those_of_0_9_0():
    assert [value_checksum(value) for value in (9, "text", (1.5, None), {"a": b"b"})] == [2452976299, 378275647, 939486844, 2376357678]


def test_an_answer_has_the_form_of_0_9_0():
    verdict = ParamVerdict(["fee"], 7, False, 1.5)
    assert msgspec.json.decode(ANSWER, type=ParamVerdict) == verdict
    assert msgspec.json.encode(verdict) == ANSWER

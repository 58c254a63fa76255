"""The judge of values finds the faults that earlier releases had, if we plant them again."""

import pytest
from hypothesis import Phase, find, settings

from bloompy.errors import BloomError
from bloompy.runtime.recording import values as recorded_values
from bloompy.runtime.stores import canonical_key_bytes
from bloompy.runtime.transports.classes import column_codec, untagged_check
from bloompy.runtime.transports.classes.class_table import FieldChecks
from bloompy.runtime.transports.round_trips import RoundTrip
from bloompy.sim import node_host
from bloompy.testing.model_checker.search import vacuity
from bloompy.testing.model_checker.semantics.row_forms import RowForms
from tests.values.drawn_values import drawn_columns
from tests.values.test_forms import judge_forms
from tests.values.test_round_trips import judge_codecs, judge_places

pytestmark = pytest.mark.slow

MISTAKES = {
    "a subclass or a wrong field is not noticed": (judge_codecs, untagged_check._CheckGenerator, "_record_test", lambda *_: "True"),
    "a private field is lost": (judge_codecs, column_codec, "_is_unchanged", lambda *_: True),
    "a default of None is refused": (judge_codecs, FieldChecks, "_is_default", lambda *_: False),
    "keys do not name their classes": (judge_codecs, canonical_key_bytes, "stored_name", lambda cls: ""),
    "a message is refused only after the commit": (judge_places, node_host, "check_messages_in_ticks", lambda *_: None),
    "a recording has only the text of a mapping": (judge_places, recorded_values, "is_frozen_mapping", lambda cls: False),
    "a model accepts every value": (judge_places, vacuity, "refused_values", lambda space: ()),
    "a model encodes nothing": (judge_forms, RoundTrip, "__call__", lambda self, row: row),
    "a model merges the forms of a row": (judge_forms, RowForms, "of", lambda *_: {}),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_the_judge_finds(mistake):
    judge, *patch = MISTAKES[mistake]

    def fails(column):
        with pytest.MonkeyPatch.context() as planted:
            planted.setattr(*patch)
            try:
                judge(column)
            except (AssertionError, BloomError, pytest.fail.Exception):
                return True
        return False

    columns = drawn_columns(with_undeclared=judge is judge_forms)
    column = find(columns, fails, settings=settings(max_examples=2_000, phases=[Phase.generate], derandomize=True))
    judge(column)  # Without the mistake, the same values pass.

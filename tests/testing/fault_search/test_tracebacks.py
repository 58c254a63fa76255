"""The traceback of a failing run has only the user's frames, unless it has none of them."""

import traceback

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.errors import ClusterViolation, DeadLetter
from bloompy.testing import random_faults


class Keeper(Bloom):
    put = interface.input("value")
    tell = channel("@to, value")
    kept = table("-> value")

    @rule
    def keep(self):
        self.tell <~ (("b", p.value) for p in self.put)
        self.kept <= (t.value for t in self.tell)


@pytest.mark.slow
@pytest.mark.parametrize(("most", "kind", "has_our_frames"), [(1, DeadLetter, False), (0, ClusterViolation, True)])
def test_our_frames_stay_only_if_no_cause_has_a_line_of_the_user(most, kind, has_our_frames):
    @random_faults(runs=1)
    def test(model):
        model.add(Keeper, "a")
        model.add(Keeper, "b")
        model.input("a", "put", lambda n: (n,), times=2)
        model.always("few", lambda view: len(view["b"].kept) <= most)

    with pytest.raises(kind) as caught:
        test()
    files = [frame.filename for frame in traceback.extract_tb(caught.value.__traceback__)]
    assert any("/bloompy/sim/" in file for file in files) == has_our_frames

"""`gathering` changes its context variable only while the garbage collector is off, since CPython 3.11 could crash otherwise."""

import gc
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from bloompy.base.gc_pause import gc_disabled
from bloompy.sim.vacuity import evidence


@pytest.mark.parametrize("around", [nullcontext, gc_disabled])
def test_the_collector_is_off_during_each_change_and_as_before_otherwise(monkeypatch, around):
    was_on_during_change = []

    def note(_):
        was_on_during_change.append(gc.isenabled())

    monkeypatch.setattr(evidence, "_LEDGER", SimpleNamespace(set=note, reset=note))
    with around():
        was_on = gc.isenabled()
        with pytest.raises(KeyError), evidence.gathering():  # noqa: PT012
            assert gc.isenabled() == was_on
            raise KeyError
        assert gc.isenabled() == was_on
    assert was_on_during_change == [False, False]
    assert gc.isenabled()

"""All files of a recording agree on the time of day, unless somebody has set the clock."""

from itertools import count
from random import Random

import pytest

from bloompy.runtime.recording import recorder, writer
from tests.runtime.recording.recorded import Stepped
from tests.runtime.recording.test_files import SMALL, Shelf, run

PAUSE_S = 0.1


class Clocks:
    """Both clocks of a busy machine, which may pause the process just before or after it reads the time of day."""

    def __init__(self, monkeypatch, pauses):
        self.offset_s = 1.8e9
        self._now = 1000.0
        self._pauses = pauses
        monkeypatch.setattr(writer, "time", self)
        monkeypatch.setattr(recorder, "monotonic", self.monotonic)
        monkeypatch.setattr(recorder.GC_PAUSES, "listen", lambda listener: None)
        monkeypatch.setattr("tests.runtime.recording.recorded.monotonic", self.monotonic)

    def monotonic(self):
        self._now += 1e-5
        return self._now

    def time(self):
        self._now += PAUSE_S * self._pauses()
        time_of_day = self.monotonic() + self.offset_s
        self._now += PAUSE_S * self._pauses()
        return time_of_day


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_a_tick_has_the_same_time_in_every_window(tmp_path, monkeypatch, seed):
    random = Random(seed)
    Clocks(monkeypatch, lambda: random.random() < 0.5)
    node = Stepped(Shelf(), tmp_path, SMALL)
    run(node, 400)
    assert len(node.tape.files()) > 2
    (whole,) = node.tape.windows()
    for tick in whole.ticks[1::23]:
        (window,) = node.tape.windows(tick.start, tick.end)
        assert (window.ticks[-1].step, window.ticks[-1].start) == (tick.step, tick.start)


@pytest.mark.parametrize("moment", range(6))
def test_one_pause_does_not_shift_a_recording(tmp_path, monkeypatch, moment):
    moments = count()
    clocks = Clocks(monkeypatch, lambda: next(moments) == moment)
    node = Stepped(Shelf(), tmp_path, SMALL)
    run(node, 10)
    assert node.tape.files()[0].header.offset_s == pytest.approx(clocks.offset_s, abs=1e-4)


@pytest.mark.slow
@pytest.mark.parametrize("jump_s", [-3600, -0.5, 0.5, 3600])
def test_later_files_follow_a_clock_that_was_set(tmp_path, monkeypatch, jump_s):
    clocks = Clocks(monkeypatch, lambda: False)
    node = Stepped(Shelf(), tmp_path, SMALL)
    run(node, 10)
    clocks.offset_s += jump_s
    run(node, 390)
    first, *_, last = node.tape.files()
    assert last.header.offset_s - first.header.offset_s == pytest.approx(jump_s, abs=1e-4)

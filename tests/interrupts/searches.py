"""Interrupts each kind of search at a random moment, checks what it says, and compares its next run with an undisturbed one.

`python -m tests.interrupts.searches 0 1000` tries these seeds, and counts the wrong endings. Names of searches may follow.
"""

from __future__ import annotations

import gc
import logging
import os
import re
import signal
import sys
import traceback
from contextlib import contextmanager, suppress
from functools import cache, partial
from random import Random
from unittest import mock

from bloompy import Bloom, channel, interface, rule, table
from bloompy.base import progress_line
from bloompy.sim import Faults
from bloompy.sim.vacuity.evidence import is_gathering
from bloompy.testing import exhaustive, lineage_driven, random_faults
from bloompy.testing.confluence import check_confluence
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.fault_search.lineage import search as lineage
from bloompy.testing.histories import History, Operation, linearizable, models
from bloompy.testing.model_checker import Model
from bloompy.testing.runner_session import Session, current, install_session
from tests.interrupts.presses import Presser

BUG = "the planted bug"
SIGHTINGS = []
"""Gets an item whenever a test or a property meets the bug. From then on, the search must not lose it."""


class Tell(Bloom):
    say = interface.input("text")
    tell = channel("@to, text")
    heard = table("text")

    @rule
    def rules(self):
        self.tell <~ (("b", s.text) for s in self.say)
        self.heard <= (t.text for t in self.tell)


class First(Bloom):
    say = interface.input("text")
    first = table("text")

    @rule
    def rules(self):
        self.first <+ (s.text for s in self.say if not self.first)


def is_right(condition) -> bool:
    if not condition:
        SIGHTINGS.append(BUG)
    return bool(condition)


def start(sim) -> None:
    sim.add(Tell, "b")
    sim.add(Tell, "a").say.insert("hi")


def hears(sim) -> None:
    start(sim)
    sim.settle()
    assert is_right(len(sim["b"].heard)), BUG
    lineage.expect(sim, "b", "heard", ("hi",))


def checks_in_finally(sim) -> None:
    start(sim)
    try:
        sim.settle()
    finally:
        assert len(sim["b"].heard)


def swallows_everything(sim) -> None:
    start(sim)
    with suppress(BaseException):
        sim.settle()


def hears_at_most(model, most=1):
    model.add(Tell, "a")
    model.add(Tell, "b")
    model.input("a", "say", ("x",), ("y",))
    model.always(BUG, lambda view: is_right(len(view["b"].heard) <= most))
    return model


def exploration(most, **options):
    return hears_at_most(Model(), most).explore(**options)


def stale_read():
    operations = [Operation("ann", "write", value, start_s=2 * value, end_s=2 * value + 1) for value in range(5)]
    return linearizable(History([*operations, Operation("bob", "read", result=1, start_s=20, end_s=21)]), models.register())


HARMLESS = Faults(duplicate=0.5)
LOSSY = Faults(drop=0.5, duplicate=0.5)

SEARCHES = {
    "passing_campaign": partial(campaign, hears, runs=4, faults=HARMLESS),
    "failing_campaign": partial(campaign, hears, faults=LOSSY, processes=1),
    "workers": partial(campaign, hears, runs=20, faults=HARMLESS, processes=2),
    "checks_in_finally": partial(campaign, checks_in_finally, runs=3, faults=HARMLESS),
    "swallows_everything": partial(campaign, swallows_everything, runs=3, faults=HARMLESS),
    "passing_random_faults": random_faults(runs=4, faults=Faults())(hears),
    "failing_random_faults": random_faults(faults=LOSSY, processes=1)(hears),
    "lineage": partial(lineage.lineage_driven, hears, end_of_faults_s=1),
    "lineage_driven": lineage_driven(end_of_faults_s=1)(hears),
    "passing_model": partial(exploration, 2),
    "failing_model": partial(exploration, 1),
    "walks": partial(exploration, 1, max_states=2),
    "exhaustive": exhaustive(hears_at_most),
    "confluence": partial(check_confluence, First, {"say": [("x",), ("y",)]}),
    "history": stale_read,
}


def process_state():
    """Return the settings of the process that a search changes while it runs."""
    return {
        "collector": (gc.isenabled(), gc.get_threshold()),
        "handler": signal.getsignal(signal.SIGINT),
        "blocked signals": hasattr(signal, "pthread_sigmask") and signal.pthread_sigmask(signal.SIG_BLOCK, ()),
        "log filters": list(logging.getLogger("bloompy.node").filters),
        "progress": progress_line._WRITER.get(),
        "evidence": is_gathering(),
        "session": id(current()),
    }


@contextmanager
def leaving_no_workers():
    """Fail if a process that the block has forked is still there afterwards."""
    children = []
    real_fork = getattr(os, "fork", None)

    def fork():
        children.append(real_fork())
        return children[-1]

    with mock.patch.dict(vars(os), {"fork": fork} if real_fork else {}):
        yield
    for child in children:
        with suppress(ChildProcessError):
            os.waitpid(child, os.WNOHANG)
            raise AssertionError("a worker is left")


def ending(search, presser: Presser) -> tuple[str, bool]:
    """Run a search. Return its result or error as a text without durations, and whether it says that the user has stopped it."""
    SIGHTINGS.clear()
    stops = []
    session = install_session(Session(stop=stops.append, covered=lambda sentence: None))
    thresholds = gc.get_threshold()
    gc.set_threshold(99_999)  # The collector is on, so searches change it. But it runs too rarely to shift the moments.
    try:
        with leaving_no_workers():
            before = process_state()
            try:
                presser.__enter__()  # Its `__exit__` would enable a collector that the search has left disabled.
                if before["collector"][0]:
                    gc.enable()
                try:
                    result = search()
                finally:
                    sys.setprofile(None)
            except (Exception, KeyboardInterrupt) as error:  # The caller judges the error.
                result = error
            assert process_state() == before
    finally:
        gc.set_threshold(*thresholds)
        install_session(session)
    text = "".join(traceback.format_exception_only(result)) if isinstance(result, BaseException) else str(result)
    is_stopped = bool(stops) or isinstance(result, KeyboardInterrupt) or getattr(result, "interrupted", False)
    return re.sub(r"[\d.,e+-]+ (states/)?s\b", "…", text), is_stopped


@cache
def undisturbed(name: str) -> tuple[str, int]:
    """Return the ending of a search, and its number of moments."""
    text, _ = ending(SEARCHES[name], no_press())  # This run also compiles the rules, which later runs do not.
    assert BUG in text or "Error" not in text, text
    counter = Presser()
    assert ending(SEARCHES[name], counter) == (text, False)
    return text, counter.count


def no_press() -> Presser:
    """Return a presser that is used up, and so does not slow the search."""
    presser = Presser()
    presser.place = "nowhere"
    return presser


def check(name: str, seed: int) -> bool:
    """Interrupt a search once, and fail if it ends wrongly. Return False if the press came before the search began or after its end."""
    expected, moments = undisturbed(name)
    presser = Presser(Random(seed).randint(1, moments))
    text, is_stopped = ending(SEARCHES[name], presser)
    details = f"{name}, seed {seed}, pressed at {presser.place}:\n{text}"
    assert is_stopped == bool(presser.place), f"the interrupt got lost: {details}"
    if presser.was_held:
        assert re.search(r"\d (run|state|configuration)|[Rr]un \d|had ended", text), f"it does not say how far it came: {details}"
        assert (BUG in text) == bool(SIGHTINGS), f"a failure got lost, or was invented: {details}"
        assert "failed" in expected or "failed" not in text, f"the interrupt counts as a failure: {details}"
    assert ending(SEARCHES[name], no_press()) == (expected, False), f"the next search differs: {details}"
    return presser.was_held


def main(first: str, end: str, *names: str) -> int:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores this signal.
    turns = names or list(SEARCHES)
    seeds = range(int(first), int(end))
    wrong = 0
    outside = 0
    for seed in seeds:
        try:
            outside += not check(turns[seed % len(turns)], seed)
        except AssertionError:
            wrong += 1
            traceback.print_exc(limit=-1)
    print(f"the search ended wrongly after {wrong} of {len(seeds):,} interrupts; {outside} came before its start or after its end")
    return int(bool(wrong))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

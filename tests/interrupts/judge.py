"""Interrupts a script at a random moment, lets it go on, and compares the result with that of an undisturbed run.

`python -m tests.interrupts.judge 0 1000` tries these seeds, and counts the runs that differ. Names of scripts may follow.
A new method that changes a simulation needs `@uninterrupted`, and a line in `scripts.py`.
`python -m tests.interrupts.searches 0 1000` does the same with searches.
A new search runs in a `ProgressLine`, and gets a line in `SEARCHES`.
"""

from __future__ import annotations

import logging
import signal
import sys
import traceback
from collections import Counter
from contextlib import suppress
from functools import cache
from random import Random

from tests.interrupts import scripts
from tests.interrupts.presses import Presser
from tests.pooled_simulations import close_simulations

CHEAP_SCRIPTS = ["nodes", "coroutines", "questions", "bare_program"]
COSTLY_SCRIPTS = ["groups", "simulated_group", "store_cluster", "file_cluster", "job_cluster"]


class User:
    """Makes the calls of a script, and interrupts the call with the number `call` at a moment. Without one, it counts the moments of all.

    Attributes:
        lengths: how many moments of each call were counted.
    """

    def __init__(self, call: int | None = None, moment: int | None = None) -> None:
        self.lengths: list[int] = []
        self.presser = Presser(moment)
        self._call = call

    def repeats(self, function, *arguments, **options):
        with suppress(_Interrupted):
            return self._try(function, arguments, options)
        return function(*arguments, **options)

    def does(self, function, *arguments, **options) -> None:
        with suppress(_Interrupted):
            self._try(function, arguments, options)
            return
        if not self.presser.has_begun:
            function(*arguments, **options)

    def _try(self, function, arguments, options):
        before = self.presser.count
        try:
            if self._call not in (None, len(self.lengths)):
                return function(*arguments, **options)
            try:
                with self.presser:
                    result = function(*arguments, **options)
            except KeyboardInterrupt:
                raise _Interrupted from None
            assert not self.presser.place, "the interrupt got lost"
            return result
        finally:
            self.lengths.append(self.presser.count - before)


class _Interrupted(Exception):
    """The call has raised the KeyboardInterrupt that the user asked for."""


def play(script: str, user: User):
    try:
        return getattr(scripts, script)(user)
    finally:
        close_simulations()


@cache
def undisturbed(script: str):
    """Return the result of a script, and the number of moments in each of its calls."""
    result = play(script, User(call=-1))  # This run also compiles the rules, which later runs do not.
    user = User()
    assert play(script, user) == result
    return result, user.lengths


def difference(script: str, seed: int) -> str:
    """Interrupt a script once, and return what went wrong, or ""."""
    expected, lengths = undisturbed(script)
    random = Random(seed)
    while True:
        # Half of the presses choose among the calls evenly, or they would hardly ever hit a short one.
        [call] = random.choices(range(len(lengths)), random.choice([lengths, None]))
        user = User(call, random.randint(1, lengths[call]))
        try:
            problem = "" if play(script, user) == expected else "the result differs"
        except (Exception, KeyboardInterrupt):  # Any error after the press is a finding.
            if not user.presser.place:
                raise
            problem = traceback.format_exc(limit=-4)
        if signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
            problem = "the handler was not restored"
        if user.presser.place:  # Otherwise a cache has made the call shorter than it was.
            return problem and f"{script}, seed {seed}, call {call}, pressed at {user.presser.place}: {problem}"


def main(first: str, end: str, *names: str) -> int:
    logging.disable(logging.WARNING)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores this signal.
    turns = names or 5 * CHEAP_SCRIPTS + COSTLY_SCRIPTS
    tried, differing = Counter(), Counter()
    for seed in range(int(first), int(end)):
        script = turns[seed % len(turns)]
        tried[script] += 1
        if problem := difference(script, seed):
            differing[script] += 1
            print(problem, flush=True)
    for script in tried:
        print(f"{script}: {differing[script]} of {tried[script]}")
    print(f"the run differed after {differing.total()} of {tried.total():,} interrupts")
    return int(bool(differing))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

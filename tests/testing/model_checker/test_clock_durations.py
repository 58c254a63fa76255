"""The warning about coarse steps names the durations that a step jumps over, and no factor or divisor."""

from __future__ import annotations

import pytest

from bloompy import exec_source
from bloompy.testing.model_checker import Model

pytestmark = pytest.mark.slow

PROGRAM = """
from bloompy import Bloom, interface, param, periodic, rule, table

TERM = 120

class Lease(Bloom):
    lease_s = param(120.0)
    parts = param(7)
    grant = interface.input("tries, wait, wait_s")
    held = table("tries, wait, wait_s -> since")
    due = table("tries")
    beat = periodic(30.0)

    @rule
    def renew(self):
        self.held <+ ((g.tries, g.wait, g.wait_s, self.now) for g in self.grant)
        self.due <= (h.tries for _ in self.beat for h in self.held if {condition})
"""

# Each condition, and the duration in it that is no multiple of 30 s.
CONDITIONS = {
    "self.now >= h.since + self.lease_s / 2": None,
    "self.now >= h.since + self.lease_s // 4": None,
    "self.now >= h.since + 2 * self.lease_s": None,
    "self.now >= h.since + self.lease_s * 0.75": None,
    "self.now >= h.since + self.lease_s * self.parts": None,
    "self.now >= h.since + self.lease_s / 7 * 7": None,
    "self.now >= h.since + (self.lease_s - 30) / 3": None,
    "self.now >= h.since + TERM / 2": None,
    "self.now >= h.since + h.wait / 2": None,
    "self.now >= h.since + 2 * h.wait_s": None,
    "self.now >= h.since + self.lease_s * 2 ** h.tries": None,
    "self.now >= h.since + (h.tries + 1) * self.lease_s / 2": None,
    "self.now >= h.since + min(self.lease_s, h.wait) / 2": None,
    "self.now >= h.since + 2 * max(self.lease_s, h.wait)": None,
    "2 * (self.now - h.since) >= self.lease_s": None,
    "(self.now - h.since) / self.lease_s >= 0.5": None,
    "(self.now - h.since) * 1000 >= 60_000": None,
    "self.now >= h.since + self.lease_s / 7": "lease_s / 7 = 17.1429 s in Lease.renew",
    "self.now >= h.since + self.lease_s / 60": "lease_s / 60 = 2 s in Lease.renew",
    "self.now >= h.since + self.lease_s // 7": "lease_s // 7 = 17 s in Lease.renew",
    "self.now >= h.since - 0.1 * self.lease_s": "0.1 * lease_s = 12 s in Lease.renew",
    "self.now >= h.since + self.lease_s / self.parts": "lease_s / parts = 17.1429 s in Lease.renew",
    "self.now >= h.since + TERM / 8": "TERM / 8 = 15 s in Lease.renew",
    "self.now >= h.since + min(self.lease_s, h.wait) / 8": "lease_s / 8 = 15 s in Lease.renew",
    "self.now >= h.since + h.tries * self.lease_s / 8": "lease_s / 8 = 15 s in Lease.renew",
    "any(self.now >= o.since + self.lease_s / 8 for o in self.held)": "lease_s / 8 = 15 s in Lease.renew",
    "8 * (self.now - h.since) >= self.lease_s": "lease_s / 8 = 15 s in Lease.renew",
    "(self.now - h.since) * 1000 >= 1500": "1500 / 1000 = 1.5 s in Lease.renew",
    "self.now >= h.since + self.lease_s / 2 + 5": "the constant 5 in Lease.renew",
    "self.now >= h.since + self.parts": "parts=7",
    "self.now >= h.since + h.tries * 45": "the constant 45 in Lease.renew",
    "self.now // 45 > h.since": "the constant 45 in Lease.renew",
    "self.now % 45 > h.since": "the constant 45 in Lease.renew",
    "int(self.now / 45) > h.since": "the constant 45 in Lease.renew",
}


@pytest.mark.parametrize(("condition", "skipped"), CONDITIONS.items())
def test_the_doubt_names_the_real_duration(condition, skipped):
    model = Model(until_s=30, allow="batch")
    model.add(exec_source(PROGRAM.format(condition=condition), {})["Lease"], "a")
    model.input("a", "grant", (1, 60, 60))
    model.always("few", lambda view: len(view["a"].due) < 2)
    result = model.explore()
    assert (result.complete, result.counterexample) == (True, None)
    named = [doubt.message.partition("may compare the clock with ")[2] for doubt in result.doubts if "in steps of 30 s" in doubt.message]
    assert named == ([skipped] if skipped else [])

"""A replay token has only the seed of its generated work, so the same seed must draw the same work in every later release.

The programs are here, and not shared with other tests, because a change of them would change what the tokens mean.
"""

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.testing import random_faults, replay
from bloompy.testing.fault_search.random_clients import Ask


class Notes(Bloom):
    add = channel("@server, client, no -> text")
    added = channel("@client, no")
    post = interface.input("text")
    note = table("no -> text")

    @rule
    def keep(self):
        self.note <+ ((len(self.note), a.text) for a in self.add)
        self.note <+ ((len(self.note), p.text) for p in self.post)
        self.added <~ ((a.client, a.no) for a in self.add)


def ask(client, number, function, argument):
    return Ask("add", ("s", client, number, argument), "added")


def texts(node):
    return [row.text for row in sorted(node.note)]


@random_faults
def constant_inputs(model):
    model.add(Notes, "s")
    model.input("s", "post", "x", times=None)
    model.input("s", "post", "y", times=2)
    model.input("s", "post", "z", times=None)
    model.always("no yzx", lambda view: "yzx" not in "".join(texts(view["s"])))


def generated(model):
    model.add(Notes, "s")
    model.add(Notes, "ann")
    model.input("s", "post", "x", times=None)
    model.input("s", "post", lambda n: f"p{n}", times=None)
    model.client("ann", [("add", lambda n: f"n{n}"), ("add", "same")], ask, may_time_out=True, times=None)
    model.always("few", lambda view: len(view["s"].note) < 12)


# Release 0.8.0 has printed this one. It skips inputs by their positions, among five copies of each that has `times=None`.
FIVE_COPIES = "bloompy1:eNqLNtWJjlZKKUosV9KJNozVMTQ3MDSN1YlWKs7OLIAIlRSVpiKJGGGIGGOImGKImGOIWGCIWGKIGGJabwizPzYWAL8dPBo"

# These are from when the decisions "work", "due", "timeout" and "livelock" were new.
BY_TIMETABLE = "bloompy1:eNqLNtCJjlYqyEmsVNKJVirPL8pWitUxigWyU4oSy4FihrE65rGxsQD5BQwW"
IN_VOLLEYS = "bloompy1:eNplzEsKgCAURuG93PFPXHtArUXuQMhBVCqmRLsPIyhwej44mqE1hc1cBE2njysJesHX5mwJo4Cb9p_Tsluf00s8FJujD8WMcwQ6CEqQYrbVbnp2quqKC3QicgNovCwg"
LIVELOCK = "bloompy1:eNqLNtCJjlYqyEmsVNKJVsrJLEvNyU_OVorVMdAzjdVByJTnF4FEDUFiKUWJ5UAxINs8NjYWAKyTFDM"


def test_a_run_of_0_8_0_keeps_its_five_copies():
    outcome = replay(constant_inputs, FIVE_COPIES)
    assert (outcome.failed, texts(outcome.sim["s"]), outcome.sim.now) == (True, ["y", "z", "x"], 2.073)


@pytest.mark.parametrize(
    ("token", "notes"),
    [(BY_TIMETABLE, "p2 same p1 same p3 p5 p10 same p12 n17 p11 same"), (IN_VOLLEYS, "n9 same p1 x x x x x x same n12 same")],
    ids=["by timetable", "in volleys"],
)
def test_a_kept_seed_draws_the_same_work(token, notes):
    assert texts(replay(random_faults(generated), token).sim["s"]) == notes.split()


def test_a_kept_livelock_ends_its_run():
    outcome = replay(random_faults(generated), LIVELOCK)
    assert (outcome.failed, outcome.sim.now) == (False, 0.5)

"""A replay token of a run with our servers still opens, and says if their rules have changed."""

from __future__ import annotations

import warnings

import pytest

from bloompy import Bloom, table
from bloompy.testing.fault_search.running import replay, run_once
from bloompy.testing.fault_search.server_rules import checksum_of_code
from bloompy_paxos import ReplicatedKeyValueStore, replicated

WITHOUT_CHECKSUMS = "bloompy1:eNqLNteJjo0FAAYTAdQ"
"""A run with the seed 7 and no faults, as release 0.3.0 writes it."""
WITH_OTHER_CHECKSUM = "bloompy1:eNqLNteJjtWpVkrKyc_PLaiML0isyC9WsjKsjQUAeGgJMw"
"""The same run, with the checksum 1 for the rules of the log."""


class Notes(Bloom):
    note = table("text", durable=True)  # A text that the node keeps.


def own_protocol(sim):
    sim.add(Notes, "a")
    sim.run(for_s=0.1)


def store(sim):
    sim.add(ReplicatedKeyValueStore, "a", members=("a",))
    sim.run(for_s=0.1)


def group(sim):
    sim.add(replicated(Notes), "a")
    sim.run(for_s=0.1)


@pytest.mark.slow
@pytest.mark.parametrize("test", [store, group])
@pytest.mark.parametrize("token", [WITHOUT_CHECKSUMS, WITH_OTHER_CHECKSUM])
def test_a_replay_that_passes_with_other_rules_says_so(test, token):
    with pytest.warns(UserWarning, match="the rules of bloompy_paxos have changed"):
        outcome = replay(test, token)
    assert str(outcome) == "seed 7: passed"


@pytest.mark.slow
@pytest.mark.parametrize("test", [own_protocol, store, group])
def test_a_new_token_gives_no_warning(test):
    with warnings.catch_warnings(action="error", category=UserWarning):
        assert not replay(test, run_once(test).word).failed


def test_the_token_of_a_users_own_protocol_has_no_checksums():
    assert run_once(own_protocol, seed=7).word == WITHOUT_CHECKSUMS


RULES = """
class Counter(Bloom):
    total = table("-> count")

    @rule
    def add(self):
        self.total <+- ((t.count + 1,) for t in self.total if f"{t.count:>3}" != "  9")
"""


@pytest.mark.parametrize(
    "sources",
    [
        [RULES + "# A comment.\n"],
        ["import math\nfrom os import path\n" + RULES],
        ["if TYPE_CHECKING:\n    from os import path\n" + RULES],
        [RULES.replace("add(self):", 'add(self):\n        """Count."""\n        import math')],
        [RULES.replace('count")', 'count")\n    """The count so far."""')],
        [RULES.replace("((t.count", "(\n(t.count").replace('"-> count"', "'-> count'")],
        [RULES + '    __parts__ = {"Counting": ("Counter", "Counts to nine.")}\n'],
        ['"""A new folder."""', RULES],
    ],
)
def test_an_edit_that_changes_no_rule_keeps_the_checksum(sources):
    assert checksum_of_code(sources) == checksum_of_code([RULES])


@pytest.mark.parametrize(("old", "new"), [("+ 1", "+ 2"), ("<+-", "<+"), ("-> count", "count"), ("    @rule\n", ""), (">3", ">4")])
def test_an_edit_of_a_rule_changes_the_checksum(old, new):
    assert checksum_of_code([RULES.replace(old, new)]) != checksum_of_code([RULES])


def test_the_checksum_is_the_same_under_every_python():
    assert checksum_of_code([RULES]) == 1591600529

"""Defining a subclass of a server refuses local causes, and warns of lost updates. `servers.txt` has the cases."""

import warnings
from pathlib import Path

import pytest

from bloompy import exec_source
from tests.misleading import misleading_rules_accepted

CASES = dict(case.strip().split("\n", 1) for case in Path(__file__).with_name("servers.txt").read_text(encoding="utf-8").split("\n== ")[1:])
NAMENODE = """\
from bloompy_fs import NameNode, namenode_class
from bloompy_fs.extending import ANYONE, OWNER, SOMETHING, read, write
WRITES = ("mkdir", "rm")
class Mine(NameNode, local="mine"):
    to_mark = write(SOMETHING, needs=ANYONE)
    to_seal = write(SOMETHING, needs=OWNER)
    to_look = read(SOMETHING, needs=ANYONE)
"""
HEADS = {
    "Store": 'from bloompy_paxos import ExtensibleStore\nclass Mine(ExtensibleStore, state="my_sum", local="mine"):\n',
    "Machine": 'from bloompy_paxos import ReplicatedKeyValueStore\nclass Mine(ReplicatedKeyValueStore, state="my_sum", local="mine"):\n    __batch__ = "all"\n',
    "Names": NAMENODE,
    "FastNames": f"{NAMENODE}    ONE_WRITE_PER_TICK = False\n",
    "Jobs": "from bloompy_mr import ExtensibleJobTracker\nclass Mine(ExtensibleJobTracker):\n",
    "Plain": 'class Mine(Bloom):\n    __batch__ = "all"\n',
}
DECLARATIONS = """\
    my_sum = table("key -> n", durable=True, default=0)
    mine = table("key -> n", durable=True)
    cache = table("key -> n")
    view = scratch("key -> n")
    daily = periodic(86_400)
    gossip = channel("@to, key")

    def is_late(self):
        return self.now > 9

    @rule
    def my_rules(self):
"""


def reports_of(server, body, rest=""):
    """Define the class with these lines in its method. Return the text of each error and warning, with the index of its line."""
    head = f"from bloompy import *\n{HEADS[server]}{DECLARATIONS}"
    with warnings.catch_warnings(record=True, action="always") as caught, misleading_rules_accepted() as errors:
        exec_source(head + "".join(f"        {line}\n" for line in body) + rest)
    reports = [(each.lineno, str(each.message)) for each in caught if each.category in (SyntaxWarning, RuntimeWarning)]
    assert all("both see the old" in text for _, text in reports)
    reports += {(error.lineno, f"{error.message}; {error.hint}") for error in errors}
    return sorted((line - head.count("\n") - 1, text) for line, text in reports)


@pytest.mark.slow
@pytest.mark.parametrize("title", CASES)
def test_a_subclass_gets_exactly_the_marked_reports(title):
    lines = [line.partition("  => ") for line in CASES[title].splitlines()]
    expected = {index: text for index, (_, _, text) in enumerate(lines) if text}
    actual = reports_of(title.partition(":")[0], [code for code, _, _ in lines])
    assert [index for index, _ in actual] == [*expected], actual
    for index, text in actual:
        assert expected[index] in text


@pytest.mark.slow
def test_subclasses_and_shapes_do_not_repeat_a_warning():
    body = ["self.my_sum <+- ((t.user, self.my_sum[t.user].n + 1) for t in self.to_mark if t in self.allowed)"]
    rest = "class More(Mine):\n    pass\nnamenode_class(More, replicated=True, partitioned=True)\n"
    assert len(reports_of("FastNames", body, rest)) == 1


def test_a_subclass_that_feeds_an_inherited_counter_gets_the_warning():
    body = ["self.my_sum <+- ((0, self.my_sum[0].n + 1) for v in self.view)"]
    rest = "class Served(Mine):\n    @rule\n    def serve(self):\n        self.view <= ((g.key, 1) for g in self.gossip)\n"
    assert reports_of("Plain", body) == []
    [(line, text)] = reports_of("Plain", body, rest)
    assert line == 0
    assert "both see the old my_sum" in text


@pytest.mark.slow
def test_the_clock_behind_a_function_is_refused_at_the_first_instance():
    rest = "import time\ndef stamp():\n    return time.time()\nMine()\n"
    [(line, text)] = reports_of("Names", ["self.my_sum <+- ((t.path, stamp()) for t in self.to_mark if t in self.allowed)"], rest)
    assert line == 0
    assert "time.time" in text

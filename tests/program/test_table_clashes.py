"""Two unrelated base classes that each declare and write an equal table are refused, unless some class says that they share it."""

import subprocess
import sys
from itertools import product
from textwrap import dedent

import cloudpickle
import pytest

from bloompy import exec_source
from bloompy.errors import MisleadingRule
from bloompy.program.table_clashes import table_clashes
from tests.program.our_programs import our_programs

SEEN = "seen = table('id')"
WRITES = {
    "insert": "@rule\n def NAME(self): self.seen <= [1]",
    "deferred insert": "@rule\n def NAME(self): self.seen <+ [1]",
    "upsert": "@rule\n def NAME(self): self.seen <+- [1]",
    "delete": "@rule\n def NAME(self): self.seen <- [1]",
    "bootstrap": "@bootstrap\n def NAME(self): self.seen <= [1]",
    "helper": "def _NAME(self): self.seen <= [1]\n @rule\n def NAME(self): self._NAME()",
}
READS = {
    "nothing": "pass",
    "read": "NAME_copy = scratch('id')\n @rule\n def NAME(self): self.NAME_copy <= self.seen",
    "invariant": "@invariant\n def NAME(self): assert len(self.seen) < 9",
}


def mixin(header, declaration=SEEN, use=WRITES["insert"]):
    """Return the source of a class, such as "A(Bloom)"."""
    return f"class {header}:\n {declaration}\n {use.replace('NAME', 'use_' + header.partition('(')[0].lower())}\n"


def refusals_of(source):
    try:
        exec_source(f"from bloompy import *\n{source}")
    except MisleadingRule as first:
        return [error.message for error in (first, *first.others)]
    return []


def clash(first, second, subclass, table="seen"):
    return f"{first} and {second} each declare and write the table {table!r}, so they share its rows in {subclass}"


A = mixin("A(Bloom)")
B = mixin("B(Bloom)")
BOTH = "class Both(A, B): pass\n"


@pytest.mark.slow
def test_both_classes_must_write():
    for (first, first_use), (second, second_use) in product((WRITES | READS).items(), repeat=2):
        source = mixin("A(Bloom)", use=first_use) + mixin("B(Bloom)", use=second_use) + BOTH
        assert refusals_of(source) == [clash("A", "B", "Both")] * (first in WRITES and second in WRITES), (first, second)


KINDS = {
    "table('id', durable=True)": ("<= [1]", True),
    "lattice.lmax()": ("<= 1", True),
    "scratch('id')": ("<= [1]", False),
    "interface.output('id')": ("<= [1]", False),
    "channel('@to')": ("<~ ['b']", False),
}


@pytest.mark.parametrize("kind", KINDS)
def test_only_collections_that_keep_their_rows_clash(kind):
    statement, is_table = KINDS[kind]
    parts = f"seen = {kind}", f"@rule\n def NAME(self): self.seen {statement}"
    assert refusals_of(mixin("A(Bloom)", *parts) + mixin("B(Bloom)", *parts) + BOTH) == [clash("A", "B", "Both")] * is_table


BASE = mixin("Base(Bloom)", use="pass")
MIGRATES = "NAME_rows = table('id', durable=True)\n @migration\n def NAME(self): self.NAME_rows <= [1]"
HIERARCHIES = {
    "declared in a common base": (BASE + mixin("A(Base)", "pass") + mixin("B(Base)", "pass") + BOTH, []),
    "repeated below a common base": (BASE + mixin("A(Base)") + mixin("B(Base)") + BOTH, []),
    "declared in the subclass": (A + B + mixin("Both(A, B)", use="pass") + "class Next(Both, Bloom): pass", []),
    "one extends the other": (A + mixin("B(A)") + "class Both(B, A): pass", []),
    "one declaration in both": (A + mixin("B(Bloom)", "seen = A.seen") + BOTH, []),
    "only the subclass writes": (mixin("A(Bloom)", use="pass") + B + mixin("Both(A, B)", "pass"), []),
    "the writer is overridden": (A + B + "class Both(A, B):\n @rule\n def use_a(self): pass", []),
    "modules": (A + B + "class Both(Bloom):\n a = module(A)\n b = module(B)", []),
    "the table of migrations": (mixin("A(Bloom)", "pass", MIGRATES) + mixin("B(Bloom)", "pass", MIGRATES) + BOTH, []),
    "a common base without it": ("class Base(Bloom): pass\n" + mixin("A(Base)") + mixin("B(Base)") + BOTH, [clash("A", "B", "Both")]),
    "a subclass of one writes": (BASE + mixin("A(Base)", "pass") + B + BOTH, [clash("Base", "B", "Both")]),
    "super keeps the writer": (A + B + "class Both(A, B):\n @rule\n def use_a(self): super().use_a()", [clash("A", "B", "Both")]),
    "a plain mixin between": (A + B + "class Plain: pass\nclass Both(A, Plain, B): pass", [clash("A", "B", "Both")]),
    "three classes": (A + B + mixin("C(Bloom)") + "class All(A, B, C): pass", [clash("A", "B", "All")]),
    "a third joins two that share": (
        A + B + mixin("Both(A, B)", use="pass") + mixin("C(Bloom)") + "class All(Both, C): pass",
        [clash("A", "C", "All")],
    ),
}


@pytest.mark.parametrize("case", HIERARCHIES)
def test_a_declaration_above_or_below_both_classes_says_that_they_share_the_table(case):
    source, expected = HIERARCHIES[case]
    assert refusals_of(source) == expected


@pytest.mark.slow
def test_each_run_refuses_a_table_of_ours_although_our_rules_come_from_the_disk(tmp_path):
    source = dedent("""\
        from bloompy import Bloom, rule, table
        from bloompy_mr.boom import BoomJobTracker

        class Mine(Bloom):
            job = table(str(BoomJobTracker.job.schema), durable=True)

            @rule
            def forget(self):
                self.job <- self.job

        class Both(Mine, BoomJobTracker): pass

        Both().tick()
    """)
    (tmp_path / "mine.py").write_text(source)
    for _ in range(2):
        stderr = subprocess.run([sys.executable, "mine.py"], cwd=tmp_path, capture_output=True, text=True, check=False).stderr
        assert 'mine.py", line 5' in stderr
        assert "InheritanceConflict: [BLM103] Mine.job collides with bloompy's" in stderr


@pytest.mark.slow
def test_a_worker_that_receives_the_class_by_value_accepts_it():
    source = "from bloompy import *\n" + A + B + mixin("Both(A, B)", use="pass")
    pickled = cloudpickle.dumps(exec_source(source, {"__name__": "__main__"})["Both"])
    load = "import pickle, sys; pickle.load(sys.stdin.buffer)().tick()"
    subprocess.run([sys.executable, "-c", load], input=pickled, check=True)


@pytest.mark.slow
def test_our_own_classes_have_no_clash():
    # A class of ours skips all checks once its rules are cached, so we don't wait for the error.
    assert [clash for program in our_programs() for clash in table_clashes(program)] == []

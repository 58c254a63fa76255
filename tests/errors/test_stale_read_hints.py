"""A read below a change is refused even if the change is in a branch, and the lines in the hint are the corrected program."""

import re
from textwrap import dedent, indent

import pytest

from bloompy import exec_source
from bloompy.errors import MisleadingRule

HEAD = """
from bloompy import *

class Bank(Bloom):
    account = table("name -> cents", default=0)
    total = table("-> cents", default=10)
    take = interface.input("name, cents")
    receipt = table("left")

    def left_in_total(self):
        return self.total.cents

    @rule
    def pay(self):
        for t in self.take:
"""

# Ann has 10 cents, and asks for 7. Each case has the receipts for the old rows and for the new value, or None if the hint shows no lines.
CASES = {
    "below a branch": (
        """
        if self.account[t.name].cents >= t.cents:
            self.account <+- (t.name, self.account[t.name].cents - t.cents)
        self.receipt <+ (self.account[t.name].cents,)
        """,
        {10},
        {3},
    ),
    "below a branch that isn't taken": (
        """
        if t.cents > 100:
            self.total <+- (0,)
        self.receipt <+ (self.total.cents,)
        """,
        {10},
        {10},
    ),
    "directly below": (
        """
        self.total <+- (self.total.cents - t.cents,)
        self.receipt <+ (self.total.cents + self.total.cents,)
        """,
        {20},
        {6},
    ),
    "below an elif, over several lines": (
        """
        if t.name == "zoë":
            pass
        elif t.cents > 0:
            self.account <+- row(name=t.name, cents=10
                                                    - t.cents)
        self.receipt <+ (len("zoë") * 0
                         + self.account[t.name].cents,)
        """,
        {10},
        {3},
    ),
    "in an elif": (
        """
        if t.cents > 0:
            self.total <+- (t.cents,)
        if t.name == "bob":
            pass
        elif self.total.cents % 2:
            self.receipt <+ (1,)
        """,
        set(),
        {1},
    ),
    "below two changes": (
        """
        if t.cents > 5:
            self.total <+- (t.cents,)
        else:
            self.total <+- (-t.cents,)
        self.receipt <+ (self.total.cents,)
        """,
        {10},
        None,
    ),
    "below a deletion": (
        """
        if t.cents > 0:
            self.account <- (t.name,)
        for a in self.account:
            self.receipt <+ (a.cents,)
        """,
        {10},
        None,
    ),
    "below a loop": (
        """
        for cents in [t.cents]:
            self.total <+- (cents,)
        self.receipt <+ (self.total.cents,)
        """,
        {10},
        None,
    ),
    "by a key that the branch doesn't know": (
        """
        if t.cents > 0:
            self.account <+- (t.name, 0)
        name = t.name
        self.receipt <+ (self.account[name].cents,)
        """,
        {10},
        None,
    ),
    "in a helper": (
        """
        if t.cents > 0:
            self.total <+- (t.cents,)
        self.receipt <+ (self.left_in_total(),)
        """,
        None,
        None,
    ),
}


def receipts_of(body):
    bank = exec_source(HEAD + indent(body, " " * 12))["Bank"]()
    bank.account.insert(("ann", 10))
    bank.take.insert(("ann", 7))
    bank.tick()
    bank.tick()
    return {left for (left,) in bank.receipt}


def completed(excerpt, body):
    """Do what a reader does with the lines of a hint: restore those that it leaves out, which in our cases are all of two kinds."""
    lines = dedent(excerpt).replace("...\n", "    pass\n").splitlines()
    if lines[0].startswith("old_"):  # These lines replace the last statement.
        last_statement = max(match.start() for match in re.finditer(r"^(?!elif|else)\w", body, re.MULTILINE))
        lines.insert(0, body[:last_statement])
    if lines[-1].endswith(":"):
        lines.append(body.splitlines()[-1])
    return "\n".join(lines) + "\n"


@pytest.mark.slow
@pytest.mark.parametrize("title", CASES)
def test_the_lines_in_the_hint_give_each_meaning(title):
    body, *expected = CASES[title]
    body = dedent(body).lstrip()
    with pytest.raises(MisleadingRule, match="still has its old rows here") as caught:
        receipts_of(body)
    remark, *meanings = caught.value.hint.split("\nIf you mean ")
    assert "the order of the lines matters only to this check" in remark
    excerpts = [meaning.partition(":\n")[2] for meaning in meanings]
    assert [receipts_of(completed(excerpt, body)) if excerpt else None for excerpt in excerpts] == expected


def test_the_read_may_move_above_the_change():
    *branch, read = dedent(CASES["below a branch"][0]).strip().splitlines(keepends=True)
    assert receipts_of("".join([read, "\n", *branch])) == {10}


def test_a_name_for_the_old_value_may_come_from_a_helper():
    body = dedent(CASES["in a helper"][0]).replace("self.receipt <+ (self.left_in_total(),)", "old_left = self.left_in_total()")
    assert receipts_of(f"{body}self.receipt <+ (old_left,)\n") == {10}

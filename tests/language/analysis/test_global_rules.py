"""Rules over several nodes: judged and drawn as they were written, and printed as the rules that they became."""

from __future__ import annotations

import pytest
from attrs import evolve

from bloompy import Bloom, channel, interface, periodic, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.language.analysis.became import became
from bloompy.language.analysis.checking import check
from bloompy.stages import declared
from bloompy.testing.confluence import check_confluence, runs_of


class Reaching(Bloom):
    link = table("@node, to")
    reach = scratch("@node, to")
    beat = periodic(1.0)
    tell = channel("@to, sender")
    asked = interface.input("to")
    found = scratch("to")

    @rule
    def reaching(self):
        self.reach <= ((l.node, l.to) for l in self.link)
        self.reach <= ((l.node, r.to) for l in self.link for r in self.reach if r.node == l.to)

    @rule
    def looking(self):
        self.found <= ((r.to,) for r in self.reach if r.to != "a")


class Telling(Reaching):
    @rule
    def telling(self):
        self.tell <~ ((r.to, self.me) for r in self.reach)


def test_a_view_over_several_nodes_is_no_point_of_order_by_itself():
    report = check(Reaching)
    assert report.confluent, report
    assert not [name for name in report.natures.of if name.startswith("mirror.") or name.endswith(("_copy", "_best"))]
    assert [one.rule.label for one in report.rules] == ["Reaching.reaching", "Reaching.reaching", "Reaching.looking"]


def test_to_send_what_it_says_on_the_way_is_one():
    [point] = check(Telling).points
    assert (point.kind, point.collection, [one.label for one in point.seen]) == ("remote", "reach", ["Telling.telling"])
    assert "derives reach from rows of other nodes" in str(check(Telling))


def test_the_picture_has_the_rules_as_written():
    arrows = {(arrow.start, arrow.end) for arrow in Telling.dataflow().arrows}
    assert arrows == {("link", "reach"), ("reach", "reach"), ("reach", "found"), ("reach", "tell (sent)")}


def test_the_rules_that_a_program_became_are_printed():
    found = became(Reaching, "reach")
    first, second = found.statements
    assert second.text == "self.reach <= ((l.node, r.to) for l in self.link for r in self.reach if r.node == l.to)"
    assert any(text.startswith("self.mirror.show <= ((l.to, 'reach?'") for text in second.made)
    assert "2 of them became" in str(found)
    assert f"  became\n    {first.made[0]}" in str(found)
    assert "<details><summary>became" in found._repr_html_()


def test_without_other_nodes_rules_are_printed_as_they_stand():
    [one] = became(Reaching, "looking").statements
    assert one.made == ()


def test_a_part_that_there_is_not_is_named():
    with pytest.raises(UsageError, match="no rules for 'rech'") as error:
        became(Reaching, "rech")
    assert "reach" in error.value.hint


def test_a_rule_that_still_stands_did_not_become_another():
    def copied(program):
        program = declared(program, "copy", "scratch", "to")
        return evolve(program, rules=(*program.rules, *(evolve(one, head="copy") for one in program.rules if one.label == "Counted.reaching")))

    class Counted(Reaching, stages=[copied]):
        @rule
        def reaching(self):
            self.found <= ((x.to,) for x in self.link if x.node == self.me)

    [one] = became(Counted, "reaching").statements
    assert (one.stands, len(one.made)) == (True, 1)
    assert "  and, made of it\n    self.copy <= " in str(became(Counted, "reaching"))


@pytest.mark.slow
def test_runs_are_compared_by_what_the_program_says():
    found = check_confluence(Reaching, {"link": [("a", "b"), ("b", "c")]}, nodes=("a", "b"), runs=5)
    assert found.difference is None
    assert not [name for one in runs_of(Reaching, {}, nodes=("a", "b"), runs=1) for _, name in one.outcome.tables if "mirror" in name]

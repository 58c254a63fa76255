"""The report of a check: what it says, accepts and shows."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from bloompy import Bloom, channel, exec_source, interface, module, rule, scratch, table
from bloompy.errors import UsageError
from bloompy.language.analysis.checking import check
from tests.language.analysis import carts


def test_a_confluent_program_is_said_to_be_so():
    report = check(carts.Votes)
    assert report.confluent
    assert report.ok
    assert "Confluent: the order, grouping and repetition" in str(report)


def test_a_point_is_shown_with_its_line_its_way_a_reason_and_a_remedy():
    report = check(carts.Destructive)
    assert not report.ok
    shown = str(report)
    assert shown.startswith("Destructive: 2 points of order, 0 warnings")
    lines = Path(carts.__file__).read_text().splitlines()
    line = 1 + next(number for number, text in enumerate(lines) if "self.held <- self.remove" in text)
    assert f"carts.py:{line}: deletes from held" in shown
    assert "      self.held <- self.remove\n      ^^^^^^^^^^^^\n      via: remove\n" in shown
    assert "for h in self.held if h.cart == c.cart)\n                                                    ^^^^^^^^^^^^^^\n" in shown
    assert "tombstones" in shown


def test_conflicts_alone_are_said_to_be_less():
    assert "The order of messages can only cause a KeyConflict" in str(check(carts.Store))


@pytest.mark.parametrize(
    "name", ["held", "sell", "Destructive.sell", "held@sell", "held@Destructive.sell"]
)
def test_points_are_accepted_by_collection_rule_or_both(name):
    report = check(carts.Destructive, [name])
    assert [one.kind for one in report.points] == ([] if name == "held" else ["deletion"])
    assert report.unused == ()
    assert len(report.accepted) == 2 - len(report.points)


def test_accepting_all_ends_well_and_keeps_the_reasons():
    report = check(carts.Destructive, {"held": "one log orders them"})
    assert report.ok
    assert "Confluent, provided that you have dealt with the accepted points" in str(report)
    assert "Accepted by 'held': 2 (one log orders them)" in str(report)


def test_a_name_in_vain_is_told():
    report = check(carts.Votes, ["nothing"])
    assert report.confluent
    assert not report.ok
    assert "'nothing' matches no point of order or warning" in str(report)


def test_an_inner_module_is_accepted_by_its_name():
    class Outer(Bloom):
        cart = module(carts.Destructive)
        come = channel("@to, cart, item")

        @rule
        def use(self):
            self.cart.add <= ((c.cart, c.item) for c in self.come)

    assert {one.rule.module for one in check(Outer).points} == {"cart"}
    assert check(Outer, ["cart"]).confluent


def test_tables_that_no_point_reaches_are_named():
    class Two(carts.Destructive):
        vote = channel("@to, who")
        voters = table("who")

        @rule
        def count(self):
            self.voters <= ((v.who,) for v in self.vote)

    report = check(Two)
    assert report.same == ("voters",)
    assert "These tables end up the same in every run: voters" in str(report)


def test_what_follows_from_the_clock_is_reached():
    class Late(Bloom):
        place = table("k")
        number = interface.input("k")
        open = scratch("k")
        taken = table("k")

        @rule
        def take(self):
            self.open <= (p for p in self.place if self.step > 2)
            self.taken <= (n for n in self.number if n.k in self.open)

    assert [one.kind for one in check(Late).points] == ["clock"]
    assert check(Late).same == ()


def test_nothing_is_the_same_where_a_tick_may_be_taken_back():
    class Two(carts.Store):
        keys = table("key")

        @rule
        def note(self):
            self.keys <= ((p.key,) for p in self.put)

    assert check(Two).same == ()


def test_what_is_taken_for_granted_is_told():
    class Told(Bloom):
        news = channel("@to, what")
        peer = table("address")
        tell = channel("@to, what")

        @rule
        def spread(self):
            self.tell <~ ((p.address, n.what) for n in self.news for p in self.peer)

    assert "Assumed to be complete before the first message arrives: peer" in str(check(Told))
    assert check(Told, changing=["peer"]).loaded == ()
    with pytest.raises(UsageError, match="no table 'news'"):
        check(Told, changing=["news"])


def test_the_data_is_fit_for_json():
    data = json.loads(json.dumps(check(carts.Destructive, ["sell"]).data()))
    assert data["confluent"] is False
    (point,) = data["points"]
    assert (point["kind"], point["rule"], point["collection"]) == ("deletion", "Destructive.keep", "held")
    assert point["file"].endswith("carts.py")
    assert [one["name"] for one in data["accepted"]] == ["sell"]
    assert [one["monotone"] for one in data["rules"]] == [True, False, True]
    assert data["collections"]["add"] == ["passes"]


def attention_list(report):
    """Return the items of the list that follows the verdict, each on one line."""
    section = str(report).split("\n\n")[1].replace("\n    ", " ").splitlines()
    assert section[0] == "Needs attention"
    return [line.removeprefix("  - ") for line in section if line.startswith("  - ")]


def test_the_report_begins_with_all_that_makes_it_fail():
    class Many(carts.Destructive):
        other = table("item")
        more = table("item")
        forgotten = scratch("item")

        @rule
        def much(self):
            self.other <+- ((a.item,) for a in self.add)
            self.more <- ((a.item,) for a in self.add)
            self.more <+ ((a.item,) for a in self.remove if a.item not in self.other)

    report = check(Many, ["nothing"])
    warning, *groups, unused = attention_list(report)
    assert re.fullmatch(r"warning at \S+test_checking.py:\d+: forgotten \(scratch\): no rule reads or fills it", warning)
    assert sorted(group.partition(":")[0] for group in groups) == ["held", "more", "other"]
    assert any(re.fullmatch(r"held: 2 points of order, starting at \S+carts.py:\d+ \(deletes from held\)", group) for group in groups)
    assert unused.startswith("'nothing' matches no point of order")


def test_a_long_list_of_what_needs_attention_is_cut():
    items = attention_list(check(carts.Votes, [f"name{number}" for number in range(15)]))
    assert (len(items), items[-1]) == (13, "and 3 more, listed below")


def test_a_passing_report_has_no_list_of_what_needs_attention():
    assert "Needs attention" not in str(check(carts.Destructive, ["held"]))


def test_what_a_program_says_of_itself_reaches_neither_a_page_nor_a_terminal():
    rules = "self.t <= (x for x in self.a if x.k != '<script>\x1b[31m'); self.t <- self.a"
    text = f"from bloompy import *\nclass P(Bloom):\n    a = interface.input('k')\n    t = table('k')\n    @rule\n    def r(self): {rules}\n"
    report = check(exec_source(text, name="<b>")["P"])
    assert "deletes from t" in str(report)
    assert "\x1b" not in str(report)
    shown = report._repr_html_()
    assert "&lt;b&gt;" in shown
    assert "<script>" not in shown
    assert "<b>:" not in shown


def test_a_scratch_can_be_at_stake_where_no_table_is():
    class Batch(Bloom):
        one = interface.input("k")
        both = scratch("k, j")
        out = interface.output("k, j")

        @rule
        def meet(self):
            self.both <= ((x.k, y.k) for x in self.one for y in self.one)
            self.out <= self.both

    report = check(Batch)
    assert list(report.groups) == ["one"]

"""Helper methods with statements, where the judge of random methods does not reach: classes, files, tools and refusals."""

import html
import linecache
import re
import warnings
from pathlib import Path
from textwrap import dedent, indent

import pytest

from bloompy import exec_source
from bloompy.errors import InvariantViolation, KeyConflict, RuleError
from bloompy.runtime.groups.program_version import rules_checksum
from bloompy.runtime.recording.rule_sources import only_in, sources_of
from bloompy.testing.rule_coverage import RuleCoverage, summary
from tests.errors.case_files import check_said
from tests.stories import stories

VOTER = """\
from bloompy import *
ROLE = "follower"
class Voter(Bloom):
    __batch__ = "message"
    ask = interface.input("term")
    state = table("-> term, role", default=(0, "leader"))
    log = table("no -> term")
    seen = interface.output("value")

    def step_down(self, term):
        self.state <+- (term, ROLE)
        self.stepped_down(term)

    def stepped_down(self, term):
        pass

    @rule
    def serve(self):
        for m in self.ask:
            if m.term > self.state.term:
                self.step_down(m.term)
            if m.term > 8:
                self.step_down(0)
"""
CASES = stories(Path(__file__).with_name("helpers_with_statements.txt"))


def voter(source=VOTER, file="voter.py"):
    return exec_source(source, {"__name__": "voter"}, file)["Voter"]


BASE = voter()


def later_class(source):
    """Return the class `Later` of another file, which has its own ROLE. The first line of `source` is its line 2."""
    namespace = {"__name__": "later", "Voter": BASE, "ROLE": "learner"}
    return exec_source(f"from bloompy import *; import functools, time\n{dedent(source)}", namespace, "later.py")["Later"]


def asked(program, term=5):
    program.ask.insert(term)
    program.tick()
    return program


@pytest.mark.parametrize("heading", CASES)
def test_a_class_gets_the_marked_complaints_and_derives_the_values_of_its_heading(heading):
    lines = [line.partition("  => ") for line in CASES[heading]]
    values = heading.partition(" -> ")[2]
    with warnings.catch_warnings(record=True, action="always") as caught:
        warnings.simplefilter("ignore", ResourceWarning)
        try:
            program = later_class("class Later(Voter):\n" + indent("\n".join(code for code, _, _ in lines), "    "))()
        except RuleError as first:
            complaints = [(error.lineno, error) for error in (first, *first.others)]
        else:
            program.log.insert((1, 3), (2, 4))
            program.tick()
            assert not values or ", ".join(sorted(repr(value) for value, in asked(program).seen)) == values
            complaints = [(warning.lineno, warning.message) for warning in caught]
    expected = {number: text for number, (_, _, text) in enumerate(lines, start=3) if text}
    assert sorted(number for number, _ in complaints) == [*expected], complaints
    for number, complaint in complaints:
        check_said(complaint, expected[number])


def test_mixins_override_a_helper_in_the_rules_of_a_module():
    program = asked(later_class("""
        class Noting:
            def step_down(self, term):
                super().step_down(term + 1)
                self.seen <= (ROLE,)

        class Hooked(Voter):
            def stepped_down(self, term):
                self.seen <= (term,)

        class Both(Noting, Hooked):
            pass

        class Later(Bloom):
            inner = module(Both)
            ask = interface.input("term")
            seen = table("value")

            def pass_on(self, m):
                self.inner.ask <= m

            @rule
            def serve(self):
                self.seen <= self.inner.seen
                for m in self.ask:
                    self.pass_on(m)
    """)())
    program.tick()
    assert {*program.seen} == {("learner",), (6,)}
    assert [*program.inner.state] == [(6, "follower")]


def test_why_shows_the_way_from_the_rule_method():
    program = asked(voter()(provenance=True))
    program.tick()
    answer = program.why("state", (5, "follower"))
    assert "by Voter.serve, voter.py:11" in str(answer)
    text = html.unescape(re.sub("<[^>]*>", "", answer._repr_html_()))
    shown = ["if m.term > self.state.term:", "self.step_down(m.term)", "def step_down(self, term):", "<+- (term, ROLE)"]
    assert all(part in text for part in shown), text
    assert "step_down(0)" not in text


def test_a_conflict_names_both_calls():
    with pytest.raises(KeyConflict) as conflict:
        asked(BASE(), 9)
    assert sorted(conflict.value.rules) == [f"Voter.serve (call in line {line}) at voter.py:11" for line in (21, 23)]


def test_an_error_names_the_calls_in_another_file():
    with pytest.raises(RuleError) as error:
        later_class("class Later(Voter):\n    def stepped_down(self, term):\n        self.seen <= (term, term)")
    assert (error.value.filename, error.value.lineno, error.value.others) == ("later.py", 4, ())
    assert error.value.__notes__[-2:] == ["in the call of stepped_down in voter.py:12", "in the call of step_down in voter.py:21"]


def test_an_invariant_calls_a_helper_with_assertions():
    cls = later_class("""
        class Later(Voter):
            def check_term(self, term):
                assert term < 7

            @invariant
            def small_terms(self):
                for m in self.ask:
                    self.check_term(m.term)
    """)
    program = asked(cls())
    with pytest.raises(InvariantViolation, match=r"\(call in line 10\) at later.py:5"):
        asked(program, 7)


@pytest.mark.slow
def test_coverage_counts_each_call():
    coverage = RuleCoverage()
    coverage.begin()
    try:
        asked(voter()())
    finally:
        coverage.end()
    assert [*summary(coverage.data(), Path.cwd())][1:] == ["  voter.py:11: Voter.serve: self.state <+- (term, ROLE) (call in line 23)"]


@pytest.mark.parametrize(("old", "new", "changed_rules"), [("(term, ROLE)", "(-term, ROLE)", 2), ("down(0)", "down(1)", 1), ("> 8", "> 7", 1)])
def test_checksums_and_recordings_notice_an_edit(old, new, changed_rules):
    recorded = sources_of(voter())
    edited = voter(VOTER.replace(old, new))
    assert rules_checksum(edited) != rules_checksum(BASE)
    assert len(only_in(sources_of(edited), recorded)) == changed_rules


@pytest.mark.parametrize("later_text", [None, "# The class has moved.\n"])
def test_a_helper_can_be_overridden_after_the_file_of_its_class_is_gone_or_edited(tmp_path, later_text):
    path = tmp_path / "voter.py"
    base = voter(file=str(path))
    if later_text:
        path.write_text(later_text)
    linecache.clearcache()

    class Later(base):
        def stepped_down(self, term):
            self.seen <= (term,)

    assert [*asked(Later()).seen] == [(5,)]


def test_a_patched_helper_gets_a_warning():
    cls = voter()
    cls.stepped_down = lambda self, term: None
    with pytest.warns(RuntimeWarning, match="still contain the stepped_down"):
        cls()

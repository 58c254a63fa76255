"""Every form of query costs what docs/evaluation.md says, in every kind of statement and for every pattern of change.

`forms.py`, `statements.py` and `changes.py` list these three, `sweep.py` measures them, and `cost_table.py` reads the page.
CI measures each form in a view, one form in each statement, and a few other pairs, and the long form walks through the rest.
To measure all pairs at once, or to see the figures of a form, run `python -m tests.engine.costs`.
"""

import re

import pytest

from tests.engine.costs.changes import FIRST_CHANGE
from tests.engine.costs.cost_table import COSTS_OF_PAIRS, code_in, cost_table, is_allowed, needless_allowances, section, tables_in
from tests.engine.costs.forms import FORMS
from tests.engine.costs.statements import STATEMENTS, VIEW, source_of
from tests.engine.costs.sweep import measure

NOT_MEASURED = {
    "@bootstrap": "It applies only in the first tick.",
    "@bootstrap(once=True)": "It applies only in the first tick.",
    "@operation": "Its body is an ordinary handler, and `benchmarks/service_calls.py` measures the rest.",
    "@operation(waits=True)": "Rules read its waiting calls as an ordinary view.",
    "@migration": "It applies only in the first tick.",
    '@invariant(scope="cluster")': "A simulation evaluates it as an ordinary invariant over the rows of all nodes.",
    '@invariant(scope="cluster", subclasses=True)': "A simulation evaluates it as an ordinary invariant over the rows of all nodes.",
}
"""The entries of the cheat sheet that the sweep leaves out, and why."""


def entries_of_the_cheat_sheet():
    """Return each piece of code in the first column of a table in the section "Statements", and each aggregate that the section lists."""
    text = section("cheat-sheet.md", "Statements")
    entries = {code for _, *rows in tables_in(text) for first_cell, *_ in rows for code in code_in(first_cell)}
    [aggregates] = re.findall(r"The built-in aggregates are `([^`]+)`", text)
    return entries | {f"agg.{name}" for name in re.findall(r"(\w+)\(", aggregates)}


def test_the_sweep_covers_the_cheat_sheet():
    covered = {entry for case in [*FORMS.values(), *STATEMENTS.values()] for entry in case.covers} | NOT_MEASURED.keys()
    entries = entries_of_the_cheat_sheet()
    assert entries - covered == set(), "add a form or a statement whose `covers` names these entries of the cheat sheet"
    assert covered - entries == set(), "the cheat sheet no longer has these entries"


def test_the_table_has_the_rows_of_the_sweep():
    sources = {FIRST_CHANGE: ""}
    for form in FORMS.values():
        sources[form.cost] = sources.get(form.cost, "") + source_of(form, VIEW)
    for statement in STATEMENTS.values():
        if statement.cost:
            sources[statement.cost] = sources.get(statement.cost, "") + statement.text
    for (form, _), name in COSTS_OF_PAIRS.items():
        sources[name] = sources.get(name, "") + FORMS[form].text
    assert cost_table().keys() == sources.keys()
    for name, row in cost_table().items():
        assert [example for example in row.examples if example not in sources[name]] == [], f"no form of {name!r} has these examples"
        assert row.is_ideal or row.why, f"say why {name!r} costs more than its change"


def checked(form, statement):
    """Return the measurements of a form in a statement, after checking that none costs more than the table allows."""
    measurements = list(measure(form, statement))
    too_costly = [str(measurement) for measurement in measurements if not is_allowed(measurement, cost_table())]
    assert not too_costly, "\n".join([*too_costly, source_of(form, statement)])
    return measurements


def assert_is_needed(name, measurements):
    assert needless_allowances(name, measurements, cost_table()) == [], f"docs/evaluation.md can promise a lower cost for {name!r}"


@pytest.mark.slow
@pytest.mark.parametrize("name", dict.fromkeys(form.cost for form in FORMS.values()))
def test_the_forms_of_a_row_cost_what_it_says(name):
    forms = [form for form in FORMS.values() if form.cost == name]
    measurements = []
    for form in forms:
        own = [measurement for measurement in checked(form, VIEW) if not measurement.change.cost]
        is_ideal = all(measurement.degree <= measurement.ideal for measurement in own)
        assert is_ideal == cost_table()[name].is_ideal, f"{form.name!r} costs only its change, so move it to a row that says so"
        measurements += own
    if needless_allowances(name, measurements, cost_table()):
        # A view remembers its answer for each value of `a`, and the sweep repeats these values. For a request, every value is new.
        measurements += [measurement for measurement in checked(forms[0], STATEMENTS["request"]) if not measurement.change.cost]
    assert_is_needed(name, measurements)


@pytest.mark.slow
@pytest.mark.parametrize("statement", STATEMENTS.values(), ids=STATEMENTS)
def test_a_statement_costs_what_the_table_says(statement):
    measurements = checked(FORMS["in"], statement)
    if statement.cost:
        assert_is_needed(statement.cost, measurements)


@pytest.mark.slow
@pytest.mark.parametrize(("form", "statement"), [pair for pair in COSTS_OF_PAIRS if pair[0] in ("single row", "unused join")])
def test_a_pair_with_its_own_row_costs_what_it_says(form, statement):
    assert_is_needed(COSTS_OF_PAIRS[form, statement], checked(FORMS[form], STATEMENTS[statement]))


@pytest.mark.slow
def test_the_first_change_costs_what_the_table_says():
    assert_is_needed(FIRST_CHANGE, checked(FORMS["in"], STATEMENTS["aggregate"]))


def other_pairs():
    """Return each form with each statement but the view, in an order in which neighbours differ in both."""
    statements = [statement for statement in STATEMENTS.values() if statement is not VIEW]
    forms = list(FORMS.values())
    forms = [form for start in range(7) for form in forms[start::7]]
    return [(form, statements[(i + shift) % len(statements)]) for shift in range(len(statements)) for i, form in enumerate(forms)]


@pytest.mark.slow
@pytest.mark.campaign(size=12)
def test_each_form_costs_the_same_in_each_statement(seeds):
    for form, statement in seeds.cases(other_pairs()):
        checked(form, statement)

"""Notebooks: tables of handles, and the shipped notebook run as a user would run it."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from bloompy import Bloom, table
from tests.docs.notebook import Output, code_cells, outputs_of
from tests.inspection.notebook.answers.answer import answers_for

NOTEBOOKS = sorted((Path(__file__).parents[3] / "notebooks").glob("*.ipynb"))


class Links(Bloom):
    link = table("src, dst -> cost: int")


def test_a_handle_shows_its_first_rows_and_no_html_of_theirs() -> None:
    program = Links()
    program.link.insert(("<script>", "b", 1), *(("x" * 1000, number, 2) for number in range(29)))
    program.tick()
    html = program.link._repr_html_()
    assert "<th>src</th><th>dst</th><th>cost: int</th>" in html
    assert "&lt;script&gt;" in html
    assert "<script>" not in html
    assert (html.count("<tr>"), "… 10 more rows" in html) == (1 + 20 + 1, True)
    assert not re.search("x{201}", re.sub("title='[^']*'", "", html))


@pytest.mark.slow
@pytest.mark.parametrize("path", [pytest.param(path, id=path.name, marks=[pytest.mark.slow] * (number > 0)) for number, path in enumerate(NOTEBOOKS)])
def test_the_notebook_runs_and_shows_what_it_says(path: Path) -> None:
    answers = answers_for(path)
    # The answers run in the same shell, because they need the notebook's classes.
    shown = iter(outputs_of(path, then=[source for answer in answers.values() for source in (answer.wrong, answer.solution)]))
    for cell in code_cells(path):
        outputs = next(shown)
        if "exercise" in cell["metadata"].get("tags", ()):
            assert text_of(outputs)[-1].startswith("Not solved yet.")
        if "varies" in cell["metadata"].get("tags", ()):  # it shows times, or what there was at some time
            assert not [one for one in outputs if one["output_type"] == "error"]
        else:
            assert text_of(outputs) == text_of(cell["outputs"])
    for check, answer in answers.items():
        on_wrong = text_of(next(shown))[-1]
        on_solution = text_of(next(shown))[-1]
        assert on_wrong.startswith("Not solved yet."), f"{check}: {on_wrong}"
        assert answer.reported in on_wrong, f"{check}: {on_wrong}"
        assert on_solution == "Solved.", f"{check}: {on_solution}"


@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.name)
def test_a_lesson_has_exercises_and_a_place_in_the_course(path: Path) -> None:
    assert len(answers_for(path)) in (2, 3)
    assert f"]({path.name})" in path.with_name("README.md").read_text(encoding="utf-8")


def test_run_all_goes_on_after_a_cell_that_fails_on_purpose() -> None:
    failing = [cell for path in NOTEBOOKS for cell in code_cells(path) if any(output["output_type"] == "error" for output in cell["outputs"])]
    assert failing
    assert all("raises-exception" in cell["metadata"].get("tags", ()) for cell in failing)  # JupyterLab and nbclient know this tag.
    # The tag must not hide an accident that was saved in place of the intended error.
    errors = {output.get("ename") for cell in failing for output in cell["outputs"]}
    assert not errors & {"AttributeError", "ImportError", "IndexError", "NameError", "TypeError"}


def text_of(outputs: list[Output]) -> list[str]:
    """What a cell shows as text: results, prints and errors. The seconds that a search took are left out."""
    shown = []
    for output in outputs:
        if output["output_type"] == "stream":
            shown.append("".join(output["text"]))
        elif output["output_type"] == "error":
            shown.append("".join(output["traceback"]))
        else:
            shown.append("".join(output["data"].get("text/plain", [])))
    return [re.sub(r"\b(runs? in |runs?, |runs? \(|evaluated in )[\d.e+-]+ s\b", r"\1… s", text) for text in shown]

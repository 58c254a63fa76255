"""The docs link to the playground, or say that they have none."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from docs.making.playground_links import RUN_THIS, with_links
from docs.playground.examples import EXAMPLES

ROOT = Path(__file__).parents[2]


def page(name: str) -> str:
    return (ROOT / "docs" / name).read_text(encoding="utf-8")


def test_each_famous_bug_is_an_example_with_run_this() -> None:
    bugs = {"order", *(path.stem for path in ROOT.glob("docs/bugs/*.py"))}
    assert {name for name, example in EXAMPLES.items() if example.has_bug} == bugs
    for section in page("bugs/index.md").split("\n## ")[1:]:
        [name] = RUN_THIS.findall(section)
        assert EXAMPLES[name].title.lower().endswith(section.partition("\n")[0].lower())
        bugs.remove(name)
    assert not bugs


@pytest.mark.parametrize("name", ["index.md", "start/tour.md", "start/install.md"])
def test_a_page_links_to_the_tour_only_if_there_is_a_playground(name: str) -> None:
    assert 'href="../playground/index.html#example=order"' in with_links(page(name), "../playground/index.html")
    assert "run-this" not in with_links(page(name), None)


def test_the_manual_says_if_there_is_no_playground() -> None:
    assert "This site was built without" in with_links(page("start/install.md"), None)
    assert "This site was built without" not in with_links(page("start/install.md"), "playground/index.html")


def test_a_mark_must_name_an_example() -> None:
    with pytest.raises(ValueError, match="names no example"):
        with_links("<!-- run this: nothing -->", None)


@pytest.mark.slow
def test_without_node_the_command_says_what_to_install(tmp_path: Path) -> None:
    environment = {**os.environ, "PATH": str(tmp_path)}
    done = subprocess.run([sys.executable, "-m", "docs.playground"], cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.endswith("install Node.js 26 or later\n")

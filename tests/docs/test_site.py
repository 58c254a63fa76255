"""The site builds without warnings, and a browser shows all of every sample and table.

This is the only build of the site in `.ci/run`. It is a single test, so that no two workers or shares build the site.
"""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from docs.making.members import listed_members
from tests.inspection.ui.browser import browser

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
WINDOW = {"width": 1280, "height": 900}

FIND_PROBLEMS = r"""() => {
    const column = document.querySelector(".content").getBoundingClientRect();
    const blocks = [...document.querySelectorAll("article pre, article table")];
    const problems = [];

    function isClipped(block) {
        if (block.getBoundingClientRect().right > Math.min(column.right, innerWidth) + 1) return true;
        for (let box = block; box.tagName !== "ARTICLE"; box = box.parentElement) {
            const canClip = box === block || getComputedStyle(box).overflowX !== "visible";
            if (canClip && box.scrollWidth > box.clientWidth + 1) return true;
        }
        return false;
    }

    // Would any of these lines wrap if they stood in the place of this sample?
    function wraps(sample, lines) {
        const probe = sample.cloneNode();
        probe.textContent = lines.join("\n");
        sample.after(probe);
        const height = probe.offsetHeight;
        probe.style.whiteSpace = "pre";
        const unwrappedHeight = probe.offsetHeight;
        probe.remove();
        return height > unwrappedHeight;
    }

    for (const block of blocks) {
        const text = block.textContent;
        const report = (problem) => problems.push(`${problem}: ${text.trim().replace(/\s+/g, " ").slice(0, 60)}`);
        if (isClipped(block)) report(`clipped ${block.tagName.toLowerCase()}`);
        if (block.tagName !== "PRE") continue;
        const lines = text.split("\n");
        if (wraps(block, lines.filter((line) => /[─│]/.test(line)))) report("wrapped diagram");
        if (wraps(block, lines.filter((line) => line.length <= 100))) report("wrapped within 100 columns");
    }
    return {measured: blocks.length, problems};
}"""


def build_site(folder: Path) -> None:
    """Build the site without the playground, which has its own tests. Any warning fails the build."""
    options = ["--quiet", "--fail-on-warning", "--keep-going", "-b", "html", "-D", "playground=0"]
    command = [sys.executable, "-m", "sphinx", *options, "docs", str(folder)]
    build = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert build.returncode == 0, build.stdout + build.stderr


def layout_problems(site: Path) -> list[str]:
    """Open every page of the site, and describe each sample or table that a reader can't see properly."""
    problems: list[str] = []
    measured = 0
    with browser() as page:
        page.set_viewport_size(WINDOW)
        for file in sorted(site.rglob("*.html")):
            name = file.relative_to(site)
            if name.parts[0] == "_static":
                continue
            page.goto(file.as_uri())
            result = page.evaluate(FIND_PROBLEMS)
            measured += result["measured"]
            problems += [f"{name}: {problem}" for problem in result["problems"]]
    assert measured > 500, "the test no longer finds the samples and tables"
    return problems


def check_reference(folder: Path) -> None:
    """Check what Sphinx has made of the docstrings, which it gets wrong without a warning."""
    pages = {file.stem: file.read_text(encoding="utf-8") for file in folder.glob("*.html")}
    # A section of a docstring that Sphinx doesn't know ends up as a block quote.
    assert [name for name, page in pages.items() if "<blockquote" in page] == []
    assert sum(len(re.findall(r"<dt[^>]*>Returns<", page)) for page in pages.values()) > 40

    # A signature shows the value of a private type alias, and a public alias has its docstring and its line in the table of names.
    texts = {name: re.sub(r"<[^>]*>", "", page) for name, page in pages.items()}
    assert "durable: bool | 'delayed' = False" in texts["programs"]
    assert "The type of a stage that is a function" in texts["programs"]
    assert texts["testing"].count("The inputs of each tick.") == 2

    first_cells = re.findall(r"<tr[^>]*><td>(.*?)</td>", pages["core"])
    assert len(first_cells) > 100
    assert [cell for cell in first_cells if "href=" not in cell] == []

    anchors = {anchor for page in pages.values() for anchor in re.findall(r' id="(bloompy[\w.]+)"', page)}
    assert {f"{cls}.{name}" for cls, names in listed_members().items() for name in names} - anchors == set()
    assert "bloompy.sim.Simulation.close_loops" not in anchors


@pytest.mark.timeout(900)
def test_the_site_builds_and_clips_no_sample_or_table(tmp_path: Path) -> None:
    pytest.importorskip("sphinx", reason="sphinx is not installed: pip install -e '.[docs]'")
    build_site(tmp_path)
    check_reference(tmp_path / "reference")
    problems = layout_problems(tmp_path)
    assert not problems, "\n".join(problems)

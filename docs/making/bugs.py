"""Searches for the ten famous bugs anew, and draws what was found: `python -m docs.making.bugs [NAME ...]`.

`docs/bugs/NAME.svg` is the picture. `docs/bugs/found.txt` has the word that repeats each run, so tests draw it again without the search.
"""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path
from typing import Any

from bloompy.errors import CounterexampleFound, InvariantViolation
from bloompy.inspection.pictures.spacetime import SpaceTime
from bloompy.testing.fault_search.running import REPORT, replay
from bloompy.testing.model_checker import Counterexample, Model

BUGS = Path(__file__).parents[1] / "bugs"
FOUND = BUGS / "found.txt"
EXPLORED = "explored"
UNSHOWN = {"late_write": {"ask"}, "lease": {"ask"}, "split_brain": {"alive"}}
"""Messages that a picture leaves out, since they are sent again and again."""


def names() -> list[str]:
    """All bugs, in the order of the alphabet."""
    return sorted(path.stem for path in BUGS.glob("[a-z]*.py"))


def found() -> dict[str, str]:
    """By name the word that repeats the run that was found."""
    return dict(line.split() for line in FOUND.read_text(encoding="utf-8").splitlines()) if FOUND.exists() else {}


def search(name: str) -> str:
    """Run the test of a bug until it fails, and return the word that repeats the shortest failing run; "explored" for a model."""
    try:
        import_module(f"docs.bugs.{name}").test_bug()
    except CounterexampleFound:
        return EXPLORED
    except Exception as error:
        return str(getattr(error, REPORT).word)
    raise AssertionError(f"{name}: the bug was not found")


def drawn(name: str, word: str) -> str:
    """The picture of a run, as SVG."""
    module = import_module(f"docs.bugs.{name}")
    if word == EXPLORED:
        return SpaceTime(_counterexample(module).trace()).svg()
    run = replay(module.test_bug, word)
    if isinstance(run.error, InvariantViolation):
        wrong = run.error.rule.split(" ")[0].rpartition(".")[2] + " does not hold"
    else:
        wrong = module.__doc__.partition("\n")[0]
    picture = SpaceTime(run.sim.trace, failure=wrong, without=UNSHOWN.get(name, set()))
    for moment in picture.story.failures:
        moment.text = wrong
    return picture.svg()


def _counterexample(module: Any) -> Counterexample:
    model = Model(network="set", atomic=True)
    module.add(model, module.Server)
    found = model.explore().counterexample
    assert found is not None
    return found


def main(chosen: list[str]) -> None:
    """Search for the bugs, and write their words and pictures."""
    words = found()
    for name in chosen or names():
        words[name] = search(name)
        (BUGS / f"{name}.svg").write_text(drawn(name, words[name]), encoding="utf-8")
        print(name, words[name])
    FOUND.write_text("".join(f"{name} {word}\n" for name, word in sorted(words.items())), encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1:])

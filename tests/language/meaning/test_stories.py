"""What programs mean, told as text: `stories/` says what comes of each tick, and `story_runner.py` how to read it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.language.meaning.story_runner import play, told

STORIES = {f"{path.stem}: {title}": story for path in sorted(Path(__file__).parent.glob("stories/*.txt")) for title, story in told(path).items()}


@pytest.mark.usefixtures("misleading_rules")  # One story shows what `in` means for a table without a key.
@pytest.mark.parametrize("story", STORIES)
def test_a_story_comes_out_as_told(way: str, story: str) -> None:
    play(*STORIES[story], way)


@pytest.mark.parametrize("wrong", ["a = 1", "a += 1, 2, 3", "b -= 1", "out ! 1", "KeyConflict: 'a'"])
def test_what_comes_out_otherwise_fails(wrong: str) -> None:
    text = 'a = table("k")\nb = scratch("k")\nout = loopback("k")\nself.b <= self.a\nself.out <~ self.a'
    play(text, ["a + 1, 2 => a = 2, 1; b += 1, 2; out ! 1, 2"], "codegen")
    with pytest.raises(AssertionError, match="but"):
        play(text, [f"a + 1, 2 => {wrong}; out ! 1, 2"], "codegen")

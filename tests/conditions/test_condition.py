"""Taking a condition of a rule away."""

from __future__ import annotations

from pathlib import Path

import pytest

from .condition import conditions

RULES = """
class Routes:
    def paths(self):
        self.path <= (x for x in self.link if (x.b or
                      x.c) and x.ä > 1 and x.d)
        self.near <= (x for x in self.path if not x.far)
"""
BLOCKS = """
class Routes:
    @rule
    def paths(self):
        for x in self.link:
            if x.down or x.old:
                continue
            if x.closed:
                continue
            if x.cheap and x.short:
                self.path <= x
            if x.near:
                match x.kind:
                    case "road" if x.paved:
                        self.road <= x

    def plain(self, cost):
        if cost < 0:
            raise ValueError(cost)
"""
BLOCK_EDITS = {
    "x.down": ("x.down or x.old", "(x.old)"),
    "x.old": ("x.down or x.old", "(x.down)"),
    "x.closed": ("x.closed", "False"),
    "x.cheap": ("x.cheap and x.short", "(x.short)"),
    "x.short": ("x.cheap and x.short", "(x.cheap)"),
    "x.near": ("x.near", "True"),
    "x.paved": ("x.paved", "True"),
}
"""For each condition of `BLOCKS`, its test before and after the condition is taken away."""


def test_each_side_of_a_condition_goes_alone(tmp_path: Path) -> None:
    left = {}
    for name in [one.name for one in conditions_of(tmp_path)]:
        next(one for one in conditions_of(tmp_path) if one.name == name).taken_out(tmp_path)
        left[name.removeprefix("rules.py: ")] = (tmp_path / "rules.py").read_text(encoding="utf-8").partition("self.link if ")[2]
    rest = "\n        self.near <= (x for x in self.path if not x.far)\n"
    assert left == {
        "x.b or x.c": f"(x.ä > 1) and (x.d)){rest}",
        "x.ä > 1": f"(x.b or x.c) and (x.d)){rest}",
        "x.d": f"(x.b or x.c) and (x.ä > 1)){rest}",
        "not x.far": f"(x.b or\n                      x.c) and x.ä > 1 and x.d){rest.replace('not x.far', 'True')}",
    }


def test_only_the_blocks_of_rule_methods_have_conditions(tmp_path: Path) -> None:
    assert [condition.text for condition in conditions_of(tmp_path, BLOCKS)] == list(BLOCK_EDITS)


@pytest.mark.parametrize("text", BLOCK_EDITS)
def test_a_block_loses_one_condition(text: str, tmp_path: Path) -> None:
    [condition] = [condition for condition in conditions_of(tmp_path, BLOCKS) if condition.text == text]
    condition.taken_out(tmp_path)
    assert (tmp_path / "rules.py").read_text(encoding="utf-8") == BLOCKS.replace(*BLOCK_EDITS[text])


def conditions_of(root: Path, source: str = RULES) -> list:
    (root / "rules.py").write_text(source, encoding="utf-8")
    return list(conditions(root, "rules.py"))

"""In random programs, a row with one column in the place of its value is never taken in silence: it is an error, a warning, or the same."""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator
from itertools import islice

import pytest

from bloompy import BloomError, exec_source
from tests.random.campaign import case
from tests.random.compare import compare
from tests.random.source import Source

pytestmark = pytest.mark.slow


def confused(source: Source) -> Iterator[tuple[str, str]]:
    """The program with one `x.a` written as `x`, for each place where x is a row of one column; with what was written.

    What is given to a function, or into a text, may be a row as well.
    """
    single = {one.name for one in source.collections if len(one.types) == 1}
    tree = ast.parse(source.text)
    # The class of a module has other collections, which may have the same names.
    outer = [node for node in tree.body if isinstance(node, ast.ClassDef) and f"module({node.name}" not in source.text]
    for method in [node for definition in outer for node in definition.body if isinstance(node, ast.FunctionDef)]:
        loops = [node for node in ast.walk(method) if isinstance(node, ast.comprehension) and isinstance(node.target, ast.Name)]
        # A subquery may use the name of a wider row again.
        wider = {loop.target.id for loop in loops if ast.unparse(loop.iter).removeprefix("self.") not in single}
        rows = {loop.target.id for loop in loops} - wider
        for parent in ast.walk(method):
            if isinstance(parent, ast.Call | ast.FormattedValue):
                continue
            for name, below in ast.iter_fields(parent):
                for i, node in enumerate(below if isinstance(below, list) else [below]):
                    if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in rows:
                        put(parent, name, i, node.value)
                        yield ast.unparse(tree), f"{ast.unparse(node)} in {ast.unparse(parent)}"
                        put(parent, name, i, node)


def put(parent: ast.AST, name: str, i: int, node: ast.expr) -> None:
    """Have a child of a node be another."""
    below = getattr(parent, name)
    if isinstance(below, list):
        below[i] = node
    else:
        setattr(parent, name, node)


@pytest.mark.campaign(size=20, regressions=[247226605, 247226623, 247226761, 583487553])
def test_a_row_is_never_taken_for_its_value_in_silence(seeds):
    counts: Counter[str] = Counter()
    for seed in seeds:
        source, stream = case(seed)
        for text, place in islice(confused(source), 6):
            try:
                exec_source(text)
            except BloomError as error:
                counts[type(error).__name__] += 1
                continue
            # A temporary is named after its text, and may hold the rows that `len` counts.
            outcome = compare(source.text, stream[:4], ("codegen", "codegen"), second=text, temporaries=False)
            assert outcome.difference is None, f"seed {seed}: {place}\n{text}\n{outcome.difference}"
    if seeds.are_fixed:
        assert counts["RowForValue"] > 5
        assert counts["MisleadingRule"] > 5

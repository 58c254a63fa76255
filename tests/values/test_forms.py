"""The rules of a model see each value with the types and the form that the rules of a node see, or the model warns.

`python -m tests.values.test_forms 5000` judges that many fresh values, and prints how many differ in silence.
"""

from __future__ import annotations

import logging
import sys
from collections import Counter
from contextlib import closing

import pytest
from hypothesis import HealthCheck, given, settings

from bloompy import exec_source
from bloompy.errors import DoubtfulTest, RowError
from bloompy.testing.model_checker import Model
from tests.pooled_simulations import close_simulations, simulation
from tests.values.drawn_values import appearance, drawn_columns

pytestmark = pytest.mark.slow

PROGRAM = """
from bloompy import Bloom, channel, interface, rule, table

class Witness(Bloom):
    post = interface.input("no: int -> value: {type}")
    look = interface.input("no")
    letter = channel("@to, no: int -> value: {type}")
    kept = table("no: int -> value: {type}", durable=True)
    saw = table("no: int, way: str, text: str")

    @rule
    def describe(self):
        self.kept <= self.post
        self.letter <~ (("b", p.no, p.value) for p in self.post)
        self.letter <~ (("a", k.no, k.value) for _ in self.look for k in self.kept)
        self.saw <= ((m.no, m.to, appearance(m.value)) for m in self.letter)
        self.saw <= ((k.no, "kept", appearance(k.value)) for _ in self.look for k in self.kept)
"""
"""After a `post`, a restart changes nothing but the forms in `kept`. So a search that ignores forms would merge the two states."""


def seen_by_nodes(program, rows):
    """Return what rules see of the values in a message to the node itself and to a peer, and in a table before and after a restart."""
    with closing(simulation(dead_letters="allow")) as sim:
        sender = sim.add(program, "a")
        receiver = sim.add(program, "b")
        sender.post.insert(*rows)
        sim.settle()
        sender.look.insert(0)
        sim.settle()
        seen = {*sender.saw, *receiver.saw}
        sender.restart()
        sender.look.insert(0)
        sim.settle()
        return seen | sender.saw.rows()


def seen_in_model(program, rows):
    """Return the same for all states of a model, or None if it objects that a node would refuse a row. An ordered network saves states."""
    model = Model("fifo", allow=["batch", "row order", "no group commit", "some orders", "no properties"])
    model.add(program, "a")
    model.add(program, "b")
    model.input("a", "post", *rows)
    model.input("a", "look", 0)
    model.crash("a")
    try:
        result = model.explore(progress=False)
        result.raise_if_failed()
    except DoubtfulTest as doubt:
        if "would refuse" not in doubt.message:
            raise
        return None
    return {row for view in result.views() for _, row in view.all("saw")}


def compare_with_model(column):
    """Return the counts of a column's values, and the expressions of those that differ in silence."""
    with column.loaded() as module:
        module.appearance = appearance
        program = exec_source(PROGRAM.format(type=column.type_text), vars(module))["Witness"]
        rows = [row for row in enumerate(module.VALUES) if _fits(program, row)]
        try:
            by_nodes = seen_by_nodes(program, rows)
        finally:
            close_simulations()
        accepted = [row for row in rows if row[0] in {seen.no for seen in by_nodes}]
        differing = {row[0] for row in rows if row not in accepted and seen_in_model(program, [row]) is not None}
        if accepted:
            in_model = seen_in_model(program, accepted)
            assert in_model is not None
            differing |= {seen.no for seen in by_nodes ^ in_model}
    changed = sum(len({seen.text for seen in by_nodes if seen.no == no}) > 1 for no, _ in accepted)
    counts = Counter(drawn=len(rows), refused=len(rows) - len(accepted), changed=changed, differing=len(differing))
    return counts, [column.values[no].expression for no in differing]


def _fits(program, row):
    try:
        return program.program_ir.schemas["post"].check("post", row)
    except RowError:
        return False


def judge_forms(column):
    _, differing = compare_with_model(column)
    assert not differing


@given(drawn_columns(with_undeclared=True))
@settings(max_examples=15)
def test_a_model_gives_the_forms_that_nodes_give(column):
    judge_forms(column)


def main(count):
    logging.disable(logging.ERROR)
    totals = Counter()

    @given(drawn_columns(count=10, with_undeclared=True))
    @settings(max_examples=50, deadline=None, database=None, suppress_health_check=list(HealthCheck))
    def judge(column):
        counts, differing = compare_with_model(column)
        totals.update(counts)
        if differing:
            print(f"{column}\n# These differ: {differing}\n")

    while totals["drawn"] < count:
        judge()
    print(f"Of {totals['drawn']:,} values, a node refused {totals['refused']:,}, and changed the form of {totals['changed']:,}.")
    print(f"A model differed from it in silence for {totals['differing']:,}.")
    return bool(totals["differing"])


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])))

"""Random programs with the stage `asked` are rejected, or they mean the same."""

from __future__ import annotations

from collections import Counter
from random import Random

import pytest

from bloompy.errors import BloomError, StageError
from bloompy.language.analysis.on_demand_views import questions
from bloompy.program import machine_of
from bloompy.stages import asked, staged
from tests.random.campaign import case
from tests.random.compiling import compiled

pytestmark = pytest.mark.slow


def with_questions(program, random):
    """The class with the stage for random views and columns, as far as bloompy accepts them."""
    filled = {one.head for one in program.program_ir.rules if one.operator == "<=" and not one.module}
    views = [one for one in program.program_ir.collections if one.kind in ("scratch", "output") and one.name in filled]
    for view in random.sample(views, len(views))[:4]:
        try:
            program = staged(program, asked(view.name, *random.sample(view.schema.names, random.randint(1, view.schema.width))))
        except StageError:
            continue
    return program


def ticked(machine, given, asking=()):
    for operation, collection, rows in given.operations:
        machine.stage(collection, operation, rows)
    for one in asking:
        machine.deliver(one.scratch, one.row)
    return {name: set(rows) for name, rows in machine.run(machine.take(given.now)).sent.items()}


def random_questions(full, lazy, random):
    """By each set of columns: values of rows that exist, and mixtures of them."""
    for view, ways in questions(lazy.program).items():
        rows = sorted(full.rows(view), key=repr)
        for way in ways if rows and random.random() < 0.7 else ():
            row = random.choice(rows)
            yield lazy.question(view, {name: getattr(random.choice([row, row, *rows[:1]]), name) for name in way.schema.names})


def check(seed, counts, families=("programs", "views", "growing", "shapes")):
    random, (source, stream) = Random(seed), case(seed, families[seed % len(families)])
    try:
        program = compiled(source.text)
    except BloomError:
        return
    asking = with_questions(program, random)
    partial = questions(asking.program_ir)
    full, lazy = machine_of(program("n1")), machine_of(asking("n1", evaluator=["codegen", "naive"][seed // 4 % 2]))
    for given in stream[:12] if partial else ():
        try:
            sent = ticked(full, given)
        except Exception:  # with the stage, only rows that are asked for can fail
            return
        wanted = list(random_questions(full, lazy, random))
        assert ticked(lazy, given, wanted) == sent, (seed, source.text)
        for one in wanted:
            expected = {row for row in full.rows(one.view) if tuple(row[i] for i in one.columns) == one.values}
            assert lazy.answers(one.view, [one]) == [expected], (seed, one, source.text)
            counts["answers"] += bool(expected)
        for one in full.program.collections:
            if one.name not in partial and one.kind != "temporary":
                assert set(lazy.rows(one.name)) == set(full.rows(one.name)), (seed, one.name, source.text)


@pytest.mark.filterwarnings("ignore::SyntaxWarning")  # A stage checks the doubtful rules of a random program again.
@pytest.mark.usefixtures("misleading_rules")
@pytest.mark.campaign(size=6, regressions=[108, 230303380])
def test_random_programs_give_the_answers_of_their_full_views(seeds):
    counts = Counter()
    for seed in seeds:
        check(seed, counts)
    if seeds.are_fixed:
        assert counts["answers"]


@pytest.mark.filterwarnings("ignore::SyntaxWarning")
@pytest.mark.usefixtures("misleading_rules")
@pytest.mark.campaign(size=3)
def test_questions_may_hold_instances_of_classes(seeds):
    counts = Counter()
    for seed in seeds:
        check(seed, counts, ["classes"])
    if seeds.are_fixed:
        assert counts["answers"]

"""The command `bloompy why`, which runs a program or a test, and explains why a row is present or missing."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import as_click_error, json_option, prints_to_stderr, write_json, write_out, write_page
from bloompy.errors import BloomError, UsageError

if TYPE_CHECKING:  # Slow imports are deferred, so that --help is fast.
    from bloompy.engine.provenance.answers import Why, WhyNot
    from bloompy.program import Bloom
    from bloompy.sim import Simulation
    from bloompy.testing.fault_search.running import Outcome

_FORMATS = ["text", "html", "svg"]


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), metavar="TARGET")
@click.argument("question", nargs=-1, required=True, metavar="[NODE] COLLECTION ROW")
@click.option("--insert", "inserts", nargs=2, multiple=True, metavar="COLLECTION ROW", help="Insert a row before the first tick.")
@click.option("--ticks", default=1, show_default=True, help="Run this many ticks, one per second.")
@click.option("--tick", type=int, help="Ask about this tick instead of the last.")
@click.option("--made", is_flag=True, help="For rules that span several nodes, show the generated rules and their messages.")
@click.option("--unfold", is_flag=True, help="Show every step, including those in bloompy's own classes and those for earlier values.")
@click.option("--param", "parameters", nargs=2, multiple=True, metavar="NAME VALUE", help="Set a param of the program.")
@click.option("--replay", "word", metavar="TOKEN", help="For a test, replay the run with this token from a failure report.")
@click.option("--format", "shown_as", type=click.Choice(_FORMATS), default="text", help="Output format.")
@json_option
def why(
    target: str,
    question: tuple[str, ...],
    inserts: tuple[tuple[str, str], ...],
    ticks: int,
    tick: int | None,
    made: bool,
    unfold: bool,
    parameters: tuple[tuple[str, str], ...],
    word: str | None,
    shown_as: str,
    as_json: bool,
) -> None:
    """Explain why a row exists, or why it is missing.

    The answer shows the rules and rows from which the row was derived or, for a missing row, why no rule derived it.

    TARGET is a program or a test. A program, such as routes.py:Routes, gets its rows from --insert. A test, such as
    tests/broadcast.py:reliable, runs in a simulation, so you must also name the NODE. bloompy imports the file, which runs its code.

    Write ROW as comma-separated values, as in a,c,3. The key columns are enough, and an underscore matches any value.
    """
    from attrs import evolve

    from bloompy.commands.program_loader import load
    from bloompy.program import Bloom

    with prints_to_stderr():
        loaded = load(target)
        try:
            if isinstance(loaded, type) and issubclass(loaded, Bloom):
                answer = _ask_program(loaded, question, inserts, ticks, tick, dict(parameters), made)
            elif callable(loaded):
                answer = _ask_test(loaded, question, word, tick, made)
            else:
                raise click.UsageError(f"{target!r} is neither a program nor a test")
        except BloomError as error:
            raise as_click_error(error) from None
    answer = evolve(answer, unfold=unfold)
    if as_json:
        from bloompy.engine.provenance.answer_json import answer_data

        write_json(answer_data(answer))
    elif shown_as == "html":
        write_page(f"why not {answer.label}" if hasattr(answer, "label") else f"why {answer.root.label}", answer._repr_html_())
    elif shown_as == "svg":
        from bloompy.inspection.pictures.derivation import derivation_svg  # Deferred, because it is rarely needed.

        write_out(derivation_svg(answer))
    else:
        write_out(str(answer))


def _ask_program(
    program: type[Bloom],
    question: tuple[str, ...],
    inserts: tuple[tuple[str, str], ...],
    ticks: int,
    tick: int | None,
    parameters: dict[str, str],
    show_generated: bool,
) -> Why | WhyNot:
    """Create an instance, insert the given rows, run `ticks` ticks, and answer the question (collection, row)."""
    from bloompy.engine.provenance.row_parser import row_of_text, value_of_text
    from bloompy.program import machine_of

    if len(question) != 2:
        raise click.UsageError("for a program, write TARGET COLLECTION ROW")
    instance = program(provenance=True, **{name: value_of_text(text, None) for name, text in parameters.items()})
    machine = machine_of(instance)
    for name, row in inserts:
        machine.stage(name, "insert", (row_of_text(machine.program.schemas, name, row),))
    for number in range(ticks):
        instance.tick(now=float(number + 1))
    collection, text = question
    row = row_of_text(machine.program.schemas, collection, text)
    return _why_or_why_not(
        lambda: instance.why(collection, row, tick=tick, made=show_generated), lambda: instance.why_not(collection, row, tick=tick)
    )


def _ask_test(
    test: Callable[..., Any], question: tuple[str, ...], replay_token: str | None, tick: int | None, show_generated: bool
) -> Why | WhyNot:
    """Run a test once, or replay a token, and answer the question (node, collection, row) in the resulting simulation."""
    from bloompy.engine.provenance.row_parser import row_of_text, unknown_name_hint
    from bloompy.program import machine_of
    from bloompy.testing.fault_search.running import replay, run_once

    if len(question) != 3:
        raise click.UsageError("for a test, write TARGET NODE COLLECTION ROW")
    outcome: Outcome = replay(test, replay_token) if replay_token is not None else run_once(test)
    if outcome.error is not None:
        click.echo(f"the test failed: {type(outcome.error).__name__}: {outcome.error}".splitlines()[0], err=True)
    sim: Simulation = outcome.sim
    node, collection, text = question
    known = {**sim.groups, **sim.nodes}
    if node not in known:
        raise UsageError(f"there is no node {node!r}", hint=unknown_name_hint(node, known))
    row = row_of_text(machine_of(sim[node].program).program.schemas, collection, text)
    return _why_or_why_not(
        lambda: sim.why(node, collection, row, tick=tick, made=show_generated), lambda: sim.why_not(node, collection, row, tick=tick)
    )


def _why_or_why_not(ask_why: Callable[[], Why], ask_why_not: Callable[[], WhyNot]) -> Why | WhyNot:
    """Return the answer of `why_not`. If `why_not` reports that the row exists, return the answer of `why` instead."""
    try:
        return ask_why_not()
    except UsageError as error:
        if error.hint != "ask why":
            raise
    return ask_why()

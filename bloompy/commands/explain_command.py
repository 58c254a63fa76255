"""The command `bloompy explain`. This module handles questions about a Bloom class. `explain_node.py` handles questions about a node."""

from __future__ import annotations

import os
from typing import Any

import click
from click.core import ParameterSource

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.credential_options import secret_option
from bloompy.commands.explain_node import ExplainNodeOptions, explain_node
from bloompy.commands.options import ProgramTargetParam
from bloompy.commands.output import as_click_error, json_option, prints_to_stderr, write_json, write_out, write_page
from bloompy.errors import BloomError


@click.command(cls=ConfigurableCommand)
@click.argument("target", type=ProgramTargetParam(), required=False, metavar="MODULE:CLASS|DIRECTORY")
@click.argument("part", required=False)
@click.option(
    "--rules",
    "only_rules",
    is_flag=True,
    help="Show the generated rules, in which rules that span several nodes have been turned into messages.",
)
@click.option("--why", nargs=2, metavar="COLLECTION ROW", help="Explain why a node had this row.")
@click.option("--why-not", nargs=2, metavar="COLLECTION ROW", help="Explain why a node didn't have this row.")
@click.option("--unfold", is_flag=True, help="Show every step, including those in bloompy's own classes and those for earlier values.")
@click.option("--table", metavar="COLLECTION", help="Print the rows of a node's table or view.")
@click.option("--at", metavar="MOMENT", help="A tick, a time such as 14:03:10, or seconds before the end such as -5.  [default: the end]")
@click.option("--program", type=ProgramTargetParam(), multiple=True, metavar="MODULE:CLASS", help="Your own class, if the node ran one.")
@click.option("--connect", multiple=True, metavar="HOST:PORT", help="Ask a running node instead of reading a DIRECTORY.")
@secret_option
@json_option
@click.option("--html", is_flag=True, help="Print a web page instead of text.")
def explain(
    target: str | None, part: str | None, only_rules: bool, as_json: bool, html: bool, secret: bytes | None, **options: Any
) -> None:
    """Show how a program is evaluated, or what a node did and why.

    MODULE:CLASS names a class, such as routes.py:Routes or bloompy_fs.namenode:NameNode. bloompy imports the module, which runs its code,
    and prints the strata, the indexes and the plan of every rule. To narrow the output, pass the label of a rule as PART, or the name of a
    collection to see the rules that fill it.

    DIRECTORY is the recording of a node, which you can read even if the node has stopped or been killed. You can also pass the node's store
    or data directory. Without --why, --why-not, --table or --at, bloompy lists the periods in which the node ran. Write ROW as the
    comma-separated values of the row or its key, as in a,c,3. An underscore matches any value.
    """
    question = _typed_options(options, target)
    is_recording = target is not None and (os.path.exists(target) and not target.endswith(".py") or _looks_like_directory(target, question))
    if question.connect or is_recording:
        if part or only_rules or html:
            raise click.UsageError("PART, --rules and --html are for a class, not for a node")
        explain_node(target, question, secret, as_json)
    elif target is None:
        raise click.UsageError("name a class as MODULE:CLASS, the DIRECTORY of a recording, or a running node with --connect")
    elif question != ExplainNodeOptions():
        hint = "To ask about a class with rows of your own, use `bloompy why`."
        raise click.UsageError(f"these options are for a node: give its DIRECTORY or --connect, not a class. {hint}")
    else:
        _explain_class(target, part, only_rules, as_json, html)


def _typed_options(options: dict[str, Any], target: str | None) -> ExplainNodeOptions:
    """Return the node-related options that were given on the command line.

    Without a target, --connect may also come from the environment or `bloompy.toml`.

    For the other options, values from the environment or `bloompy.toml` are ignored, because they may be meant for other commands.
    For example, `at` names replicas in `bloompy paxos`.
    """
    source = click.get_current_context().get_parameter_source
    typed = {name: value for name, value in options.items() if source(name) is ParameterSource.COMMANDLINE}
    if target is None and options["connect"]:
        typed["connect"] = options["connect"]
    for name in typed.keys() & {"connect", "program"}:
        if len(typed[name]) > 1:
            raise click.UsageError(f"the question is about one node: give --{name} once")
        typed[name] = typed[name][0]
    return ExplainNodeOptions(**typed)


def _looks_like_directory(target: str, question: ExplainNodeOptions) -> bool:
    """Return whether `target` looks like a directory rather than a class, even if no such directory exists."""
    return ":" not in target and not target.endswith(".py") and (question != ExplainNodeOptions() or os.sep in target)


def _explain_class(target: str, part: str | None, only_rules: bool, as_json: bool, html: bool) -> None:
    """Print the evaluation plan of a class, or its generated rules if `only_rules` is set."""
    from attrs import asdict

    from bloompy.commands.program_loader import load_class  # Slow imports are deferred, so that --help is fast.
    from bloompy.language.analysis.became import became

    if as_json and html:
        raise click.UsageError("pass either --json or --html, but not both")
    with prints_to_stderr():
        program = load_class(target)
        try:
            explanation = became(program, part) if only_rules else program().explain(part)
        except BloomError as error:
            raise as_click_error(error) from None
    if as_json:
        write_json(asdict(explanation))
    elif html:
        write_page(explanation.summary, explanation._repr_html_())
    else:
        write_out(str(explanation))

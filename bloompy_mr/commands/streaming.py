"""The command `bloompy mr streaming`, which runs programs as mapper and reducer, and accepts Hadoop Streaming's options."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

import click

from bloompy.base.human_readable_text import closest, printable
from bloompy.commands import command_base
from bloompy.commands.output import json_option
from bloompy_mr.commands.command_group import connection_options, mr, user_option, values_option
from bloompy_mr.commands.job_progress import progress_display
from bloompy_mr.commands.job_runner import JobRunner, local_options, show_result
from bloompy_mr.credentials import ClusterSecret

if TYPE_CHECKING:  # Importing these at run time would slow down --help.
    from bloompy_mr.streaming.external_command import StreamingCommand
    from bloompy_mr.streaming.submission import StreamingSubmission

# Hadoop options that bloompy does not support, each with advice for the user. A key can list several options.
_REMEDIES = {
    "-inputformat": "commands read lines of text; convert the input first",
    "-outputformat": "commands write lines of text; convert the output afterwards",
    "-inputreader -io": "commands read and write lines of text",
    "-archives -cacheArchive": "unpack the archive, and send its directory with -files DIRECTORY#NAME",
    "-conf -additionalconfspec": "set the properties with -D",
    "-fs -dfs": "name files as fs://HOST:PORT/PATH",
    "-jt": "use --jobtracker",
}
# These unsupported options are still accepted with some values, because bloompy behaves that way anyway.
_ACCEPTED_VALUES = {
    "-inputformat": ["TextInputFormat"],
    "-outputformat": ["TextOutputFormat"],
    "-inputreader -io": ["text"],
    "-fs -dfs": ["local", "file:///"],
    "-jt": ["local"],
}
# Hadoop options that cannot change a result and are ignored, each with the explanation that the user sees.
_IGNORED_FLAGS = {
    "-verbose": "`bloompy mr logs` shows what tasks print",
    "-debug": "`bloompy mr logs` shows what tasks print",
    "-lazyOutput": "each task writes a file, even an empty one",
    "-background": "the command waits for the job",
}
_IGNORED_OPTIONS = {
    "-libjars": "bloompy runs no Java classes",
    "-mapdebug": "the error of a job shows what its command wrote to standard error",
    "-reducedebug": "the error of a job shows what its command wrote to standard error",
}
# Hadoop lets several values follow these options, as when the shell expands `-input *.txt`.
_WITH_SEVERAL_VALUES = ("-input", "--input", "-file", "-cacheFile")


def _unsupported_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add Hadoop's unsupported options to a command as hidden options, so that bloompy can tell the user what to do instead."""
    ignored = _IGNORED_FLAGS | _IGNORED_OPTIONS

    def reject(context: click.Context, option: click.Parameter, value: str | None) -> None:
        names = " ".join(option.opts)
        if value is not None and value.rpartition(".")[2] not in _ACCEPTED_VALUES.get(names, ()):
            raise click.UsageError(f"bloompy does not support {' and '.join(option.opts)}: {_REMEDIES[names]}")

    def remark(context: click.Context, option: click.Parameter, value: bool | str | None) -> None:
        if value:
            click.echo(f"{option.opts[0]} has no effect: {ignored[option.opts[0]]}", err=True)

    for names in _REMEDIES:
        command = click.option(*names.split(), hidden=True, expose_value=False, is_eager=True, callback=reject)(command)
    for name in ignored:
        command = click.option(name, is_flag=name in _IGNORED_FLAGS, hidden=True, expose_value=False, callback=remark)(command)
    return command


class _HadoopStyleCommand(command_base.ConfigurableCommand):
    """A command whose long options begin with a single dash.

    click reads an unknown option of this form as several one-letter flags, and reports only one letter. This class reports the whole word.
    """

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments. For an unknown option, suggest the closest known option."""
        option_names = [name for param in self.get_params(context) for name in param.opts]
        unknown = [word for word in args if re.fullmatch(r"-(?!D)[A-Za-z]{2,}", word) and word not in option_names]
        try:
            return super().parse_args(context, self._with_repeated_options(context, args))
        except click.NoSuchOption as error:
            if not unknown or error.option_name.startswith("--"):
                raise
            raise click.NoSuchOption(unknown[0], None, list(filter(None, [closest(unknown[0], option_names)])), context) from None

    def _with_repeated_options(self, context: click.Context, args: list[str]) -> list[str]:
        """Rewrite `-input a b` as `-input a -input b`, which click can parse."""
        options = [param for param in self.get_params(context) if isinstance(param, click.Option)]
        with_value = {name for option in options if not option.is_flag for name in option.opts}
        rewritten = list[str]()
        latest_option = ""
        expects_value = False
        for word in args:
            if expects_value:
                expects_value = False
            elif word.startswith("-"):
                latest_option = word
                expects_value = word in with_value
            elif latest_option in _WITH_SEVERAL_VALUES:
                rewritten.append(latest_option)
            rewritten.append(word)
        return rewritten


@mr.command(cls=_HadoopStyleCommand, context_settings={"help_option_names": ["--help", "-h", "-help", "-info"]})
@click.option(
    "-input", "--input", "inputs", multiple=True, required=True,
    help="Files, directories or globs, local or fs://host:port/path. Can be repeated.",
)  # fmt: skip
@click.option("-output", "--output", required=True, help="Directory for the output. It must not contain output yet.")
@click.option(
    "-mapper",
    "--mapper",
    metavar="COMMAND",
    help="Command that reads input lines, and writes tab-separated keys and values.  [default: cat]",
)
@click.option("-combiner", "--combiner", metavar="COMMAND", help="Command that reduces one mapper's lines before they are sent.")
@click.option(
    "-reducer", "--reducer", metavar="COMMAND", help="Command that reads lines sorted by key, and writes the output.  [default: cat]"
)
@click.option("-numReduceTasks", "--reduces", type=click.IntRange(0), help="Number of reduce tasks; 0 for none.  [default: 1]")
@click.option(
    "-files", "-file", "-cacheFile", "--files", multiple=True, metavar="PATH[#NAME],…",
    help="Files and directories to place in each task's working directory. Can be repeated.",
)  # fmt: skip
@click.option("-cmdenv", "--cmdenv", multiple=True, metavar="NAME=VALUE", help="An environment variable for the commands. Can be repeated.")
@click.option("-partitioner", "--partitioner", metavar="CLASS", help="KeyFieldBasedPartitioner, to partition by a part of the key.")
@click.option("-D", "-jobconf", "--property", "properties", multiple=True, metavar="NAME=VALUE", help="A Hadoop property. Can be repeated.")
@_unsupported_options
@user_option
@values_option
@local_options
@click.option("--quiet", is_flag=True, help="Show only the result, not the progress.")
@json_option
@connection_options
def streaming(
    inputs: tuple[str, ...],
    output: str,
    quiet: bool,
    as_json: bool,
    jobtracker: str | None,
    secret: ClusterSecret | None,
    timeout_s: float,
    user: str | None,
    values: dict[str, str],
    workers: int | None,
    memory_mb: int,
    task_timeout_s: float,
    **described: Any,
) -> None:
    """Run a Hadoop Streaming job.

    The mapper and the reducer can be any programs.

    Example: bloompy mr streaming -input logs -output counts -mapper 'cut -f 1' -reducer 'uniq -c'

    The commands run without a shell, so use sh -c '…' if you need pipes. Without --jobtracker, the job runs on this machine.

    bloompy differs from Hadoop in these details:

    \b
    - In the output, a line without a value has no trailing tab.
    - Without a mapper, lines pass unchanged, without their byte offsets.
    - Keys that the comparator finds equal stay as they are, and sort by their
      bytes. Hadoop replaces them all with the first one.
    - Quotes within a word do not split it, and '' is an empty argument.
    - In a separator, a backslash followed by t means a tab.
    - mapreduce_map_input_file is absolute, with symbolic links resolved.

    You can set the following properties with -D, also under their Hadoop 1 names. Each separator defaults to a tab.

    \b
    mapreduce.job.name, mapreduce.job.reduces
      The name of the job, and the number of reduce tasks.
    stream.map.output.field.separator, stream.num.map.output.key.fields
      Which fields of a mapper's line are the key; by default the first.
      For a reducer's lines, write reduce instead of map.
    stream.reduce.input.field.separator
      The separator between key and value in a reducer's input.
    mapreduce.output.textoutputformat.separator
      The separator between key and value in the output.
    mapreduce.map.output.key.field.separator
      The separator within a key, for the next two properties.
    mapreduce.partition.keypartitioner.options
      The fields that choose the reduce task, such as -k1,2; by default all.
      It needs -partitioner KeyFieldBasedPartitioner.
    mapreduce.partition.keycomparator.options
      The order of keys, such as -k2,2nr; by default byte order. It needs
      mapreduce.job.output.key.comparator.class=KeyFieldBasedComparator.
    stream.non.zero.exit.is.failure
      Set to false to accept any exit status, such as 1 from grep.
    mapreduce.input.fileinputformat.split.maxsize
      The size of the pieces of large files, in bytes; by default 1 to 32 MiB.
    mapreduce.input.fileinputformat.split.minsize, mapreduce.job.maps
      Make the pieces larger. Use a large minsize if mappers need whole files.
    bloompy.input.allow.nul
      Set to true to read input with NULs, which could otherwise be UTF-16.
    """
    job = _job(**described)
    for remark in job.remarks:
        click.echo(printable(remark), err=True)
    runner = JobRunner(jobtracker, secret, timeout_s, user, workers, memory_mb, task_timeout_s, values)
    with progress_display(quiet) as bar, runner.connected() as client:
        status = job.run(client, _split_paths(inputs), output, bar.show)
        bar.end()
        if not quiet:
            runner.show_logs(client, status.jobid)
    show_result(status, output, as_json)


def _job(
    mapper: str | None,
    combiner: str | None,
    reducer: str | None,
    reduces: int | None,
    files: tuple[str, ...],
    cmdenv: tuple[str, ...],
    partitioner: str | None,
    properties: tuple[str, ...],
) -> StreamingSubmission:
    """Build the streaming job from the command's options. As in Hadoop, the reducer "NONE" means a job without reduce tasks."""
    from attrs import evolve

    from bloompy_mr.errors import JobError
    from bloompy_mr.streaming.hadoop_properties import PARTITIONER, REDUCES, Properties
    from bloompy_mr.streaming.submission import assignments, side_files_of, submission_of

    chosen = {PARTITIONER: partitioner, REDUCES: 0 if reducer == "NONE" else reduces}
    job = submission_of(
        Properties([*assignments(properties, "-D"), *((name, str(value)) for name, value in chosen.items() if value is not None)]),
        name="streaming",
        mapper=_commands("mapper", mapper),
        combiner=_commands("combiner", combiner),
        reducer=_commands("reducer", None if reducer == "NONE" else reducer),
        variables=dict(assignments(cmdenv, "-cmdenv")),
        side_files=side_files_of(_split_paths(files)),
        as_hadoop=True,
    )
    unused_commands = [] if job.work.reduces else [*job.work.combiner, *job.work.reducer]
    remarks = [*job.remarks, *(f"{command} does not run, because the job has no reduce tasks" for command in unused_commands)]
    for text in cmdenv:
        if re.search(r" \w+=", text):
            hint = "to set several, repeat -cmdenv; to set one with such a value, begin the command with env 'NAME=VALUE'"
            raise JobError(f"-cmdenv {text!r} may set one variable, or several as in Hadoop", hint=hint)
    return evolve(job, work=evolve(job.work, combiner=()) if unused_commands else job.work, remarks=remarks)


def _commands(role: str, text: str | None) -> list[StreamingCommand]:
    """Return a list with the command for `role`, such as "mapper". The list is empty if the role passes its lines on unchanged."""
    from bloompy_mr.errors import JobError
    from bloompy_mr.streaming.external_command import command_of

    if text is None or text.endswith((".lib.IdentityMapper", ".lib.IdentityReducer")):
        return []
    if text == "aggregate" or text.startswith("org.apache."):
        raise JobError(f"the {role} {text} is a Java class, which bloompy cannot run", hint="use a command that does the same")
    return [command_of(role, text, as_hadoop=True)]


def _split_paths(values: Iterable[str]) -> list[str]:
    """Split each value at its commas, and return all paths. A value that names an existing file is not split."""
    from bloompy_mr.io.input_patterns import split_at_commas
    from bloompy_mr.io.local_globs import exists_literally

    return [path for text in values for path in ([text] if exists_literally(text) else split_at_commas(text)) if path]

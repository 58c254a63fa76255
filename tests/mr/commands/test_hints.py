"""Each option and argument that an error of `bloompy mr` names exists, and following the hint gives the right result."""

import ast
import inspect
import json
import re
import shlex
from functools import cache
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

import bloompy_mr
from bloompy_mr.commands import mr
from bloompy_mr.mrjob.job import MRJob

pytestmark = pytest.mark.slow

SOURCE = Path(bloompy_mr.__file__).parent
RUN_JOBS = ("run", "flow", "streaming")
PRINTED_BY = {
    "commands/command_group.py": (*RUN_JOBS, "jobs", "status", "logs", "tasktracker"),
    "commands/flows.py": ("flow", "columns"),
    "commands/jobtracker.py": ("jobtracker",),
    "commands/run.py": ("run",),
    "commands/scheduler_options.py": ("jobtracker", "simulate"),
    "commands/simulate.py": ("simulate",),
    "commands/streaming.py": ("streaming",),
    "commands/tasktracker.py": ("tasktracker",),
    "errors.py": ("flow",),  # Only `TooLarge` has a text of its own.
    "examples/": ("run",),
    "flows/": ("flow",),
    "mrjob/": ("mrjob",),
    "policies.py": ("jobtracker", "simulate"),
    "streaming/": ("streaming", "mrjob"),
    # Streaming jobs pass their bytes on without decoding them.
    "text/decode_errors.py": ("run", "flow", "columns"),
    "text/file_format_detection.py": ("run", "flow", "columns"),
    "tracker/tasktracker.py": ("tasktracker",),
}
"""The commands that can print the texts of a module or folder. Any command that runs a job can print those of all other modules."""
NOT_OURS = {
    "data/key_order.py": {"frozen="},
    "flows/columns/syntax/coarse_times.py": {"minute=", "second=", "microsecond="},
    "flows/command_helpers.py": {"visits="},
    "flows/explain_plan.py": {"style="},
    "flows/formats/error_hints.py": {"seconds="},
    "hosted/on_dask.py": {"asynchronous="},
    "text/compression.py": {"--long", "--ultra"},
}
"""Options and arguments that belong to Python, HTML, Dask, zstd or the user's own flow."""
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*[a-z]")
ARGUMENT = re.compile(r"(?<![\w.-])[a-z][a-z_]+=(?!=)")


@cache
def messages():
    """Return (module, text) for each string of the source, except for docstrings and the declarations of options."""

    def texts(node):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            return
        if isinstance(node, ast.Call) and re.search(r"option$|add_argument$|\.command$", ast.unparse(node.func)):
            return
        if isinstance(node, ast.JoinedStr):
            yield "".join(part.value if isinstance(part, ast.Constant) else "…" for part in node.values)
            for part in node.values:
                if isinstance(part, ast.FormattedValue):
                    yield from texts(part)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value
        else:
            for child in ast.iter_child_nodes(node):
                yield from texts(child)

    paths = [path for path in sorted(SOURCE.rglob("*.py")) if path.name != "options.py" or path.parent.name != "mrjob"]
    return [
        (path.relative_to(SOURCE).as_posix(), text) for path in paths for text in texts(ast.parse(path.read_text("utf-8"))) if " " in text
    ]


@cache
def options_of(name):
    if name == "mrjob":
        return {option for action in MRJob([]).arg_parser._actions for option in action.option_strings}
    command = mr.get_command(click.Context(mr), name)
    return {"--help", *(option for param in command.params for option in (*param.opts, *param.secondary_opts))}


def test_each_option_in_a_message_belongs_to_the_command_that_prints_it():
    unknown = []
    named = set()
    for module, text in messages():
        commands = next((names for prefix, names in PRINTED_BY.items() if module.startswith(prefix)), RUN_JOBS)
        # A text may also name the option of another command, if it says which.
        others = re.findall(r"bloompy mr ([a-z]+)", text)
        for option in set(OPTION.findall(text)) - NOT_OURS.get(module, set()):
            named.add(option)
            if not any(option in options_of(other) for other in others):
                unknown += [f"{module}: {name} has no {option}: {text}" for name in commands if option not in options_of(name)]
    assert not unknown, "\n".join(unknown)
    assert {"--encoding", "--no-escape-formulas", "--memory-mb"} <= named


def declared_arguments():
    """Return the names of all parameters and attributes that the public classes and functions accept."""
    from bloompy_mr import extending, policies
    from bloompy_mr.executor import executor

    names = {"delimiter", "escapechar", "quoting"}  # `files` passes these to `csv`.
    public = [getattr(bloompy_mr, name) for name in bloompy_mr.__all__] + [
        value for module in (policies, extending, executor) for value in vars(module).values()
    ]
    classes = list(filter(inspect.isclass, public))
    names.update(name for owner in classes for name in getattr(owner, "_declared", ()))  # The params of policies.
    methods = [getattr(method, "__func__", method) for owner in classes for _, method in inspect.getmembers(owner, inspect.isroutine)]
    for function in filter(inspect.isfunction, [*public, *methods]):
        code = inspect.unwrap(function).__code__
        names.update(code.co_varnames[: code.co_argcount + code.co_kwonlyargcount])
    return names


def test_each_argument_in_a_message_exists():
    known = declared_arguments()
    unknown = [
        f"{module}: {argument} in {text}"
        for module, text in messages()
        for argument in set(ARGUMENT.findall(text)) - NOT_OURS.get(module, set())
        if argument[:-1] not in known
    ]
    assert not unknown, "\n".join(unknown)


# -- real failures

COPY = """
from bloompy import interface, rule
from bloompy_mr import Flow, files

class Copy(Flow, records=True):
    given = files("given.csv", "name: str"{options})
    out = interface.output("name: str")

    @rule
    def copy(self):
        self.out <= self.given
"""
REACH = """
from bloompy import interface, rule
from bloompy_mr import Flow, files

class Copy(Flow):
    given = files("given.csv", "name: str")
    out = interface.output("name: str")

    @rule
    def add_suffixes(self):
        self.out <= ((row.name,) for row in self.given)
        self.out <= ((row.name[1:],) for row in self.out if len(row.name) > 2)
"""
WESTERN = "name\nZoë\n".encode("cp1252")
FLOW = "flow {program}:Copy out=out.csv --quiet"
FAILURES = [
    # The command, its program and input, the advice to follow as the error prints it, and the right result.
    (FLOW, COPY.format(options=""), WESTERN, "--encoding cp1252", "name\nZoë\n"),
    (FLOW + " --small-mb 0", COPY.format(options=""), WESTERN, "--encoding cp1251", "name\nZoл\n"),
    (FLOW, COPY.format(options=""), WESTERN, "--encoding utf-8:replace", "name\nZo\ufffd\n"),
    (FLOW, COPY.format(options=""), "name\nZoe\n".encode("utf-16-le"), "--encoding utf-16-le", "name\nZoe\n"),
    (FLOW, COPY.format(options=', encoding="utf-16"'), "name\nZoë\n".encode("utf-16-le"), "--encoding utf-16-le", "name\nZoë\n"),
    (FLOW, COPY.format(options=', encoding="windows-1252"'), WESTERN + b"\x81\n", "--encoding cp1252:replace", "name\nZoë\n\ufffd\n"),
    (FLOW, COPY.format(options=""), b"name\n=1+1\n", "--escape-formulas", "name\n'=1+1\n"),
    (FLOW, COPY.format(options=""), b"name\n=1+1\n", "--no-escape-formulas", "name\n=1+1\n"),
    (FLOW + " --small-mb 0", REACH, b"name\nann\n", "--small-mb", "name\nann\nnn\n"),
    ("columns given.csv", "", WESTERN, "--encoding cp1252", 'encoding="cp1252"'),
    ("columns given.*", "", b"name,age\nann,3\n", "--format csv", '"name, age: int", format="csv"'),
    ("run wordcount --input given.csv --output out --reduces 1 --quiet", "", WESTERN, "--encoding cp1252", "Zoë\t1\nname\t1\n"),
    ("streaming -input given.csv -output out --quiet", "", b"a\0b\n", "-D bloompy.input.allow.nul=true", "a\0b\n"),
]


def invoke(command):
    return CliRunner().invoke(mr, shlex.split(command))


@pytest.mark.parametrize(("command", "program", "given", "advice", "expected"), FAILURES, ids=[case[3] for case in FAILURES])
def test_following_a_hint_gives_the_right_result(tmp_path, monkeypatch, command, program, given, advice, expected):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("bloompy_mr.flows.evaluation.SMALL_BYTES", 0)  # Otherwise, only 16 MiB would be too large for recursion.
    Path(f"{tmp_path.name}.py").write_text(program)
    Path("given.csv").write_bytes(given)
    Path("given.jsonl").write_bytes(given)
    command = command.format(program=f"{tmp_path.name}.py")
    refused = invoke(command)
    assert refused.exit_code == 1
    assert advice in refused.output.partition("hint: ")[2]

    followed = invoke(f"{command} {advice}" + (" 1" if advice == "--small-mb" else ""))
    assert followed.exit_code == 0, followed.output
    if command.startswith("columns"):
        assert expected in followed.stdout
    else:
        assert Path("out.csv" if command.startswith("flow") else "out/part-00000").read_text("utf-8") == expected


def test_the_option_does_not_garble_a_data_set_that_declares_another_encoding(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("cyrillic.py").write_text(COPY.format(options=', encoding="cp1251"'))
    Path("given.csv").write_bytes(WESTERN)
    refused = invoke("flow cyrillic.py:Copy --encoding cp1252")
    assert "given is declared as cp1251" in refused.output
    Path("western.py").write_text(COPY.format(options=", " + re.search('encoding=".*?"', refused.output)[0]))
    assert json.loads(invoke("flow western.py:Copy --json --quiet").stdout)["outputs"] == {"out": [{"name": "Zoë"}]}

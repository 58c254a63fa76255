"""What holds for every command: help, names, variables, suggestions; and that asking for them loads little."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from bloompy.commands.command_base import CommandGroup, ConfigurableCommand
from bloompy.commands.commands import main
from bloompy.commands.config_file import name_of, options_of, walk_commands
from bloompy.commands.options import ServerOption
from bloompy.errors import UsageError

EVERY = dict(walk_commands(main))
NAMED = {" ".join(path): path for path in EVERY}


def run(*arguments: str, **environment: str) -> Result:
    clean = {name: None for name in os.environ if name.startswith("BLOOMPY_")}
    return CliRunner().invoke(main, arguments, env={**clean, "BLOOMPY_CONFIG": os.devnull, "BLOOMPY_CACHE_DIR": "off", **environment})


@pytest.mark.slow
@pytest.mark.parametrize("name", NAMED)
def test_every_command_has_help(name: str) -> None:
    path, command = NAMED[name], EVERY[NAMED[name]]
    assert isinstance(command, ConfigurableCommand), "make it by @click.command(cls=Command): bloompy/commands/commands.py"
    shown = run(*path, "--help")
    assert shown.exit_code == 0, shown.output
    assert [line for line in shown.output.splitlines() if len(line) > 80] == []
    assert command.help, "it has no docstring"
    if not any("-h" in one.opts for one in command.params):
        assert run(*path, "-h").output == shown.output
    for option in options_of(command):
        if isinstance(option, ServerOption):
            assert option.envvar in [f"BLOOMPY_{server}_PROGRAM" for server in ("NAMENODE", "DATANODE", "REPLICA", "JOBTRACKER")]
        else:
            assert option.envvar == f"BLOOMPY_{name_of(option).upper()}"
        assert option.is_flag or option.envvar in shown.output
        assert option.help, f"{option.opts} has no help"
        assert option.metavar != "SECONDS" or name_of(option).endswith("_s"), f"{option.opts} does not say by its name that it is seconds"


def test_no_summary_in_the_help_of_a_group_is_cut_off() -> None:
    """click shortens a summary that doesn't fit on its line. In a terminal of 80 columns, it uses 78."""
    cut_off = []
    for path, group in {(): main, **EVERY}.items():
        if isinstance(group, CommandGroup):
            shown = CliRunner().invoke(main, [*path, "--help"], terminal_width=78, env={"BLOOMPY_CONFIG": os.devnull}).output
            summaries = shown.partition("\nCommands:\n")[2].partition("\n\n")[0].splitlines()
            assert summaries, shown
            cut_off += [" ".join([*path, *line.split()]) for line in summaries if line.endswith("...")]
    assert cut_off == []


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in NAMED if name != "paxos put"])  # its values may begin with "-"
def test_every_command_says_which_option_was_meant(name: str) -> None:
    option = [f"--{name_of(one).replace('_', '-')}" for one in options_of(EVERY[NAMED[name]])][-1:] or ["--help"]
    wrong = run(*NAMED[name], f"{option[0][:4]}{option[0][5:]}x")
    assert (wrong.exit_code, f"Did you mean {option[0]}?" in wrong.output.replace("'", "")) == (2, True), wrong.output


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("help", "--help"),
        ("ls", "bloompy fs ls"),
        ("get", "bloompy fs get or bloompy paxos get"),
        ("chekc", "check"),
        ("fs lss", "ls"),
        ("fs members ad", "add"),
        ("fs --confg x ls", "--config"),
    ],  # which all have, unseen
)
def test_a_command_that_was_meant_is_named(typed: str, meant: str) -> None:
    wrong = run(*typed.split())
    assert (wrong.exit_code, f"Did you mean {meant}?" in wrong.output.replace("'", "")) == (2, True), wrong.output


def test_a_flag_for_readable_sizes_is_no_help() -> None:
    assert "no NameNode given" in run("fs", "ls", "-h").output


@pytest.mark.parametrize(
    ("error", "status", "said"),
    [
        (UsageError("no", hint="yes"), 1, "Error: [BLM306] no\nhint: yes\n"),
        (FileNotFoundError(2, "No such file", "a\x1b"), 1, "Error: a\\x1b: No such file\n"),
        (BrokenPipeError(), 0, ""),
    ],
)
def test_errors_are_messages_with_their_exit_status(error: BaseException, status: int, said: str) -> None:
    def fail() -> None:
        raise error

    group = CommandGroup("group", commands={"fail": ConfigurableCommand("fail", callback=fail)})
    done = CliRunner().invoke(group, ["fail"])
    assert (done.exit_code, done.output) == (status, said)


LIGHT = """
import json, sys
from bloompy.commands.commands import main
from bloompy.commands.config_file import walk_commands
sys.modules.pop('sitecustomize', None)  # Debian's Python imports it at every start.
counts = {}
for name in ("fs", "paxos", "mr"):
    list(walk_commands(main.get_command(None, name)))
    counts[name] = sum(one.partition('.')[0] not in sys.stdlib_module_names for one in sys.modules)
list(walk_commands(main))
print(json.dumps([counts, sorted(sys.modules)]))
"""


@pytest.mark.slow
def test_commands_are_known_without_what_they_run() -> None:
    """Shells complete words by it, and names of a configuration are looked up in all of them."""
    counts, loaded = json.loads(subprocess.run([sys.executable, "-c", LIGHT], capture_output=True, text=True, check=True).stdout)
    heavy = ("bloompy.program", "bloompy.engine", "bloompy.language.compiler", "bloompy.sim", "asyncio", "ssl", "sqlite3", "tomllib")
    assert [name for name in loaded if name in heavy] == []
    assert counts["fs"] < 75  # without those of the standard library, of which each Python has more


def test_the_command_of_a_datanode_has_the_default_rack_of_the_rules() -> None:
    from bloompy_fs.commands import servers
    from bloompy_fs.rules import datanode

    assert servers.DEFAULT_RACK is datanode.DEFAULT_RACK


# --- shells -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("shell", "part"), [("bash", "complete -o nosort -F"), ("zsh", "#compdef bloompy"), ("fish", "complete --no-files")]
)
def test_shells_are_told_how_to_complete(shell: str, part: str) -> None:
    assert part in run("completion", shell).stdout


@pytest.mark.parametrize(
    ("words", "found"),
    [
        ("fs mk", ["mkdir"]),
        ("fs ls --hum", ["--human-readable"]),
        ("fs members ad", ["add"]),
        ("check rou", ["routes.py:Routes", "routes.py:Other"]),
        ("check sub/in", ["sub/inner.py:Inner"]),
        ("plot x", ["x"]),
    ],
)
def test_words_are_completed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, words: str, found: list[str]) -> None:
    (tmp_path / "routes.py").write_text("raise SystemExit('imported')\nclass Routes(Bloom):\n    pass\n\nclass Other(Routes): ...\n")
    (tmp_path / "sub").mkdir()
    (tmp_path / "sub" / "inner.py").write_text("class Inner(Bloom):\n    pass\n")
    monkeypatch.chdir(tmp_path)
    typed = ["bloompy", *words.split()]
    asked = run(_BLOOMPY_COMPLETE="bash_complete", COMP_WORDS=" ".join(typed), COMP_CWORD=str(len(typed) - 1))
    assert [line.partition(",")[2] for line in asked.output.splitlines()] == found


# --- what targets print -----------------------------------------------------------------------------------------

LOUD = """
import os
from bloompy import Bloom, rule, scratch, table
print("printed by Python")
os.system("echo printed by a command")

class Loud(Bloom):
    a = table("k")
    b = scratch("k")

    @rule
    def copying(self):
        self.b <= self.a
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    ["check {} --json", "plot {}", "explain {} --json", "count {} --json", "why {} b 1 --insert a 1 --json", "why {} b 1 --json"],
)
def test_prints_of_a_target_go_to_standard_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str], arguments: str
) -> None:
    (tmp_path / "loud.py").write_text(LOUD)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delitem(sys.modules, "loud", raising=False)
    monkeypatch.setenv("BLOOMPY_CONFIG", os.devnull)
    with suppress(SystemExit):
        main(arguments.format("loud.py:Loud").split(), standalone_mode=False)
    done = capfd.readouterr()
    assert sorted(done.err.splitlines()) == ["printed by Python", "printed by a command"]
    if "--json" in arguments:
        json.loads(done.out)
    else:
        assert re.match(r"<svg .*</svg>\n\Z", done.out, re.DOTALL)


# --- names that are nearly right --------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("check lod.py:Loud", "loud.py"),
        ("check lod:Loud", "loud"),
        ("check bloompy_fs.namenod:NameNode", "bloompy_fs.namenode"),
        ("why loud.py:tset a b 1", "test"),
        ("why loud.py:Loud bb 1", "b"),
        ("explain loud.py:Loud copyin", "copying"),
        ("plot loud.py:Loud --around aa", "a"),
        ("mr run wordcont --input x --output y", "wordcount"),
    ],
)
def test_what_was_meant_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, typed: str, meant: str) -> None:
    (tmp_path / "loud.py").write_text(LOUD + "\ndef test(sim): ...\n")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delitem(sys.modules, "loud", raising=False)
    wrong = run(*typed.split())
    assert wrong.exit_code != 0
    assert f"did you mean {meant}?" in wrong.output, wrong.output

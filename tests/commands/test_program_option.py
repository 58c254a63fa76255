"""The option --program: its sources, the params of its class, and the way from a class to a child process."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import click
import pytest
from click.testing import CliRunner, Result

from bloompy import Bloom, param
from bloompy.commands.command_base import CommandGroup
from bloompy.commands.config_file import Configuration
from bloompy.commands.options import ProgramTargetParam, settings_option
from bloompy.commands.serving.program_option import checked_program, program_arguments, program_option, target_of, typed_settings
from bloompy.errors import ParameterError, UsageError


class Base(Bloom):
    pass


class Tuned(Base):
    label = param("")
    strict = param(False)
    words = param(())
    numbers = param(frozenset({1}))
    anything = param(None)


def serve(*arguments: str, **variables: str) -> Result:
    """Run a command that prints its program and params. It has the name of a real server, so that `bloompy.toml` has a section for it."""
    group = CommandGroup("mr")

    @group.command()
    @program_option("JobTracker", f"{__name__}:Base")
    @settings_option("")
    def jobtracker(program: Any, settings: dict[str, Any]) -> None:
        click.echo(f"{program and program.__name__} {typed_settings(program, settings)}", nl=False)

    return CliRunner().invoke(group, ["jobtracker", *arguments], env=variables, catch_exceptions=False)


@pytest.fixture(autouse=True)
def own_import_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", list(sys.path))


def test_a_child_gets_the_class_and_equal_params() -> None:
    parameters = {"label": "007", "strict": True, "words": ("a,b", "1"), "numbers": frozenset(), "anything": "12"}
    assert serve(*program_arguments(Tuned, parameters)).stdout == f"Tuned {parameters}"


def test_what_a_child_cannot_get_is_an_error() -> None:
    class Local(Base):
        pass

    with pytest.raises(UsageError, match="not at the top level"):
        target_of(Local)
    with pytest.raises(UsageError, match="cannot get the param anything"):
        program_arguments(Tuned, {"anything": Path("x")})


@pytest.mark.slow
@pytest.mark.parametrize(("condition", "expected"), [('__name__ == "__main__"', "script.py:Mine"), ("True", "without running the script")])
def test_a_child_imports_only_a_guarded_script(condition: str, expected: str, tmp_path: Path) -> None:
    imports = f"from bloompy import Bloom\nfrom {target_of.__module__} import target_of\n"
    (tmp_path / "script.py").write_text(f"{imports}class Mine(Bloom): pass\nif {condition}: print(target_of(Mine))\n")
    result = subprocess.run([sys.executable, tmp_path / "script.py"], capture_output=True, text=True, timeout=120)
    assert expected in result.stdout + result.stderr


def test_a_file_is_relative_to_the_configuration(tmp_path: Path) -> None:
    (tmp_path / "beside_toml.py").write_text(f"from {__name__} import Tuned\n")
    (tmp_path / "bloompy.toml").write_text('[mr.jobtracker]\nprogram = "beside_toml.py:Tuned"\nset = {words = ["a", "b"], strict = true}\n')
    assert serve("--config", f"{tmp_path}/bloompy.toml").stdout == "Tuned {'words': ('a', 'b'), 'strict': True}"


def test_a_policy_is_relative_to_the_configuration_even_if_the_working_directory_has_such_a_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "mine.py").touch()
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "settings" / "bloompy.toml"
    file.parent.mkdir()
    file.write_text('policy = "mine.py:Fair"\n')
    option = click.Option(["--policy"], type=ProgramTargetParam())
    entry = Configuration.read(str(file)).entry(("mr", "jobtracker"), option)
    assert entry is not None
    assert entry.for_option(option) == f"{file.parent / 'mine.py'}:Fair"


@pytest.mark.parametrize("heading", ["", "[mr]"])
def test_an_enclosing_section_gives_no_program(heading: str, tmp_path: Path) -> None:
    (tmp_path / "bloompy.toml").write_text(f'{heading}\nprogram = "{__name__}:Tuned"\n')
    result = serve("--config", f"{tmp_path}/bloompy.toml")
    assert result.exit_code == 2
    assert "Tuned" not in result.stdout
    assert "line 2" in result.stderr
    assert "[mr.jobtracker]" in result.stderr


def test_each_server_has_its_own_variable() -> None:
    target = f"{__name__}:Tuned"
    assert serve(BLOOMPY_PROGRAM=target, BLOOMPY_NAMENODE_PROGRAM=target).stdout == "None {}"
    assert serve(BLOOMPY_JOBTRACKER_PROGRAM=target).stdout == "Tuned {}"


@pytest.mark.parametrize(("target", "message"), [
    ("bloompy.std:LeaseServer", "not a subclass of Base"), ("absent.py:Mine", "no file absent.py"), ("mine.py", "mine.py:CLASS"),
])  # fmt: skip
def test_a_wrong_target_is_named_with_its_source(target: str, message: str) -> None:
    result = serve(BLOOMPY_JOBTRACKER_PROGRAM=target)
    assert result.exit_code == 2
    assert message in result.stderr
    assert "from BLOOMPY_JOBTRACKER_PROGRAM" in result.stderr


def test_an_instance_is_not_a_program() -> None:
    with pytest.raises(ParameterError, match="an instance of Tuned"):
        checked_program(Tuned(), Base)

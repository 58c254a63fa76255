"""Commands write UTF-8. A report in a script or in pytest is escaped where the output has no Unicode, and never crashes."""

from __future__ import annotations

import ast
import io
import json
import os
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from bloompy.base.markup.row_layout import aligned_lines
from bloompy.base.plain_text import fitted_to_stdout
from bloompy.commands.commands import main
from bloompy.commands.output import use_utf8_output, write_json, write_page, write_table
from bloompy.inspection.pictures.spacetime import spacetime_text
from tests.inspection.pictures.test_spacetime import broadcast

ROOT = Path(__file__).parents[2]
ENCODINGS = ["ascii", "latin-1", "cp1252", "cp437"]
DATA = "a→b ✓ … Σοφία 日本"

FAILING_TEST = """
from bloompy import Bloom, channel, rule, table

class Ping(Bloom):
    todo = table("word")
    ping = channel("@to, word")
    got = table("word")

    @rule
    def send(self):
        self.ping <~ (("b", t.word) for t in self.todo)
        self.got <= (p.word for p in self.ping)

def test_ping(sim):
    sim.add(Ping, "a").todo.insert(("✓",))
    sim.add(Ping, "b")
    sim.run(1)
    print(sim.why("b", "got", ("✓",)))
    raise AssertionError(str(sim.why_not("b", "got", ("other",))))

if __name__ == "__main__":
    from bloompy.sim import Simulation
    test_ping(Simulation())
"""


def pipe(encoding: str, errors: str = "strict") -> io.TextIOWrapper:
    return io.TextIOWrapper(io.BufferedWriter(io.BytesIO()), encoding, errors, newline="\n")


def written_to(stream: io.TextIOWrapper) -> bytes:
    stream.flush()
    return stream.buffer.raw.getvalue()


def run_python(folder: Path, encoding: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    (folder / "test_ping.py").write_text(FAILING_TEST, "utf-8")
    environment = {**os.environ, "PYTHONIOENCODING": encoding, "COLUMNS": "100"}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, encoding=encoding.partition(":")[0], check=False)


def test_the_help_is_in_utf8() -> None:
    arguments = ["count", "--help"]
    in_unicode = CliRunner().invoke(main, arguments).stdout
    assert not in_unicode.isascii()
    assert CliRunner(charset="cp437").invoke(main, arguments).stdout_bytes.decode().splitlines() == in_unicode.splitlines()


@pytest.mark.parametrize("errors", ["strict", "surrogateescape"])
@pytest.mark.parametrize("encoding", ENCODINGS)
def test_diagrams_and_tables_stay_aligned(encoding: str, errors: str) -> None:
    events = broadcast().message(9, "a", "ü", 3.0, 3.1, {"x": [("日", "✓" * 50)]}).events
    with redirect_stdout(pipe(encoding, errors)) as stream:
        table = aligned_lines([["key", "value"], ["日本", "1"], ["'✓'", "2"]])
        print(spacetime_text(events, 130), fitted_to_stdout("\n".join)(table), sep="\n")
    *diagram, head, _, first, second = written_to(stream).decode(encoding).splitlines()
    assert diagram == spacetime_text(events, 130, ascii=True).splitlines()
    assert "\\u25" not in "".join(diagram)
    assert head.index("value") == first.rindex("1") == second.rindex("2")


def test_a_report_escapes_only_what_the_output_lacks() -> None:
    report = fitted_to_stdout(str)
    with redirect_stdout(pipe("cp1252")):
        assert report("└ got('ü日', …)") == "\\u2514 got('ü\\u65e5', …)"
    for stream in (pipe("utf-8"), io.StringIO(), None):
        with redirect_stdout(stream):
            assert report(DATA) == DATA


@pytest.mark.slow
def test_every_class_that_draws_itself_can_be_printed_without_unicode() -> None:
    """A class with an HTML form has a report as its text, so the method that builds that text needs the decorator."""
    without_symbols = {"Bloom", "ModuleHandle", "Schedule", "ShownStep", "SimNode"}
    missing = []
    for path in ROOT.glob("bloompy*/**/*.py"):
        source = path.read_text("utf-8")
        for node in ast.parse(source).body if "_repr_html_" in source else ():
            text = ast.unparse(node)
            draws_itself = isinstance(node, ast.ClassDef) and "_repr_html_" in text and node.name not in without_symbols
            is_fitted = "@fitted_to_stdout" in text or "return super().__str__()" in text
            if draws_itself and ("def __str__" in text or "def __repr__" in text) and not is_fitted:
                missing.append(f"{path}: {node.name}")
    assert missing == []


@pytest.mark.slow
def test_importing_bloompy_leaves_the_streams_alone(tmp_path: Path) -> None:
    script = "import sys, test_ping, bloompy.testing; print(sys.stdout.errors, sys.stderr.errors); print('a \\u2192 b')"
    done = run_python(tmp_path, "cp1252", "-c", script)
    assert done.stdout == "strict backslashreplace\n"
    assert "UnicodeEncodeError" in done.stderr


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_commands_lose_nothing_of_the_users_data(encoding: str) -> None:
    with redirect_stdout(pipe(encoding)) as stream, redirect_stderr(pipe(encoding)) as errors:
        use_utf8_output()
        click.echo(DATA)
        write_table([[DATA]])
        write_json(DATA)
        write_page("", DATA)
        click.echo(f"{DATA} \udcff", err=True)
    name, cell, document, page = written_to(stream).decode().splitlines()
    assert name == cell == json.loads(document) == DATA
    assert page.endswith(DATA)
    assert written_to(errors).decode() == f"{DATA} \\udcff\n"


@pytest.mark.slow
def test_a_script_prints_reports_and_errors(tmp_path: Path) -> None:
    done = run_python(tmp_path, "cp1252:surrogateescape", "test_ping.py")
    assert "\\u2514" in done.stdout
    assert "'\\u2713'" in done.stdout
    assert "AssertionError" in done.stderr
    assert "UnicodeEncodeError" not in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("options", "arrow"), [([], "->2"), (["-n1"], "\\u25b62")])
def test_pytest_shows_a_report_with_its_lines(tmp_path: Path, options: list[str], arrow: str) -> None:
    """A worker of xdist doesn't know the terminal's encoding, so it draws in Unicode."""
    shown = run_python(tmp_path, "cp1252:surrogateescape", "-m", "pytest", *options).stdout
    assert arrow in shown
    assert "\\n" not in shown
    assert "1 failed" in shown


@pytest.mark.slow
def test_the_tour_keeps_its_symbols(tmp_path: Path) -> None:
    shown = run_python(tmp_path, "latin-1", "-m", "bloompy", "tour").stdout.encode("latin-1").decode()
    assert "─── go(item=lamp) ───" in shown
    assert "\\u" not in shown

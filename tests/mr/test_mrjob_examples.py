"""mrjob's own examples give the same output as with mrjob, once their imports are changed. They are read from the installed package.

`python -m pytest -m slow tests/mr/test_mrjob_examples.py` runs all 14 that need neither Spark nor a Hadoop jar for their input or steps.
"""

from __future__ import annotations

import gzip
import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from bloompy_mr import LocalCluster
from tests.mr.common import SECRET

FOUND = importlib.util.find_spec("mrjob")
pytestmark = pytest.mark.skipif(
    FOUND is None or importlib.util.find_spec("distutils") is None or importlib.util.find_spec("pipes") is None,
    reason="needs mrjob, which does not work with Python 3.13 and later",
)

ARGUMENTS = {
    "most_used_word": ["a.txt", "b.txt.gz"],
    "words_containing_u_freq_count": ["a.txt", "b.txt.gz"],
    "boom": ["a.txt"],
    "count_lines_by_file": ["$PWD/a.txt", "$PWD/b.txt.gz"],
    "count_lines_right": ["a.txt", "b.txt.gz"],
    "count_lines_wrong": ["b.txt.gz"],  # it prints a line for each map task, and a compressed file has one
    "grep": ["-e", "rose's", "a.txt", "b.txt.gz"],
    "log_sampler": ["--sample-size", "1000", "a.txt"],  # all lines, in random order
    "next_word_stats": ["a.txt", "b.txt.gz"],
    "nick_nack": ["a.txt"],
    "phone_to_url": ["pages.wet.gz"],
    "text_classifier": ["$PWD/docs-to-classify/*.txt"],
    "wc": ["a.txt", "b.txt.gz"],
    "word_freq_count": ["docs-to-classify", "a.txt"],
}
QUICK = ["most_used_word", "next_word_stats"]
WITH_COMMANDS = ["grep", "words_containing_u_freq_count"]
PAGES = {"http://a.example/": "call 415-555-0100 or (212) 555 0199", "http://b.example/contact": "415.555.0100", "http://c.example/": "no"}


def web_archive() -> bytes:
    head = "WARC/1.0\r\nWARC-Type: conversion\r\nWARC-Target-URI: {}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\r\n"
    return b"".join(gzip.compress(f"{head.format(url, len(text))}{text}\r\n\r\n".encode()) for url, text in PAGES.items())


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """The examples, each also as `changed_NAME.py`, and their input."""
    assert FOUND is not None
    folder = shutil.copytree(Path(str(FOUND.origin)).parent / "examples", tmp_path / "examples")
    for path in list(folder.glob("mr_*.py")):
        (folder / f"changed_{path.name}").write_text(re.sub(r"(?m)^from mrjob\.", "from bloompy_mr.mrjob.", path.read_text()))
    (folder / "a.txt").write_bytes("a rose is a rose\nthe rose's thorn\tcuts you\n\nüber uns\n".encode() * 3)
    (folder / "b.txt.gz").write_bytes(gzip.compress(b"our rose's name\nis a bud\n"))
    (folder / "pages.wet.gz").write_bytes(web_archive())
    return folder


def run(folder: Path, script: str, arguments: list[str], **variables: str) -> subprocess.CompletedProcess[bytes]:
    command = [sys.executable, script, "--no-conf"]
    for one in arguments:  # as a shell would
        command += sorted(map(str, folder.resolve().glob(one.removeprefix("$PWD/")))) if one.startswith("$PWD/") else [one]
    return subprocess.run(command, cwd=folder, env={**os.environ, "TMPDIR": str(folder), **variables}, capture_output=True)


def unordered(line: bytes) -> str:
    """A line without what depends on the order in which a reducer gets its values: the order in dicts, and the last digits of sums."""
    return json.dumps([json.loads(part, parse_float=lambda text: round(float(text), 9)) for part in line.split(b"\t")], sort_keys=True)


@pytest.mark.parametrize("name", [pytest.param(name, marks=() if name in QUICK else pytest.mark.slow) for name in ARGUMENTS])
def test_an_example_gives_the_output_of_mrjob(name: str, folder: Path, cluster: LocalCluster) -> None:
    if name == "phone_to_url":
        pytest.importorskip("warcio")
    runner = ["-r", "local", "--no-bootstrap-mrjob", "--num-cores", "1"] if name in WITH_COMMANDS else ["-r", "inline"]
    theirs = run(folder, f"mr_{name}.py", [*runner, *ARGUMENTS[name]])
    ours = run(folder, f"changed_mr_{name}.py", ARGUMENTS[name], BLOOMPY_JOBTRACKER=cluster.address, BLOOMPY_SECRET=SECRET.decode())
    assert ours.returncode == theirs.returncode == (name == "boom"), (ours.stderr + theirs.stderr).decode()
    assert all(b"Exception: BOOM" in one.stderr for one in (ours, theirs)) if name == "boom" else theirs.stdout
    read = unordered if name == "text_classifier" else bytes
    assert sorted(map(read, ours.stdout.splitlines())) == sorted(map(read, theirs.stdout.splitlines()))

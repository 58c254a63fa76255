"""mrjob's own examples give the same output as with mrjob, once their imports are changed. They are read from mrjob's environment.

These are all 14 that need neither Spark nor a Hadoop jar for their input or steps.
"""

from __future__ import annotations

import gzip
import json
import re
import runpy
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from bloompy_mr import LocalCluster
from tests.mr.common import SECRET
from tests.mr.mrjob import real_mrjob

pytestmark = [pytest.mark.slow, real_mrjob.needs_mrjob]

in_mrjob = real_mrjob.in_mrjob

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
WITH_COMMANDS = ["grep", "words_containing_u_freq_count"]
PAGES = {"http://a.example/": "call 415-555-0100 or (212) 555 0199", "http://b.example/contact": "415.555.0100", "http://c.example/": "no"}


def web_archive() -> bytes:
    head = "WARC/1.0\r\nWARC-Type: conversion\r\nWARC-Target-URI: {}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\r\n"
    return b"".join(gzip.compress(f"{head.format(url, len(text))}{text}\r\n\r\n".encode()) for url, text in PAGES.items())


@pytest.fixture
def folder(tmp_path: Path, in_mrjob: real_mrjob.Evaluate) -> Path:
    """The examples, each also as `changed_NAME.py`, and their input."""
    folder = shutil.copytree(Path(in_mrjob("mrjob.__file__")).parent / "examples", tmp_path / "examples")
    for path in list(folder.glob("mr_*.py")):
        (folder / f"changed_{path.name}").write_text(re.sub(r"(?m)^from mrjob\.", "from bloompy_mr.mrjob.", path.read_text()))
    (folder / "a.txt").write_bytes("a rose is a rose\nthe rose's thorn\tcuts you\n\nüber uns\n".encode() * 3)
    (folder / "b.txt.gz").write_bytes(gzip.compress(b"our rose's name\nis a bud\n"))
    (folder / "pages.wet.gz").write_bytes(web_archive())
    return folder


def arguments_of(name: str, folder: Path) -> Iterator[str]:
    """As a shell would pass them."""
    yield "--no-conf"
    for one in ARGUMENTS[name]:
        yield from sorted(map(str, folder.resolve().glob(one.removeprefix("$PWD/")))) if one.startswith("$PWD/") else [one]


def status_of(script: str) -> object:
    """Run a script in this process, which saves the time to start one."""
    try:
        runpy.run_path(script, run_name="__main__")
    except SystemExit as end:
        return end.code
    return 0


def unordered(line: bytes) -> str:
    """A line without what depends on the order in which a reducer gets its values: the order in dicts, and the last digits of sums."""
    return json.dumps([json.loads(part, parse_float=lambda text: round(float(text), 9)) for part in line.split(b"\t")], sort_keys=True)


@pytest.mark.parametrize("name", ARGUMENTS)
def test_an_example_gives_the_output_of_mrjob(
    name: str, folder: Path, cluster: LocalCluster, monkeypatch: pytest.MonkeyPatch, capsysbinary: pytest.CaptureFixture[bytes]
) -> None:
    if name == "phone_to_url":
        pytest.importorskip("warcio")
    monkeypatch.chdir(folder)
    monkeypatch.setenv("BLOOMPY_JOBTRACKER", cluster.address)
    monkeypatch.setenv("BLOOMPY_SECRET", SECRET.decode())
    monkeypatch.setattr(sys, "argv", ["", "--quiet", *arguments_of(name, folder)])
    runner = ["-r", "local", "--no-bootstrap-mrjob"] if name in WITH_COMMANDS else ["-r", "inline"]
    command = [real_mrjob.python(), f"mr_{name}.py", *runner, "--local-tmp-dir", folder, *arguments_of(name, folder)]
    theirs = subprocess.run(command, capture_output=True)
    status, ours = status_of(f"changed_mr_{name}.py"), capsysbinary.readouterr()
    assert status == theirs.returncode == (name == "boom"), (ours.err + theirs.stderr).decode()
    assert all(b"Exception: BOOM" in said for said in (ours.err, theirs.stderr)) if name == "boom" else theirs.stdout
    read = unordered if name == "text_classifier" else bytes
    assert sorted(map(read, ours.out.splitlines())) == sorted(map(read, theirs.stdout.splitlines()))

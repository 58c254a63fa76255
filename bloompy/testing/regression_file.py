"""Reads and writes the regression file: a text file of runs that once failed.

The file is in the same folder as the tests. Each test replays its saved runs before it tries new ones.

    test_store.py::test_agreement
        AssertionError: a lacks (3,)
        the 2nd frame from a to b is lost
        bloompy1:eNqLNtSJ…

Each paragraph is one run. It has the name of the test, a description for people, and the replay token.
bloompy does not interpret the description. Delete a paragraph to forget its run.

People edit, mail and merge this file. So the parser accepts wrapped tokens, any line ending, and UTF-16. If it cannot read something,
it reports the line number.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from pathlib import Path

from attrs import define, field, frozen

from bloompy.base.markup.value_format import one_line
from bloompy.errors import UsageError
from bloompy.sim.schedule import TOKEN_PREFIX

_FILE_HEADER = """\
# Failing runs, saved by bloompy. Each test first repeats the runs below its name.
# Only the last line of a paragraph counts; the words above it are for people. Delete a paragraph to forget its run.
"""
_TOKEN_START = re.compile(r"bloompy\d*:", re.IGNORECASE)
"""Matches the start of a replay token, of any version."""
_TOKEN_CONTINUATION = re.compile(r"[\w-]+=*")
"""Matches a line that continues a wrapped token."""
_CONFLICT = re.compile(r"(<{7}|\|{7}|>{7})( |$)|={7}$")
"""Matches the marker of a merge conflict."""
_BYTE_ORDER_MARKS = ((codecs.BOM_UTF8, "utf-8"), (codecs.BOM_UTF16_LE, "utf-16-le"), (codecs.BOM_UTF16_BE, "utf-16-be"))
"""The byte order marks, each with its encoding."""


@frozen
class Regression:
    """A saved run.

    Attributes:
        test: the name of the test without folders, such as "file.py::test_name".
        token: the replay token.
        description: the lines that describe the failure.
        line: the number of the token's line in the file, or 0 if the run was not read from a file.
    """

    test: str
    token: str
    description: tuple[str, ...] = ()
    line: int = field(default=0, eq=False)

    def __str__(self) -> str:
        return "\n".join([self.test, *(f"    {one_line(line)}" for line in (*self.description, self.token))])


@frozen
class UnparsedEntry:
    """A part of a regression file that cannot be read as a run.

    Attributes:
        line: the line number.
        test: the test that this part belongs to, or "" if that is unknown.
        what: a description of the problem.
        remedy: how the user can correct it.
    """

    line: int
    test: str
    what: str
    remedy: str


def read(path: Path) -> list[Regression]:
    """Return all runs of a file, or [] if the file does not exist.

    Raises:
        UsageError: a part of the file cannot be read as a run.
    """
    return _runs_or_raise(path, *_parse_file(path))


def read_all(path: Path) -> list[Regression]:
    """Return the readable runs of a file, and ignore its damaged paragraphs."""
    runs, _ = _parse_file(path)
    return runs


def of_test(path: Path, test: str) -> list[Regression]:
    """Return the runs that a file has for one test.

    Raises:
        UsageError: the file has an unreadable part that may belong to this test.
    """
    runs, problems = _parse_file(path)
    own_runs = [run for run in runs if run.test == test]
    own_problems = [problem for problem in problems if problem.test in ("", test)]
    return _runs_or_raise(path, own_runs, own_problems)


def save(path: Path, regression: Regression) -> bool:
    """Append a run to a file, and create the file if necessary. Return False if the file already has that run."""
    runs, _ = _parse_file(path)
    if any((run.test, run.token) == (regression.test, regression.token) for run in runs):
        return False
    if not path.exists():
        path.write_text(f"{_FILE_HEADER}\n{regression}\n", encoding="utf-8")
        return True
    # Append in the file's own encoding and with its own line endings, and leave the existing bytes as they are.
    text, encoding = _read_text(path)
    added = ("" if text.endswith("\n") or not text else "\n") + f"\n{regression}\n"
    with path.open("ab") as file:
        file.write(added.replace("\n", "\r\n" if "\r\n" in text else "\n").encode(encoding))
    return True


def _runs_or_raise(path: Path, runs: list[Regression], problems: list[UnparsedEntry]) -> list[Regression]:
    """Return `runs`, or raise UsageError for the first of the problems."""
    if problems:
        first = problems[0]
        raise UsageError(f"{path}, line {first.line}: {first.what}", hint=first.remedy)
    return runs


def _read_text(path: Path) -> tuple[str, str]:
    """Return the text of a file and the name of its encoding.

    Raises:
        UsageError: the file is neither UTF-8, nor UTF-16 with a byte order mark.
    """
    data = path.read_bytes()
    mark, encoding = next(((mark, name) for mark, name in _BYTE_ORDER_MARKS if data.startswith(mark)), (b"", "utf-8"))
    try:
        text = data[len(mark) :].decode(encoding)
    except UnicodeDecodeError as error:
        line = data[: error.start].count(b"\n") + 1
        raise UsageError(f"{path}, line {line}: this is not {encoding.upper()}", hint="save the file as UTF-8") from None
    # UTF-16 without a byte order mark can decode as UTF-8, but then every second character is NUL.
    if text.count("\0") > len(text) // 4:
        raise UsageError(f"{path}, line 1: this is UTF-16, or not text", hint="save the file as UTF-8")
    return text, encoding


@define
class _PartialRegression:
    """The part of a paragraph that the parser has read so far.

    Attributes:
        test, line: the name of the test, and the number of its line.
        description: the lines of the description.
        word, word_line: the replay token, and the number of the line in which it begins.
    """

    test: str = ""
    line: int = 0
    description: list[str] = field(factory=list)
    word: str = ""
    word_line: int = 0

    def run(self) -> Regression:
        return Regression(self.test, self.word, tuple(self.description), self.word_line)


def _parse_file(path: Path) -> tuple[list[Regression], list[UnparsedEntry]]:
    """Return the runs of a file, and the parts that cannot be read. Both lists are empty if the file does not exist."""
    runs: list[Regression] = []
    problems: list[UnparsedEntry] = []
    if path.exists():
        text, _ = _read_text(path)
        for entry in _parse_lines(text.splitlines()):
            if isinstance(entry, Regression):
                runs.append(entry)
            else:
                problems.append(entry)
    return runs, problems


def _parse_lines(lines: list[str]) -> Iterator[Regression | UnparsedEntry]:
    """Parse the lines of a regression file, and yield its runs and its unreadable parts in order."""
    paragraph = _PartialRegression()
    # The extra empty line ends the last paragraph.
    for number, line in enumerate([*lines, ""], 1):
        text = line.strip()
        if text.startswith("#"):
            continue
        if _CONFLICT.match(text):
            yield from _finish_paragraph(paragraph)
            paragraph = _PartialRegression()
            yield UnparsedEntry(
                number, "", "here is an unresolved merge conflict", "keep the runs of both sides, and delete the conflict markers"
            )
        elif not text:
            yield from _finish_paragraph(paragraph)
            paragraph = _PartialRegression()
        elif _TOKEN_START.match(text):
            # A second token in a paragraph is another run of the same test.
            if paragraph.word:
                yield paragraph.run()
                paragraph.description = []
            if not paragraph.test:
                yield UnparsedEntry(number, "", "a run without a test", "write the test above it: file.py::test_name")
            paragraph.word = text
            paragraph.word_line = number
        elif paragraph.word and _TOKEN_CONTINUATION.fullmatch(text):
            paragraph.word += text  # An editor or a mail program has wrapped the token.
        elif paragraph.word and line[0].isspace() and " " not in text:
            # A single indented word after a token is probably another token, whose start is damaged.
            yield UnparsedEntry(
                number, paragraph.test, f"{text[:60]!r} is not a replay token", f"begin it with {TOKEN_PREFIX!r}, or delete it"
            )
        elif not paragraph.test or (not line[0].isspace() and (paragraph.word or "::" in text)):
            # This line names a test. It begins a new paragraph, even if no empty line came before it.
            yield from _finish_paragraph(paragraph)
            paragraph = _PartialRegression(text, number)
        elif not paragraph.word:
            paragraph.description.append(text)


def _finish_paragraph(paragraph: _PartialRegression) -> Iterator[Regression | UnparsedEntry]:
    """Yield the run of a finished paragraph, or the reason why it is not a run. Yield nothing if the paragraph names no test."""
    if not paragraph.test:
        return
    if "::" not in paragraph.test:
        yield UnparsedEntry(
            paragraph.line, "", f"{paragraph.test[:60]!r} is not a test", "write the test above its run: file.py::test_name"
        )
    elif paragraph.word:
        yield paragraph.run()
    else:
        remedy = f"its last line must be the replay token, from {TOKEN_PREFIX!r} on; or delete the paragraph"
        yield UnparsedEntry(paragraph.line, paragraph.test, f"this paragraph of {paragraph.test} has no replay token", remedy)

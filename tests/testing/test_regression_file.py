"""The file of saved runs, as people leave it: what is a run is made again, and of all else its line is told."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from bloompy.errors import UsageError
from bloompy.sim import Decision, Schedule, Simulation
from bloompy.sim.schedule import encode_token
from bloompy.testing.fault_search.failure_report import fault_lines
from bloompy.testing.fault_search.running import plan_of, replay
from bloompy.testing.regression_file import Regression, of_test, read, save
from tests.testing.saved import broken

SCHEDULE = Schedule(tuple(Decision("drop", ("a", "b", number), True) for number in range(1, 9)))
WORD = encode_token([3, [[one.kind, list(one.at), one.value] for one in SCHEDULE.decisions]])
"""A run of seed 3."""

SAVED = f"""\
# Runs that failed once, found by bloompy. Each test runs those under its name first.

test_it.py::test_agreement
    AssertionError: a lacks (3,)
    the 1st frame from a to b is lost
    {WORD}

test_it.py::test_other[1-x y]
    {WORD}
"""
MINE, OTHER = "test_it.py::test_agreement", "test_it.py::test_other[1-x y]"


def put(path, text: str, encoding: str = "utf-8", mark: bytes = b""):
    file = path / "runs.txt"
    file.write_bytes(mark + text.encode(encoding))
    return file


HALF = len(WORD) // 2
SAME = {
    "as it was written": SAVED,
    "line ends of Windows": SAVED.replace("\n", "\r\n"),
    "tabs": SAVED.replace("    ", "\t"),
    "trailing blanks": SAVED.replace("\n", "  \t\n"),
    "no blanks at all before lines": SAVED.replace("    ", ""),
    "no empty lines between": SAVED.replace("\n\n", "\n"),
    "wrapped words": SAVED.replace(WORD, f"{WORD[:HALF]}\n    {WORD[HALF:]}"),
    "no end of the last line": SAVED.rstrip("\n"),
}


@pytest.mark.parametrize("text", SAME.values(), ids=SAME)
def test_what_editors_and_mail_do_to_a_file_changes_no_run(tmp_path, text):
    path = put(tmp_path, text)
    for test in (MINE, OTHER):
        [found] = of_test(path, test)
        assert (plan_of(found.token).seed, plan_of(found.token).schedule) == (3, SCHEDULE)


@pytest.mark.parametrize(
    ("encoding", "mark"), [("utf-8", codecs.BOM_UTF8), ("utf-16-le", codecs.BOM_UTF16_LE), ("utf-16-be", codecs.BOM_UTF16_BE)], ids=str
)
def test_files_with_a_mark_of_their_encoding_are_read_and_keep_it(tmp_path, encoding, mark):
    path = put(tmp_path, SAVED.replace("# Runs", "test_it.py::test_first\n    " + WORD + "\n\n# é"), encoding, mark)
    assert [one.test for one in read(path)] == ["test_it.py::test_first", MINE, OTHER]
    before = path.read_bytes()
    assert save(path, Regression("test_it.py::test_new", WORD))
    assert path.read_bytes().startswith(before)
    assert [one.test for one in read(path)][-1] == "test_it.py::test_new"


WRONG = {
    "a newer mark": (SAVED.replace("bloompy1:", "bloompy2:", 1), 6, "written by another version", True),
    "a mark misspelt": (SAVED.replace("bloompy1:", "blompy1:", 1), 3, "has no replay token", True),
    "no word": (SAVED.replace(f"    {WORD}\n", "", 1), 3, "has no replay token", True),
    "a word that was cut off": (SAVED.replace(WORD, WORD[:-9], 1), 6, "incomplete", True),
    "a word that lacks one character": (SAVED.replace(WORD, WORD[:-1], 1), 6, "incomplete", True),
    "a word with one character changed": (SAVED.replace(WORD, f"{WORD[:30]}{'A' if WORD[30] != 'A' else 'B'}{WORD[31:]}", 1), 6, "incomplete", True),
    "a word with a character more": (SAVED.replace(WORD, WORD + "AAAA", 1), 6, "incomplete", True),
    "a second word misspelt": (SAVED.replace(WORD, f"{WORD}\n    blompy1:{WORD[9:]}", 1), 7, "is not a replay token", True),
    "no test": (SAVED.replace(MINE + "\n", ""), 3, "is not a test", False),
    "a word alone": (f"    {WORD}\n\n{SAVED}", 1, "a run without a test", False),
    "a conflict": (f"<<<<<<< HEAD\n{SAVED}=======\n{SAVED}>>>>>>> theirs\n", 1, "an unresolved merge conflict", False),
}


@pytest.mark.slow
@pytest.mark.parametrize(("text", "line", "what", "only_mine"), WRONG.values(), ids=WRONG)
def test_what_is_no_run_is_told_with_its_line_and_a_remedy(tmp_path, text, line, what, only_mine):
    path = put(tmp_path, text)

    def replayed(test: str) -> None:
        for one in of_test(path, test):
            try:
                plan_of(one.token)
            except UsageError as error:
                raise UsageError(f"{path}, line {one.line}: {error.message}", hint=error.hint) from None

    with pytest.raises(UsageError, match=f"runs.txt, line {line}: .*{what}") as caught:
        replayed(MINE)
    assert caught.value.hint
    if only_mine:
        replayed(OTHER)
    else:
        with pytest.raises(UsageError):
            replayed(OTHER)


@pytest.mark.parametrize("data", ["é".encode("latin-1"), SAVED.encode("utf-16-le")], ids=["latin-1", "UTF-16 without a mark"])
def test_a_file_in_another_encoding_is_refused_and_left_alone(tmp_path, data):
    path = put(tmp_path, "", mark=data)
    for use in (read, lambda path: save(path, Regression(MINE, WORD))):
        with pytest.raises(UsageError, match=r"runs.txt, line 1: this is") as caught:
            use(path)
        assert "UTF-8" in caught.value.hint
    assert path.read_bytes() == data


# --- words that people paste --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "pasted", [f" {WORD}\n", f'"{WORD}"', f"`{WORD}`", f"{WORD[:HALF]}\r\n  {WORD[HALF:]}", f"{WORD}=="], ids=["blanks", "quotes", "backquotes", "wrapped", "padded"]
)
def test_a_word_is_read_as_it_is_copied(pasted):
    assert plan_of(pasted).schedule == SCHEDULE


@pytest.mark.parametrize(
    ("pasted", "what"),
    [
        ("", "is not a replay token"),
        (None, "is not a replay token"),
        (WORD[9:], "is not a replay token"),
        ("bloompy1:…", "incomplete"),
        (encode_token([["quake", ["a"], 1]]), "does not know: 'quake'"),
    ],
    ids=["nothing", "None", "no mark", "shortened", "a newer kind of fault"],
)
def test_a_word_that_is_none_says_why(pasted, what):
    with pytest.raises(UsageError, match=what) as caught:
        plan_of(pasted)
    assert caught.value.hint


def test_a_schedule_is_a_schedule_or_its_word():
    assert Simulation(schedule=SCHEDULE.encode()).schedule == Schedule()
    with pytest.raises(UsageError, match="schedule=3"):
        Simulation(schedule=3)


# --- what an earlier release saved --------------------------------------------------------------------------------

SAVED_BY_3C82DF5 = read(Path(broken.__file__).with_name("bloompy-regressions.txt"))


@pytest.mark.slow
@pytest.mark.parametrize("saved", SAVED_BY_3C82DF5, ids=lambda one: one.test.partition("::")[2])
def test_runs_saved_by_the_first_release_fail_as_they_did(saved):
    again = replay(getattr(broken, saved.test.partition("::")[2]), saved.token)
    assert type(again.error).__name__ == saved.description[0].partition(":")[0]
    assert again.schedule == plan_of(saved.token).schedule  # in what words they are told, each release decides
    assert len(fault_lines(again.schedule)) == len(saved.description) - 1


def test_these_runs_have_losses_partitions_repetitions_crashes_and_pauses():
    kinds = {one.kind for saved in SAVED_BY_3C82DF5 for one in plan_of(saved.token).schedule.decisions}
    assert kinds >= {"drop", "partition", "duplicate", "crash", "pause", "skip"}

"""Campaigns get their seeds, and the long form finds, reports and survives what goes wrong in them."""

from __future__ import annotations

import re
import signal

import pytest

from tests.campaigns.progress import FRESH_SEEDS, MOST_GROWTH, TURN_S, Outcome, Progress
from tests.campaigns.seeds import Seeds
from tests.campaigns.small_project import HEADER, project, run, start, tried


def test_a_loop_begins_with_the_seeds_that_have_failed_before():
    assert list(Seeds(0, 3, regressions=(56, 1))) == [56, 0, 1, 2]


def test_consecutive_turns_walk_through_all_cases():
    assert [list(Seeds(first, 2).cases("abcde")) for first in (13, 15, 17)] == [["d", "e"], ["a", "b"], ["c", "d"]]
    assert list(Seeds(1, 100).cases("abc")) == ["b", "c", "a"]


def test_campaigns_get_equal_time_and_no_seed_twice():
    seed_s = {"a.py::quick": 0.001, "a.py::slow": 3.0, "b.py::very_slow": 40.0, "c.py::failing": 0.001}
    progress = Progress()
    progress.add(seed_s)
    next_seed = {test: campaign.next_turn.first for test, campaign in progress.campaigns.items()}
    assert all(seed in FRESH_SEEDS for seed in next_seed.values())
    last_size = dict.fromkeys(seed_s, 2)
    for _ in range(200):
        for test, assignment in progress.next_turn(seed_s).items():
            size = assignment.size or 2
            assert assignment.first == next_seed[test]
            assert size <= MOST_GROWTH * last_size[test]
            progress.record(Outcome(test, "failed" if "failing" in test else "passed", size, "", size * seed_s[test]))
            next_seed[test] += size
            last_size[test] = size
    spent_s = [campaign.spent_s for campaign in progress.campaigns.values()]
    assert min(spent_s) > 400
    assert max(spent_s) - min(spent_s) <= 40 + TURN_S


def test_a_new_campaign_comes_first_but_does_not_run_alone():
    progress = Progress()
    progress.add(["old.py::test"])
    progress.record(Outcome("old.py::test", "passed", 1, "", 3_600.0))
    tests = ["old.py::test", "new.py::test"]
    progress.add(tests)
    assert list(progress.next_turn(tests)) == ["new.py::test"]
    progress.record(Outcome("new.py::test", "passed", 1, "", TURN_S + 1))
    assert list(progress.next_turn(tests)) == ["old.py::test"]


@pytest.mark.slow
def test_a_failure_is_printed_with_a_command_that_repeats_only_its_seed(tmp_path):
    folder = project(tmp_path, """
@pytest.mark.campaign(size=7)
@pytest.mark.parametrize("name", ["it's a name"])
def test_rare(name, seeds):
    for seed in seeds:
        note(seed)
        assert seed < 7 or seed % 7, "a multiple of seven"
""")
    assert run(folder, "python -m pytest")[0] == 0
    assert tried(folder) == list(range(7))

    code, output = run(folder, "python -m tests.campaigns --minutes 0")
    failing_seed = tried(folder)[-1]
    assert code == 1
    assert "a multiple of seven" in output
    assert failing_seed in FRESH_SEEDS

    code, output = run(folder, re.findall("To repeat it: (.*)", output)[-1])
    assert code == 1
    assert tried(folder) == [failing_seed]
    assert f"--seeds {failing_seed}\n" in output


@pytest.mark.slow
def test_a_stopped_run_is_continued_with_the_seeds_that_it_did_not_finish(tmp_path):
    folder = project(tmp_path, """
@pytest.mark.campaign(size=3)
def test_endless(seeds):
    while seeds.size > 3 and os.path.exists("block"):
        time.sleep(0.1)
    for seed in seeds:
        note(seed)
""")
    (folder / "block").touch()
    with start(folder, "python -m tests.campaigns --minutes 30") as process:
        assert process.stdout.readline().startswith("passed  test_it.py::test_endless: 3 seeds")
        process.send_signal(signal.SIGTERM)
        assert "3 seeds have passed" in process.stdout.read()
    assert process.returncode == 0
    (folder / "block").unlink()

    assert run(folder, "python -m tests.campaigns --minutes 0")[0] == 0
    seeds = tried(folder)
    assert len(seeds) > 3
    assert seeds == list(range(seeds[0], seeds[0] + len(seeds)))


@pytest.mark.slow
def test_a_crash_is_a_failure_and_a_skip_is_named(tmp_path):
    folder = project(tmp_path, """
@pytest.mark.campaign(size=2)
def test_crash(seeds):
    os._exit(7)
""")
    (folder / "test_skip.py").write_text(HEADER + '@pytest.mark.campaign(size=1)\ndef test_skip(seeds): pytest.skip("no client")')
    code, output = run(folder, "python -m tests.campaigns --minutes 0 --processes 2")
    assert code == 1
    assert re.search(r"test_crash\n +its process ended with the code 7\n +To repeat it: .* --seeds \d+:\d+", output)
    assert "skipped test_skip.py::test_skip: no client" in output
    assert "tried 1 of 2 campaigns" in output


@pytest.mark.slow
def test_a_hang_is_a_failure(tmp_path):
    folder = project(tmp_path, "@pytest.mark.campaign(size=1)\ndef test_hang(seeds): time.sleep(3_600)")
    code, output = run(folder, "python -m tests.campaigns --minutes 0 --hang-s 2")
    assert code == 1
    assert "it did not end within 2 s" in output


@pytest.mark.slow
def test_a_property_draws_other_examples_for_each_seed(tmp_path):
    folder = project(tmp_path, """
@settings(max_examples=5, derandomize=True, deadline=None)
@given(strategies.integers(0, 10**9))
def test_property(tmp_path_factory, number):
    note(number)
""")
    assert run(folder, "python -m pytest -m campaign --seeds 4:6")[0] == 0
    examples = tried(folder)
    assert len(examples) == 10
    assert examples[:5] != examples[5:]
    assert run(folder, "python -m pytest -m campaign --seeds 5")[0] == 0
    assert tried(folder) == examples[5:]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tests", "command", "message"),
    [
        ("@pytest.mark.campaign(size=1)\ndef test_it(): pass", "python -m pytest", "does not use the fixture `seeds`"),
        ("def test_it(seeds): pass", "python -m pytest", "has no size"),
        ("", "python -m pytest --seeds 5:5", "is not a seed"),
        ("def test_it(): pass", "python -m tests.campaigns test_it.py", "there is no campaign in test_it.py"),
    ],
)
def test_a_mistake_gets_a_clear_error(tmp_path, tests, command, message):
    code, output = run(project(tmp_path, tests), command)
    assert code != 0
    assert message in output

"""A campaign in several processes has the same result and the same side effects as in one, and leaves no process behind."""

from __future__ import annotations

import itertools
import logging
import os
import random
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from bloompy import Bloom, channel, interface, rule, table
from bloompy.errors import DoubtfulTest, UsageError
from bloompy.sim import Faults, Simulation
from bloompy.sim.machines.world import world_of
from bloompy.sim.vacuity.evidence import note_check
from bloompy.testing import random_faults
from bloompy.testing.fault_search import run_plans
from bloompy.testing.fault_search.campaign import Campaign, campaign
from bloompy.testing.fault_search.nemesis import fault_planner
from bloompy.testing.fault_search.parallel import process_limits, runs, shared_state, worker_channel
from bloompy.testing.fault_search.parallel.process_limits import LIMIT_VARIABLE, allowed_processes
from bloompy.testing.fault_search.parallel.shared_state import CannotWatch, SharedState
from bloompy.testing.fault_search.parallel.worker_process import Worker

ROOT = Path(__file__).parents[3]
FAULTS = Faults(drop=0.06, duplicate=0.06, delay=0.06, crashes=1, partitions=1)
RARE_SEED = 13
"""A seed that comes after the workers have started."""

# If another test has left a thread, `recording_fork` gets a warning, for which Python would add this name in the middle of a campaign.
# The campaign would take that for a change of the test's globals.
__warningregistry__: dict[object, object] = {}

find_patches = SharedState._patches
obstacle_to_forking = process_limits._obstacle_to_forking


class Echo(Bloom):
    say = interface.input("to, number")
    ask = channel("@to, sender, number")
    answer = channel("@to, number")
    answered = table("number")

    @rule
    def echo(self):
        self.ask <~ ((s.to, self.me, s.number) for s in self.say)
        self.answer <~ ((a.sender, a.number) for a in self.ask)
        self.answered <= ((a.number,) for a in self.answer)


def echoes(sim: Simulation) -> None:
    asker = sim.add(Echo, "a")
    sim.add(Echo, "b")
    for number in range(sim.integer(1, 6)):
        if asker.up:
            asker.say.insert(("b", number))
        sim.run(for_s=0.01)
    sim.sometimes("an answer", asker.up and len(asker.answered) > 0)
    note_check("the echo", applied=sim.seed, missing="no seed", hint="none")


@pytest.fixture(autouse=True)
def forks_at_once(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Let even a short campaign fork, whatever threads and patches other tests have left. Afterwards, check that no worker is left."""
    monkeypatch.setenv(LIMIT_VARIABLE, "3")
    for name in ("MIN_ELAPSED_S", "MIN_REMAINING_S", "MIN_RUN_S"):
        monkeypatch.setattr(runs, name, 0.0)
    monkeypatch.setattr(runs, "_RETRY_FACTOR", 1e9)
    monkeypatch.setattr(runs, "_WINDOW_S", 1e9)
    monkeypatch.setattr(process_limits, "_obstacle_to_forking", str)
    monkeypatch.setattr(SharedState, "_patches", lambda self: ())
    children = []
    fork = os.fork

    def recording_fork() -> int:
        children.append(fork())
        return children[-1]

    monkeypatch.setattr(os, "fork", recording_fork)
    yield
    for pid in children:
        with pytest.raises(ChildProcessError):
            os.waitpid(pid, os.WNOHANG)


def totals(result: Campaign) -> tuple[object, ...]:
    ticks = list(result.survey.ticks.items())
    return result.runs, result.frames, result.counts, result.reached, result.evidence, result.coverage, ticks, result.untraced


def with_rare_step(step: Callable[[], object]) -> Callable[[Simulation], None]:
    def test(sim: Simulation) -> None:
        echoes(sim)
        if sim.seed == RARE_SEED:
            step()

    return test


# -- the same result


@pytest.mark.slow
def test_every_run_is_the_same_for_any_number_of_processes(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    def test(sim: Simulation) -> None:
        echoes(sim)
        print(sim.seed, sim.schedule.encode())
        print(sim.seed, file=sys.stderr)

    monkeypatch.setattr(worker_channel, "_MESSAGES_PER_MEMO", 20)
    seen = []
    for processes, expected in ((1, 1), (3, 3), (None, 2)):
        monkeypatch.setattr(runs, "_MIN_WORK_PER_PROCESS_S", 1e9)
        result = campaign(test, runs=140, first_seed=7, faults=FAULTS, processes=processes)
        assert (result.processes, result.failure) == (expected, None), result.why_one_process
        seen.append((totals(result), capsys.readouterr()))
    assert seen[0] == seen[1] == seen[2]
    assert seen[0][1].err.split() == [str(seed) for seed in range(7, 147)]


@pytest.mark.slow
def test_the_runs_of_a_campaign_are_the_same_on_every_system() -> None:
    """Only a change of the search may change these numbers. Then measure it with `python -m tests.bugs`."""
    result = campaign(echoes, faults=FAULTS, processes=2)
    assert (result.frames, dict(result.counts)) == (382, {"drop": 54, "partition": 68, "crash": 44, "duplicate": 36, "delay": 31})


@pytest.mark.slow
def test_runs_that_are_planned_ahead_as_for_a_cluster_are_the_same_in_workers() -> None:
    def test(sim: Simulation) -> None:
        world_of(sim)
        echoes(sim)

    guess = run_plans.RunPlans.guess
    guesses = {}
    with mock.patch.object(run_plans.RunPlans, "guess", lambda plans, number: guesses.setdefault((plans.taken, number), guess(plans, number))):
        alone, together = (campaign(test, runs=28, faults=FAULTS, processes=processes) for processes in (1, 3))
    assert totals(together) == totals(alone)
    assert (together.processes, together.failure) == (3, None)
    assert all(plan is not None for (taken, number), plan in guesses.items() if 16 <= number < min(taken + 8, 28))


@pytest.mark.slow
def test_workers_take_known_plans_before_guessed_ones() -> None:
    def test(sim: Simulation) -> None:
        world_of(sim)
        echoes(sim)

    with mock.patch.object(Worker, "submit", autospec=True, side_effect=Worker.submit) as submit:
        campaign(test, runs=17, faults=FAULTS, processes=2)
    assert [call.args[1].seed for call in submit.call_args_list[:2]] == [8, 16]


def test_guesses_rely_on_how_often_the_planner_recomputes_its_weights() -> None:
    assert run_plans.SAME_WEIGHTS_RUNS == fault_planner._REFRESH_RUNS


def test_a_guessed_share_stands_for_exactly_the_shares_that_hit_the_same_frames() -> None:
    observed = worker_channel.ObservedShare(0.5)
    assert [number < observed for number in (0.2, 0.7, 0.4, 0.6)] == [True, False, True, False]
    assert [observed.acts_like(share) for share in (0.4, 0.41, 0.6, 0.61)] == [False, True, True, False]


@pytest.mark.slow
@pytest.mark.parametrize("first_failing", [RARE_SEED, 104])
def test_the_lowest_failing_seed_wins_with_the_same_token(first_failing: int) -> None:
    def test(sim: Simulation) -> None:
        echoes(sim)
        assert sim.seed < first_failing

    alone, together = (campaign(test, runs=140, faults=FAULTS, processes=processes, shrink_runs=5) for processes in (1, 3))
    assert alone.failure is not None
    assert together.failure is not None
    assert (together.processes, together.failure.before.plan.seed) == (3, first_failing)
    assert (together.failure.before.word, together.failure.outcome.word) == (alone.failure.before.word, alone.failure.outcome.word)
    assert totals(together) == totals(alone)


@pytest.mark.slow
def test_a_test_may_begin_to_read_its_trace_late() -> None:
    def test(sim: Simulation) -> None:
        echoes(sim)
        if sim.seed == RARE_SEED:
            assert sim.trace.events

    alone, together = (campaign(test, runs=20, faults=FAULTS, processes=processes) for processes in (1, 2))
    assert totals(together) == totals(alone)
    assert not together.untraced


@pytest.mark.slow
def test_a_failure_that_only_a_worker_meets_is_doubtful() -> None:
    parent = os.getpid()

    def fail_in_worker() -> None:
        assert os.getpid() == parent

    result = campaign(with_rare_step(fail_in_worker), runs=20, faults=FAULTS)
    with pytest.raises(DoubtfulTest, match=f"failed in a worker process, but passed when it was repeated .seed {RARE_SEED}"):
        result.check()


# -- side effects


class Box:
    shared = 0

    def __init__(self) -> None:
        self.value = 0


COUNT = 0


def count_in_global() -> None:
    global COUNT  # noqa: PLW0603
    COUNT += 1


def side_effects(folder: Path) -> dict[str, tuple[Callable[[], object], Callable[[], object]]]:
    """For each kind of side effect, a function that has it, and a function that returns how often that has happened."""
    items: list[int] = []
    box = Box()
    spy = mock.Mock()
    numbers = itertools.count()
    renamed = {"old": None}
    file = folder / "log"
    first_count = COUNT
    first_shared = Box.shared
    calls = 0

    def count_in_cell() -> None:
        nonlocal calls
        calls += 1

    def append_to_file() -> None:
        with file.open("a") as stream:
            stream.write("x")

    return {
        "list": (lambda: items.append(1), lambda: len(items)),
        "cell": (count_in_cell, lambda: calls),
        "global": (count_in_global, lambda: COUNT - first_count),
        "attribute": (lambda: setattr(box, "value", box.value + 1), lambda: box.value),
        "class": (lambda: setattr(Box, "shared", Box.shared + 1), lambda: Box.shared - first_shared),
        "key": (lambda: renamed.update(new=renamed.pop("old")), lambda: int("new" in renamed)),
        "mock": (spy, lambda: spy.call_count),
        "iterator": (lambda: next(numbers), lambda: next(numbers)),
        "file": (append_to_file, lambda: len(file.read_text())),
    }


@pytest.mark.slow
@pytest.mark.parametrize("kind", list(side_effects(Path())))
def test_a_rare_side_effect_happens_once_and_in_this_process(kind: str, tmp_path: Path) -> None:
    step, times = side_effects(tmp_path)[kind]
    result = campaign(with_rare_step(step), runs=16, faults=FAULTS)
    assert (result.runs, result.failure, times()) == (16, None, 1)
    assert {"iterator": "cannot be seen", "file": "writes the file"}.get(kind, "changes an object") in result.why_one_process


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["list", "global", "class", "mock", "file"])
def test_a_side_effect_that_no_run_has_does_not_stop_the_workers(kind: str, tmp_path: Path) -> None:
    step, _ = side_effects(tmp_path)[kind]
    result = campaign(with_rare_step(step), runs=RARE_SEED, faults=FAULTS)
    assert (result.processes > 1, result.why_one_process) == (True, "")


def use_temporary_files(own: Path, other: Path) -> None:
    other.mkdir(exist_ok=True)
    (own / "a" / "b").mkdir(parents=True)
    shutil.copy2(other / "file", own / "a" / "copy")
    (own / "a" / "copy").rename(own / "moved")
    (own / "link").symlink_to(other)
    with tempfile.TemporaryFile() as nameless, tempfile.NamedTemporaryFile() as named:
        nameless.write(b"x")
        named.write(b"x")


def write_through_link(own: Path, other: Path) -> None:
    (own / "link").symlink_to(other)
    (own / "link" / "new").touch(exist_ok=False)


BESIDE_A_TEMPORARY_FOLDER: dict[str, tuple[Callable[[Path, Path], object], str]] = {
    "only inside": (use_temporary_files, ""),
    "parent": (lambda own, other: (own / ".." / "other" / "new").mkdir(), "a run calls os.mkdir"),
    "symbolic link": (write_through_link, "a run writes the file"),
    "hard link": (lambda own, other: (own / "link").hardlink_to(other / "file"), "a run calls os.link"),
    "moved in": (lambda own, other: (other / "file").rename(own / "file"), "a run calls os.rename"),
    "removed tree": (lambda own, other: shutil.rmtree(other), "a run calls os.remove"),
    "left behind": (lambda own, other: tempfile.mkdtemp(dir=other), "a run does not remove"),
    "working directory": (lambda own, other: os.chdir(other), "a run calls os.chdir"),
}


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells the path of a descriptor")
@pytest.mark.parametrize("kind", BESIDE_A_TEMPORARY_FOLDER)
def test_a_run_may_change_only_its_own_temporary_files(kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    change, reason = BESIDE_A_TEMPORARY_FOLDER[kind]
    monkeypatch.chdir(tmp_path)
    (tmp_path / "other").mkdir()
    (tmp_path / "other" / "file").touch()
    root = str(tmp_path)

    def step() -> None:
        with tempfile.TemporaryDirectory(dir=root) as own:
            change(Path(own), Path(root, "other"))

    result = campaign(with_rare_step(step), runs=RARE_SEED + 1, faults=FAULTS)
    assert (result.failure, bool(result.why_one_process)) == (None, bool(reason)), result.why_one_process
    assert reason or result.processes > 1  # Only a worker gives a reason, but it may do so before any other run has come back.
    assert result.why_one_process.startswith(reason)
    assert len(list(tmp_path.rglob("tmp*"))) == (kind == "left behind")


@pytest.mark.slow
def test_a_side_effect_of_a_rule_is_noticed() -> None:
    heard: list[int] = []

    def note(number: int) -> int:
        heard.append(number)
        return number

    class Noting(Bloom):
        say = interface.input("number")
        said = table("number")

        @rule
        def noting(self):
            self.said <= ((note(s.number),) for s in self.say)

    def test(sim: Simulation) -> None:
        node = sim.add(Noting, "a")
        if sim.seed == RARE_SEED:
            node.say.insert((sim.seed,))
        sim.settle()

    result = campaign(test, runs=16, faults=Faults())
    assert (result.why_one_process, result.failure, heard) == ("a run changes an object that outlives it", None, [RARE_SEED])


@pytest.mark.slow
def test_a_mock_in_a_library_is_watched(monkeypatch: pytest.MonkeyPatch) -> None:
    with mock.patch("os.getlogin") as spy:
        assert any(patch is spy for patch in find_patches(SharedState(echoes, [])))
        monkeypatch.setattr(SharedState, "_patches", lambda self: [patch for patch in find_patches(self) if patch is os.getlogin])
        assert campaign(with_rare_step(lambda: os.getlogin()), runs=16, faults=FAULTS).failure is None
    assert spy.call_count == 1


@pytest.mark.slow
@pytest.mark.parametrize("library", ["asyncio", "httptools", "numpy.random", "yaml", "uvloop", "duckdb", "pandas", "pyarrow"])
def test_an_imported_library_does_not_keep_a_campaign_in_one_process(library: str) -> None:
    pytest.importorskip(library)
    # The other tests turn off the search for patches. A new process has no patches, so it can make the real search.
    script = f"""
import {library}
from bloompy.testing.fault_search.parallel.shared_state import SharedState
from tests.testing.fault_search.test_parallel import echoes
print(list(SharedState(echoes, [])._patches()))
"""
    finished = subprocess.run([sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=False)
    assert finished.stdout == "[]\n", finished.stderr


def test_global_random_numbers_count_as_a_change_and_huge_fixtures_are_not_watched() -> None:
    state = SharedState(echoes, [])
    assert not state.has_changed()
    random.random()
    assert state.has_changed()
    with pytest.raises(CannotWatch, match="too many objects"):
        SharedState(echoes, [[None] * (shared_state._MAX_REFERENCES + 1)])


@pytest.mark.slow
def test_runs_see_what_on_run_changes(capsys: pytest.CaptureFixture[str]) -> None:
    finished: list[int] = []

    def test(sim: Simulation) -> None:
        print(len(finished))

    assert campaign(test, runs=16, on_run=lambda result: finished.append(result.runs)).failure is None
    assert capsys.readouterr().out.split() == [str(number) for number in range(16)]


@pytest.mark.slow
def test_warnings_logs_and_raw_output_arrive_once(caplog: pytest.LogCaptureFixture, capfd: pytest.CaptureFixture[str]) -> None:
    def test(sim: Simulation) -> None:
        echoes(sim)
        if sim.seed == 11:
            warnings.warn("rare", stacklevel=1)
        if sim.seed == 12:
            logging.getLogger("mine").error("rare")
        if sim.seed == 13:
            os.write(1, b"raw")
        if sim.seed == 14:
            sys.stderr.buffer.write(b"bytes")
        if sim.seed == 15:
            with pytest.warns(UserWarning, match="expected"):
                warnings.warn("expected", stacklevel=1)

    with pytest.warns(UserWarning, match="rare") as warned:
        result = campaign(test, runs=20, faults=FAULTS, processes=2)
    assert (result.processes, result.failure, result.evidence.doubts) == (2, None, {})
    assert (len(warned), caplog.messages, tuple(capfd.readouterr())) == (1, ["rare"], ("raw", "bytes"))


@pytest.mark.slow
def test_a_skip_in_a_worker_skips_the_test() -> None:
    with pytest.raises(pytest.skip.Exception, match="rare"):
        _ = campaign(with_rare_step(lambda: pytest.skip("rare")), runs=20, faults=FAULTS, processes=2)


# -- processes that end


@pytest.mark.slow
@pytest.mark.parametrize("fate", ["dies", "hangs"])
def test_the_campaign_goes_on_without_a_worker_that(fate: str, monkeypatch: pytest.MonkeyPatch) -> None:
    parent = os.getpid()

    def meet_fate() -> None:
        if os.getpid() != parent and fate == "dies":
            os._exit(3)
        while os.getpid() != parent:
            signal.pause()

    if fate == "hangs":
        monkeypatch.setattr(runs, "_MIN_PATIENCE_S", 0.2)
        monkeypatch.setattr(runs, "_PATIENCE_RUNS", 0)
    alone, together = (campaign(with_rare_step(meet_fate), runs=20, faults=FAULTS, processes=processes) for processes in (1, 2))
    assert totals(together) == totals(alone)
    assert {"dies": f"died in the run with seed {RARE_SEED}", "hangs": "no worker process answered"}[fate] in together.why_one_process


@pytest.mark.slow
def test_a_worker_does_not_run_the_signal_handlers_of_its_parent() -> None:
    parent = os.getpid()

    def terminate_worker() -> None:
        if os.getpid() != parent:
            signal.raise_signal(signal.SIGTERM)

    previous = signal.signal(signal.SIGTERM, lambda *_: None)
    try:
        result = campaign(with_rare_step(terminate_worker), runs=RARE_SEED + 1, faults=FAULTS, processes=2)
    finally:
        signal.signal(signal.SIGTERM, previous)
    assert f"died in the run with seed {RARE_SEED}" in result.why_one_process


def test_the_campaign_goes_on_if_it_cannot_fork(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "fork", mock.Mock(side_effect=BlockingIOError("no more processes")))
    result = campaign(echoes, runs=12, faults=FAULTS, processes=2)
    assert (result.runs, result.processes) == (12, 1)
    assert "no more processes" in result.why_one_process


@pytest.mark.slow
def test_ctrl_c_gives_the_result_so_far() -> None:
    def interrupt(result: Campaign) -> None:
        if result.runs == RARE_SEED:
            signal.raise_signal(signal.SIGINT)

    result = campaign(echoes, faults=FAULTS, processes=2, on_run=interrupt)
    assert (result.runs, result.interrupted, result.processes) == (RARE_SEED, True, 2)


@pytest.mark.slow
def test_the_time_limit_ends_the_workers() -> None:
    def use_up_time(result: Campaign) -> None:
        if result.runs == RARE_SEED:
            result.seconds = 2e6

    result = campaign(echoes, faults=FAULTS, processes=2, time_limit_s=1e6, on_run=use_up_time)
    assert (result.runs, result.out_of_time, result.processes) == (RARE_SEED, True, 2)


ENDLESS = """
import os, signal, sys
from bloompy.testing.fault_search.campaign import campaign

def test(sim):
    if sim.seed == 8:
        os.write(int(sys.argv[1]), b"!")
        while True:
            signal.pause()

campaign(test, processes=2)
"""


@pytest.mark.slow
def test_workers_exit_when_their_parent_is_killed() -> None:
    reader, writer = os.pipe()
    with subprocess.Popen([sys.executable, "-c", ENDLESS, str(writer)], pass_fds=[writer], cwd=ROOT) as parent, open(reader, "rb", 0) as pipe:
        os.close(writer)
        assert pipe.read(1) == b"!"
        parent.kill()
        # The pipe ends when the last process that has inherited it is gone.
        assert select.select([pipe], [], [], 120)[0]
        assert pipe.read(1) == b""


# -- how many processes


def test_a_short_campaign_does_not_fork(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runs, "MIN_REMAINING_S", 1e6)
    result = campaign(echoes, runs=12, faults=FAULTS)
    assert result.processes == 1
    assert "too short" in result.why_one_process


@pytest.mark.slow
@pytest.mark.parametrize(("needed_gain", "reason"), [(1e9, "the other cores are busy"), (0, "")])
def test_workers_stop_if_they_gain_too_little(needed_gain: float, reason: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runs, "_WINDOW_S", 0.0)
    monkeypatch.setattr(runs, "_MIN_GAIN", needed_gain)
    alone, together = (campaign(echoes, runs=30, faults=FAULTS, processes=processes) for processes in (1, None))
    assert (together.processes > 1, together.why_one_process) == (True, reason)
    assert totals(together) == totals(alone)


@pytest.mark.parametrize(
    ("requested", "variables", "platform", "expected"),
    [
        (None, {}, "linux", 8),
        (None, {}, "darwin", 1),
        (None, {LIMIT_VARIABLE: "4"}, "darwin", 4),
        (2, {}, "darwin", 2),
        (6, {LIMIT_VARIABLE: "4"}, "linux", 4),
        (6, {LIMIT_VARIABLE: "1"}, "linux", 1),
        (None, {"PYTEST_XDIST_WORKER": "gw0"}, "linux", 1),
        (6, {"PYTEST_XDIST_WORKER": "gw0"}, "linux", 1),
    ],
)
def test_the_number_of_processes(requested: int | None, variables: dict[str, str], platform: str, expected: int) -> None:
    with mock.patch.dict(os.environ, variables, clear=True), mock.patch.object(process_limits, "usable_cores", return_value=8), mock.patch.object(sys, "platform", platform):
        count, reason = allowed_processes(requested)
    assert (count, bool(reason)) == (expected, expected == 1)


@pytest.mark.parametrize(("quota", "expected"), [("150000 100000\n", 2), ("max 100000\n", 8)])
def test_the_quota_of_a_container_limits_the_cores(quota: str, expected: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "cpu.max").write_text(quota)
    monkeypatch.setattr(process_limits, "_CPU_QUOTA", tmp_path / "cpu.max")
    monkeypatch.setattr(process_limits, "cores", lambda: 8)
    assert process_limits.usable_cores() == expected


def test_another_thread_prevents_a_fork() -> None:
    reasons = []
    thread = threading.Thread(target=lambda: reasons.append(obstacle_to_forking()))
    thread.start()
    thread.join()
    assert reasons == ["this process has other threads"]


@pytest.mark.parametrize("wrong", [0, -1, 1.5, "all", True])
def test_wrong_values_are_rejected(wrong: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(UsageError, match=r"processes=.* must be a whole number, 1 or more"):
        _ = campaign(echoes, processes=wrong)
    with pytest.raises(UsageError, match=r"processes=.* must be a whole number, 1 or more"):
        random_faults(processes=wrong)
    monkeypatch.setenv(LIMIT_VARIABLE, str(wrong))
    with pytest.raises(UsageError, match=f"{LIMIT_VARIABLE}=.* must be a whole number"):
        _ = campaign(echoes, runs=1)


UNDER_PYTEST = """
from bloompy.testing.fault_search.parallel import runs
from bloompy.testing import random_faults, simulation_runs
from tests.testing.fault_search.test_parallel import FAULTS, echoes

runs.MIN_ELAPSED_S = runs.MIN_REMAINING_S = runs.MIN_RUN_S = simulation_runs._LONG_CAMPAIGN_S = 0
runs._MIN_GAIN = 0

@random_faults(runs=30, faults=FAULTS)
def test_echoes(sim, tmp_path):
    assert tmp_path.is_dir()
    echoes(sim)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ("--bloompy-processes=2", "; in 2 processes"),
        ("--bloompy-processes=1", "; in one process, because"),
        ("--bloompy-coverage", "; in one process, because"),
        ("--bloompy-processes=all", "'all' must be a whole number, 1 or more"),
    ],
)
def test_the_options_of_pytest(option: str, expected: str, tmp_path: Path) -> None:
    (tmp_path / "test_echoes.py").write_text(UNDER_PYTEST)
    command = [sys.executable, "-m", "pytest", "-v", option, "test_echoes.py"]
    done = subprocess.run(command, cwd=tmp_path, env=os.environ | {"PYTHONPATH": str(ROOT)}, capture_output=True, text=True, check=False)
    assert expected in done.stdout + done.stderr
    assert done.returncode == (4 if option.endswith("all") else 0)

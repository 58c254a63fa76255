"""A function has its caller's settings wherever it runs, and leaves none behind in a worker."""

from __future__ import annotations

import csv
import decimal
import locale
import os
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from decimal import Decimal
from pathlib import Path

import msgspec
import numpy as np
import pytest

from bloompy import agg, interface, rule
from bloompy.errors import BloomError
from bloompy_mr import Flow, Job, LocalCluster, files
from bloompy_mr.errors import JobError, JobFailed
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.caller_state import CallerState, LocalZone
from bloompy_mr.jobs.machine_needs import MachineNeeds

OTHER_LOCALE = "en_US.UTF-8" if sys.platform == "darwin" else "C.UTF-8"


def observed(_: object = None) -> str:
    """Results that each depend on one setting."""
    results = [
        Decimal(2) / 3,
        Decimal(1).scaleb(30),
        decimal.getcontext().traps[decimal.DivisionByZero],
        time.localtime(0).tm_gmtoff,
        locale.setlocale(locale.LC_TIME),
        np.geterr()["divide"],
        sys.get_int_max_str_digits(),
        sys.getrecursionlimit() >= 7000,
    ]
    return " ".join(map(str, results))


def change_settings() -> None:
    decimal.setcontext(decimal.Context(prec=20, rounding=decimal.ROUND_DOWN, capitals=0, traps=[]))
    os.environ["TZ"] = "NPT-5:45"
    time.tzset()
    locale.setlocale(locale.LC_TIME, OTHER_LOCALE)
    np.seterr(divide="raise")
    sys.set_int_max_str_digits(9000)
    sys.setrecursionlimit(7000)
    csv.field_size_limit(777_777)


CHANGED = f"0.66666666666666666666 1e+30 False 20700 {OTHER_LOCALE} raise 9000 True"


@contextmanager
def changed_settings() -> Iterator[None]:
    with ExitStack() as undo:
        CallerState.current().apply(undo)
        change_settings()
        yield


def observed_with_file(name: str) -> str:
    return observed() if os.path.exists(name) else "another directory"


class Observing(Flow):
    names = files("names.csv", "name: str, size: int")
    seen = interface.output("settings -> count")

    @rule
    def observe(self):
        self.seen <= ((observed_with_file(row.name), agg.count()) for row in self.names)


@pytest.fixture
def names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("names.csv").write_text("name,size\nnames.csv,1\n")


def seen_by_flow(**options: object) -> str:
    flow = Observing()
    flow.run(small=0, **options)
    (row,) = flow.seen
    return row.settings


def test_the_end_of_the_block_restores_all_settings() -> None:
    before = CallerState.current()
    with changed_settings():
        assert observed() == CHANGED
    assert CallerState.current() == before


@pytest.mark.slow
@pytest.mark.usefixtures("names")
def test_threads_of_a_flow_have_the_settings() -> None:
    with changed_settings():
        assert seen_by_flow() == CHANGED


@pytest.mark.slow
@pytest.mark.usefixtures("names")
def test_tasks_of_a_flow_have_the_settings_and_reuse_only_their_own_steps(cluster: LocalCluster) -> None:
    with changed_settings():
        assert seen_by_flow(on=cluster.client, work="work") == CHANGED
    assert seen_by_flow(on=cluster.client, work="work") == observed()


class Thirds(Flow):
    names = files("names.csv", "name: str, size: Decimal")
    thirds = interface.output("third ->")

    @rule
    def divide(self):
        self.thirds <= ((row.size / 3,) for row in self.names)


@pytest.mark.slow
@pytest.mark.usefixtures("names")
def test_a_step_is_reused_under_an_equal_context(cluster: LocalCluster) -> None:
    for digits, is_reused in [(3, False), (4, False), (3, True)]:
        with decimal.localcontext(prec=digits):
            flow = Thirds()
            report = flow.run(small=0, on=cluster.client, work="work")
            assert list(flow.thirds) == [(Decimal(1) / 3,)]
            assert report.steps[-1].reused == is_reused


@pytest.mark.slow
def test_map_and_reduce_have_the_settings(cluster: LocalCluster, text: Path, tmp_path: Path) -> None:
    job = Job(map=lambda offset, line: [(observed(), 1)], reduce=lambda key, values: [(key, observed())])
    with changed_settings():
        cluster.client.run(job, str(text), str(tmp_path / "out"))
    (part,) = (tmp_path / "out").glob("part-*")
    assert part.read_text() == f"{CHANGED}\t{CHANGED}\n"


@pytest.mark.slow
def test_each_call_has_the_settings_of_its_submit() -> None:
    with LocalCluster(1, map_slots=1) as cluster, cluster.client.executor() as executor:
        with changed_settings():
            futures = [executor.submit(observed), executor.submit(csv.field_size_limit)]
        assert [future.result() for future in futures] == [CHANGED, 777_777]
        executor.submit(change_settings).result()
        assert executor.submit(observed).result() == observed()


@pytest.mark.parametrize(("changes", "lack"), [
    ({"zone": LocalZone("Moon/Base", (60, 60))}, "time zone Moon/Base"),
    ({"zone": LocalZone("", (60, 60))}, "time zone"),
    ({"locales": {"LC_TIME": "xx_XX"}}, "locale xx_XX"),
])
@pytest.mark.slow
def test_work_fails_on_a_machine_that_lacks_a_setting(changes, lack, cluster: LocalCluster, text: Path, monkeypatch) -> None:
    state = msgspec.structs.replace(CallerState.current(), **changes)
    monkeypatch.setattr(CallerState, "current", lambda: state)
    with pytest.raises(JobFailed, match=f"lacks your {lack}"):
        cluster.client.run(Job(map=lambda offset, line: ()), str(text), f"{text}.out")
    with cluster.client.executor() as executor, pytest.raises(JobError, match=f"lacks your {lack}"):
        executor.submit(abs, -1).result()


@pytest.mark.slow
def test_work_has_the_zone_of_the_callers_machine(cluster: LocalCluster, text: Path, monkeypatch) -> None:
    monkeypatch.delenv("TZ", raising=False)
    monkeypatch.setattr(LocalZone, "current", lambda: LocalZone("EAST-3", (-10_800, -10_800)))
    cluster.client.run(Job(map=lambda offset, line: [("hour", time.localtime(0).tm_hour)]), str(text), f"{text}.out")
    assert {line for part in Path(f"{text}.out").glob("part-*") for line in part.read_text().splitlines()} == {"hour\t3"}
    with cluster.client.executor() as executor:
        assert executor.submit(time.localtime, 0).result().tm_hour == 3


class Rated(Flow):
    lines = files("lines.txt", "text")
    rates = interface.output("rate ->")

    @rule
    def rate(self):
        self.rates <= ((os.getenv("USERS_RATE", "1"),) for line in self.lines)


@pytest.mark.slow
def test_a_task_fails_without_a_variable_that_it_names(cluster: LocalCluster, text: Path, monkeypatch) -> None:
    monkeypatch.setenv("USERS_RATE", "2")
    with pytest.raises(JobFailed, match="lacks your environment variable USERS_RATE"):
        cluster.client.run(Job(map=lambda offset, line: [(os.getenv("USERS_RATE"), os.getenv("PATH"))]), str(text), f"{text}.out")
    with pytest.raises(BloomError, match="lacks your environment variable USERS_RATE"):
        Rated(lines=text).run(small=0, on=cluster.client)


@pytest.mark.slow
def test_a_call_fails_without_a_variable_that_it_names(cluster: LocalCluster, monkeypatch) -> None:
    monkeypatch.setenv("USERS_FEE", "2")
    with cluster.client.executor() as executor:
        assert list(executor.map(lambda _: (bool(os.getenv("PATH")), os.getenv("USERS_UNSET")), range(2), chunksize=2)) == [(True, None)] * 2
        with pytest.raises(JobError, match="lacks your environment variable USERS_FEE"):
            list(executor.map(lambda _: os.getenv("USERS_FEE"), range(4), chunksize=2))


@pytest.mark.slow
@pytest.mark.parametrize(("function", "variables"), [
    (lambda key, line: os.environ.get("USERS_RATE", line), ("USERS_RATE",)),
    (lambda key, line: os.getenv("USERS_UNSET"), ()),
    (lambda key, line: "USERS_RATE", ()),
])
def test_a_job_names_the_variables_that_it_reads(function, variables, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("USERS_RATE", "a secret")
    settings = jobfile.make(Job(map=function), (), str(tmp_path / "out"), b"").settings
    assert (jobfile.settings_of(settings).needs or MachineNeeds()) == MachineNeeds(variables)
    assert b"a secret" not in settings


def test_the_stored_needs_of_a_job_are_read() -> None:
    sample = Path(__file__).parents[2] / "compat" / "job_settings" / "needs-0.4.0.json"
    needs = jobfile.settings_of(sample.read_bytes()).needs
    assert (needs.variables, needs.zone_offsets_s is not None) == (("USERS_RATE",), True)


def test_the_stored_settings_of_a_job_are_read() -> None:
    sample = Path(__file__).parents[2] / "compat" / "job_settings" / "caller-0.3.0.json"
    state = msgspec.json.decode(sample.read_bytes(), type=CallerState)
    assert state.run(observed) == CHANGED.replace(OTHER_LOCALE, "C")

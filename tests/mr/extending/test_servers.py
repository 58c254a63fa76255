"""A subclass of the JobTracker on real servers: its values and calls, restarts, standbys, backups and recordings."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from bloompy.commands.commands import main
from bloompy.commands.serving.launchers import free_addresses
from bloompy.errors import CallTimeout, StoreError, UsageError
from bloompy.inspection.ui.cluster.site import cluster_site
from bloompy.runtime.recording.header import RecordingHeader
from bloompy.runtime.recording.program_lookup import class_of, rule_changes_since
from bloompy.runtime.stores import EmbeddedStore
from bloompy.sim import Simulation
from bloompy_mr import Client, LocalCluster
from bloompy_mr.errors import JobError
from bloompy_mr.examples import wordcount
from bloompy_mr.jobs.user_values import encoded
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from tests.mr.common import SECRET, until
from tests.mr.extending import features
from tests.mr.extending.features import Account, Accounting, Bill, Everything
from tests.mr.rules.test_standbys import Lengths
from tests.runtime.certificates.issuing import Certificates

pytestmark = pytest.mark.slow
RED = Account("red", 7)


def bloompy(*arguments: object) -> str:
    """Run a command that must succeed, and return its output."""
    result = CliRunner().invoke(main, list(map(str, arguments)), env={"BLOOMPY_SECRET": SECRET.decode()}, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.stdout


@pytest.fixture(scope="module")
def extended() -> Iterator[LocalCluster]:
    with LocalCluster(program=Everything, speculation="none", secret=SECRET, map_slots=1) as cluster:
        yield cluster


def test_each_kind_of_job_carries_values(extended: LocalCluster, text: Path, tmp_path: Path) -> None:
    client = extended.client
    client.run(wordcount.make(), text, tmp_path / "python", values={"account": Account("python")})
    Lengths(lines=str(text)).run(on=client, small=0, values={"account": Account("flow")})
    with Client(extended.address, secret=SECRET, values={"account": Account("executor")}) as other, other.executor() as executor:
        assert executor.submit(abs, -1).result(120) == 1
    commands = {
        "run": ["wordcount", "--input", text, "--output", tmp_path / "run"],
        "streaming": ["-mapper", "cat", "-input", text, "-output", tmp_path / "streaming"],
        "flow": [f"{Lengths.__module__}:Lengths", f"lines={text}", "--small-mb", 0],
    }
    for name, arguments in commands.items():
        bloompy("mr", name, *arguments, "--jobtracker", extended.address, "--value", f'account={{"team": "mr {name}"}}')
    teams = {row.value.team for row in extended.jobtracker.job_value}
    assert teams == {"python", "flow", "executor", "mr run", "mr streaming", "mr flow"}
    assert client.call("bill", Account("python"), returns=Bill) == Bill(Account("python"), 1)


def test_mistakes_get_errors(extended: LocalCluster, text: Path, tmp_path: Path) -> None:
    client = extended.client
    with pytest.raises(JobError, match="no job value 'deadline'; did you mean.*deadline_s.*after='x' does not fit"):
        client.submit(wordcount.make(), text, tmp_path / "out", values={"deadline": 5, "after": "x"})
    for call, message in [(["bil"], "did you mean.*bill"), (["ban", 5], "5 does not fit str"), (["ban", "x"], "no such tracker")]:
        with pytest.raises(JobError, match=message):
            client.call(*call)
    with pytest.raises(JobError, match="which is not int"):
        client.call("banned", returns=int)
    assert client.call("banned") == ()
    assert not extended.jobtracker.dead_letter


def test_the_page_shows_the_jobs(extended: LocalCluster) -> None:
    with closing(cluster_site([extended.address], SECRET)) as site:
        until(lambda: site.cluster.has_view("jobs"))
        assert [entry["node"] for entry in site.cluster.view("jobs", "now", {})] == [extended.address]


def test_a_resent_request_takes_effect_once_even_after_a_crash() -> None:
    sim = Simulation()
    jobtracker = sim.add(Everything, "jt")
    client = sim.add(Everything, "client")
    for _ in range(2):
        assert not client.call_sync("extension_call", ("jt", "client", 1, "charge", encoded(Bill(RED, 5))), reply="extension_reply").error
        jobtracker.crash(power_loss=True)
        jobtracker.restart()
        sim.run(for_s=1)
        assert list(jobtracker.used) == [(RED, 5)]


def test_users_make_only_the_calls_that_are_open_to_them(tmp_path: Path) -> None:
    certificates = Certificates(tmp_path / "tls")
    node = jobtracker_node(Everything(), "127.0.0.1:0", tls=certificates.server())
    with node, Client(node.address, tls=certificates.user("ann")) as ann:
        with pytest.raises(JobError, match="'ann' may not call it"):
            ann.call("charge", Bill(RED, 5))
        assert ann.call("bill", RED, returns=Bill) == Bill(RED, 0)


def test_a_start_without_the_class_needs_adopt_and_loses_no_rows_and_no_values(tmp_path: Path, text: Path) -> None:
    @contextmanager
    def running(program: Any, adopt: bool = False) -> Iterator[tuple[Any, Client]]:
        jobtracker = make_jobtracker(program=program, speculation="none", secret=SECRET)
        node = jobtracker_node(jobtracker, "127.0.0.1:0", secret=SECRET, store=EmbeddedStore(tmp_path / "jobs.db", adopt=adopt))
        with node, Client(node.address, secret=SECRET) as client:
            yield jobtracker, client

    with running(Everything) as (_, client):
        client.call("charge", Bill(RED, 5))
    with pytest.raises(StoreError, match="was last used with Accounting, "), running(None):
        pass
    with running(None, adopt=True) as (_, client):
        jobid = client.submit(wordcount.make(), text, tmp_path / "out", values={"account": RED, "deadline_s": "soon"})
        with Client(client.jobtracker, secret=SECRET, timeout_s=0.1) as hasty, pytest.raises(CallTimeout) as raised:
            hasty.call("bill", RED)
        assert "--program" in raised.value.hint
    with running(Everything) as (jobtracker, client):
        assert client.call("bill", RED, returns=Bill).maps == 5
        assert list(jobtracker.job_value) == [(jobid, "account", RED)]


def test_standbys_take_a_class_give_it_up_and_are_restored_with_its_rows(
    tmp_path: Path, text: Path
) -> None:
    members = free_addresses(3)
    address = ",".join(members)
    plain = type(make_jobtracker(speculation="none", group_address=address))
    extended = type(make_jobtracker(speculation="none", group_address=address, program=Accounting))
    target = f"{features.__name__}:Accounting"
    with ExitStack() as stack:
        running = {member: stack.enter_context(ExitStack()) for member in members}
        client = stack.enter_context(Client(address, secret=SECRET, timeout_s=120.0))

        def restart_each(program: Any, adopt: bool = False) -> None:
            for number, member in enumerate(members):
                running[member].close()
                store = EmbeddedStore(tmp_path / f"{number}.db", adopt=adopt)
                node = jobtracker_node(program(me=address, secret=SECRET), member, secret=SECRET, store=store, adopt=adopt)
                running[member].enter_context(node)

        restart_each(plain)
        jobid = client.submit(wordcount.make(), text, tmp_path / "out")
        restart_each(extended)
        client.call("charge", Bill(RED, 5))
        with pytest.raises(StoreError, match="was last used with Accounting, which this program lacks"):
            restart_each(plain)
        restart_each(plain, adopt=True)
        client.set_priority(jobid, 3)
        bloompy("group", "backup", target, tmp_path / "backup", "--group", address)

    without = CliRunner().invoke(main, ["group", "restore", "bloompy_mr:JobTracker", f"{tmp_path}/backup", "--into", f"{tmp_path}/without"])
    assert without.exit_code == 1
    assert "was last used with Accounting" in without.output
    new_members = free_addresses(3)
    address = ",".join(new_members)
    bloompy("group", "restore", target, tmp_path / "backup", "--new-group", address, "--into", tmp_path / "new")
    with ExitStack() as stack:
        for member, store in zip(new_members, sorted((tmp_path / "new").glob("*.db")), strict=True):
            stack.enter_context(jobtracker_node(extended(me=address, secret=SECRET), member, secret=SECRET, store=store))
        client = stack.enter_context(Client(address, secret=SECRET, timeout_s=120.0))
        assert client.call("bill", RED, returns=Bill).maps == 5
        assert [(job.jobid, job.priority) for job in client.jobs()] == [(jobid, 3)]


def test_a_recording_needs_only_the_users_part_of_its_class(monkeypatch: pytest.MonkeyPatch) -> None:
    header = RecordingHeader.of(make_jobtracker("fair", program=Accounting), "jt")
    monkeypatch.delattr(features, "Accounting")
    with pytest.raises(UsageError, match="ran Accounting"):
        class_of(header)
    assert not rule_changes_since(header, class_of(header, [Accounting]))

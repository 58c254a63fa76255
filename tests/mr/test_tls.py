"""MapReduce with certificates: nothing travels in clear, and users are who they say."""

from __future__ import annotations

import json
import pickle
import socket
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest
from attrs import evolve
from click.testing import CliRunner

from bloompy import agg, interface, row, rule
from bloompy.errors import CallTimeout, CertificateError, ParameterError, UsageError
from bloompy.runtime.transports import Subject
from bloompy.runtime.transports.encryption.tls_session import TlsSession
from bloompy_fs.cluster import LocalCluster as FsCluster
from bloompy_mr import Client, Flow, Job, JobTracker, LocalCluster, TaskTracker, files
from bloompy_mr.commands import mr
from bloompy_mr.credentials import cluster_secret_of
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher
from bloompy_mr.errors import FetchFailed, JobError, JobFailed, UnknownJob
from bloompy_mr.examples import wordcount
from bloompy_mr.executor.authenticated_worker_connection import ExecutorConnection
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.authorization import ban, user_may_send
from bloompy_mr.jobs.client_protocol import REQUESTS
from bloompy_mr.mrjob.job import MRJob
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from tests.mr.common import MR, PATIENT, TEXT, counts_of, until
from tests.mr.hosted.test_ray_and_dask import Here
from tests.runtime.certificates.issuing import Certificates, loaded

WORD = "confidential"


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="module")
def secured(certificates: Certificates, homes: FsCluster) -> Iterator[LocalCluster]:
    """Ann and the analysts may submit jobs. It ends before the file system, in which it tidies up."""
    security = {"tls": certificates.server(), "submitters": ["ann", "@analysts"]}
    with LocalCluster(2, map_slots=1, reduce_slots=1, heartbeat_s=0.2, **security, **PATIENT) as cluster:
        yield cluster


@pytest.fixture
def with_secret() -> Iterator[LocalCluster]:
    """A cluster with only a secret for the tap. The shared one would not do: another file of tests may have started it on uvloop."""
    with LocalCluster(2, map_slots=1, reduce_slots=1, heartbeat_s=0.2, **PATIENT) as cluster:
        yield cluster


@pytest.fixture
def client_of(secured: LocalCluster, certificates: Certificates) -> Iterator[Callable[..., Client]]:
    with ExitStack() as stack:
        yield lambda *user: stack.enter_context(Client(secured.address, tls=loaded(certificates.user(*user)), timeout_s=120))


def printing_job() -> Job:
    def words(offset: int, line: str) -> Iterator[tuple[str, int]]:
        print(line)
        for word in line.split():
            yield word, 1

    return Job(map=words, reduce=lambda word, counts: [(word, sum(counts))], reduces=2)


def waiting_job(until_there: Path) -> Job:
    def wait(offset: int, line: str) -> Iterator[tuple[str, int]]:
        import time

        print(line)
        while not until_there.exists():
            time.sleep(0.02)
        yield line, 1

    return Job(map=wait, reduce=lambda word, counts: [(word, sum(counts))])


@pytest.fixture
def traffic(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """All that this process sends and receives over TCP. Every connection of a local cluster has an end here."""
    seen = list[bytes]()

    def tap(name: str) -> None:
        real = getattr(socket.socket, name)

        def tapped(connection: socket.socket, *given: Any) -> Any:
            result = real(connection, *given)
            if connection.family == socket.AF_INET:
                seen.append(result if name == "recv" else bytes(given[0][:result] if name == "recv_into" else given[0]))
            return result

        monkeypatch.setattr(socket.socket, name, tapped)

    for name in ("send", "sendall", "recv", "recv_into"):
        tap(name)
    return seen


@pytest.fixture
def translations(monkeypatch: pytest.MonkeyPatch) -> list[tuple[bytes, bytes]]:
    """Each plaintext that TLS handles in this process, with its ciphertext."""
    pairs = list[tuple[bytes, bytes]]()
    encrypt, decrypt = TlsSession.encrypt, TlsSession.decrypt

    def noting_encrypt(session: TlsSession, plaintext: bytes) -> bytes:
        ciphertext = encrypt(session, plaintext)
        pairs.append((bytes(plaintext), ciphertext))
        return ciphertext

    def noting_decrypt(session: TlsSession, ciphertext: bytes) -> bytes:
        plaintext = decrypt(session, ciphertext)
        pairs.append((plaintext, ciphertext))
        return plaintext

    monkeypatch.setattr(TlsSession, "encrypt", noting_encrypt)
    monkeypatch.setattr(TlsSession, "decrypt", noting_decrypt)
    return pairs


@pytest.mark.slow
@pytest.mark.parametrize("key", ["certificate", "secret"])
def test_no_port_has_data_in_clear(
    key: str, request: pytest.FixtureRequest, traffic: list[bytes], translations: list[tuple[bytes, bytes]], tmp_path: Path
) -> None:
    """The tap finds each of the words in its encrypted form, so it listens in the right places."""
    client = request.getfixturevalue("client_of")("ann") if key == "certificate" else request.getfixturevalue("with_secret").client
    (tmp_path / "in").write_text(f"{WORD}-record\n" * 40)
    job = evolve(printing_job(), name=f"{WORD}-name")
    status = client.run(job, str(tmp_path / "in"), str(tmp_path / "out"), split_bytes=100)
    assert counts_of(tmp_path / "out") == {f"{WORD}-record": 40}
    assert "".join(one.text for one in client.logs(status.jobid)).count(f"{WORD}-record") >= 40
    with client.executor() as executor:
        assert executor.submit(str.upper, f"{WORD}-call").result() == f"{WORD}-call".upper()
        assert executor.submit(bytes.hex, bytes(700_000)).result() == "00" * 700_000
    everything = b"".join(traffic)
    words = [f"{WORD}-name", f"{WORD}-record", f"{WORD}-call", f"{WORD}-call".upper()]
    for word in map(str.encode, words):
        assert word not in everything
        assert any(word in plaintext and ciphertext in everything for plaintext, ciphertext in translations), word


class Words(Flow):
    lines = files("text: str", format="lines")
    counts = interface.output("word -> times")

    @rule
    def count(self) -> None:
        self.counts <= (row(word=word, times=agg.count()) for one in self.lines for word in one.text.split())


@pytest.mark.slow
def test_a_user_runs_flows_with_a_certificate_alone(client_of: Callable[..., Client], tmp_path: Path) -> None:
    (tmp_path / "in").write_text("a b\nb c\n")
    flow = Words(lines=str(tmp_path / "in"))
    assert flow.run(on=client_of("bob", "analysts"), work=tmp_path / "work", small=0).steps
    assert dict(map(tuple, flow.counts)) == {"a": 1, "b": 2, "c": 1}


@pytest.mark.slow
def test_only_submitters_submit(client_of: Callable[..., Client], secured: LocalCluster, text: Path, tmp_path: Path) -> None:
    before = secured.client.jobs()
    for user in [("eve",), ("analysts",), ("eve", "ann")]:
        with pytest.raises(JobError, match=f"the user '{user[0]}' may not submit jobs.*--submitter {user[0]}"):
            client_of(*user).run(wordcount.make(), str(text), str(tmp_path / "out"), side_files=[str(text)])
    with client_of("eve").executor() as executor, pytest.raises(JobError, match="may not submit"):
        executor.submit(int).result()
    with pytest.raises(JobError, match="the user 'eve' cannot submit a job as 'ann'"):
        client_of("eve").run(wordcount.make(), str(text), str(tmp_path / "out"), user="ann")
    assert [one.jobid for one in secured.client.jobs()] == [one.jobid for one in before]
    assert list(tmp_path.iterdir()) == [text]


def test_by_default_no_user_submits() -> None:
    settings = jobfile.make(wordcount.make(), (), "/out", b"", user="ann", groups=("staff",)).settings
    assert "may not submit" in ban(JobTracker().submitters, "ann@h:1", settings)
    assert [ban((), client, settings) for client in ("@h:1", "h:1")] == ["", ""]  # a server's certificate, a secret
    for wrong in ("ann", [""], ["@"], [1]):
        with pytest.raises(ParameterError, match="submitters"):
            make_jobtracker(submitters=wrong)


@pytest.mark.slow
def test_the_jobs_of_others_are_unknown(
    client_of: Callable[..., Client], secured: LocalCluster, certificates: Certificates, tmp_path: Path
) -> None:
    ann, other = client_of("ann"), client_of("carl", "analysts")
    (tmp_path / "in").write_text(WORD)
    jobid = ann.submit(waiting_job(tmp_path / "go"), str(tmp_path / "in"), str(tmp_path / "out"))
    until(lambda: any(WORD in one.text for one in ann.logs(jobid)))
    for ask in (other.status, other.kill, lambda jobid: other.set_priority(jobid, 5), lambda jobid: list(other.logs(jobid))):
        with pytest.raises(UnknownJob):
            ask(jobid)
    assert (other.jobs(), other.attempts(jobid), other._rpc.ask("ask_logs", jobid).logs) == ([], [], ())
    for client in (ann, secured.client):
        assert [(one.user, one.priority, one.status) for one in client.jobs() if one.jobid == jobid] == [("ann", 0, "RUNNING")]
    assert {one.user for one in ann.jobs()} == {"ann"}

    taskid, n, *_, address = next(one for one in ann._rpc.ask("ask_logs", jobid).logs if one[2] == "map")
    with closing(ShuffleFetcher(other.secret)) as stranger, closing(ShuffleFetcher(ann.secret)) as owner:
        assert stranger.log(address, jobid, taskid, n) == b""
        ann.set_priority(jobid, 1)
        ann.kill(jobid)
        until(lambda: ann.status(jobid).over and not any(jobid in one._sessions for one in secured.trackers))
        assert WORD.encode() in owner.log(address, jobid, taskid, n)
        assert stranger.log(address, jobid, taskid, n) == b""


@pytest.fixture(scope="module")
def homes(certificates: Certificates) -> Iterator[FsCluster]:
    """A file system with TLS. Each user has a private home with a file."""
    with FsCluster(1, tls=certificates.server()) as cluster, cluster.client(replication=1) as fs:
        for user in ("ann", "bob"):
            fs.mkdir(f"/{user}", permission=0o700)
            with fs.open(f"/{user}/in", "wb") as file:
                file.write(f"by {user}\n".encode())
            fs.chown(f"/{user}", user)
        yield cluster


@pytest.mark.slow
def test_tasks_have_the_permissions_of_their_user(client_of: Callable[..., Client], homes: FsCluster, text: Path) -> None:
    ann, root = client_of("ann"), f"fs://{homes.namenode}"
    ann.run(wordcount.make(), f"{root}/ann/in", f"{root}/ann/out", reduces=1, side_files=[str(text)])
    with homes.client() as fs:
        assert fs.read("/ann/out/part-00000") == b"ann\t1\nby\t1\n"
        assert {one.owner for one in (fs.stat("/ann/out"), *fs.ls("/ann/out"))} == {"ann"}
    with pytest.raises((JobError, PermissionError), match="Permission denied"):
        ann.run(wordcount.make(), f"{root}/bob/in", f"{root}/ann/other")
    for source, target in [("bob/in", "ann/other"), ("ann/in", "bob/out")]:  # `submit_work` leaves it to the tasks to find out
        jobid = ann.submit_work(evolve(wordcount.make(), reduces=1), [PlacedSplit(Split(f"{root}/{source}", 0, 7))], f"{root}/{target}")
        with pytest.raises(JobFailed, match="Permission denied"):
            ann.wait(jobid)


@pytest.mark.slow
def test_a_user_runs_a_job_on_the_own_machine(certificates: Certificates, homes: FsCluster) -> None:
    """A user's certificate cannot serve, so it is only for the file system."""
    root = f"fs://{homes.namenode}"
    with LocalCluster(1, map_slots=1, reduce_slots=1, tls=certificates.user("bob")) as cluster, homes.client() as fs:
        cluster.client.run(wordcount.make(), f"{root}/bob/in", f"{root}/bob/local", reduces=1)
        assert fs.stat("/bob/local/part-00000").owner == "bob"


@pytest.mark.slow
def test_only_servers_fetch_map_output(certificates: Certificates, tmp_path: Path) -> None:
    (tmp_path / "in").write_text(TEXT)
    with LocalCluster(1, map_slots=1, reduce_slots=0, tls=certificates.server()) as cluster:
        jobid = cluster.client.submit(wordcount.make(), str(tmp_path / "in"), str(tmp_path / "out"), user="ann", reduces=1)
        until(lambda: cluster.client.status(jobid).maps_done)
        run = cluster.trackers[0].program.data_address, jobid, 0, 0, 0
        with closing(ShuffleFetcher(cluster.secret)) as server:
            assert server.fetch(*run)
        foreign = Certificates(tmp_path / "foreign", "other").server()
        for directory, why in [(certificates.user("ann"), "has no output"), (foreign, "is not accepted")]:
            with closing(ShuffleFetcher(cluster_secret_of(None, directory))) as fetcher, pytest.raises(FetchFailed, match=why):
                fetcher.fetch(*run)


def test_a_user_sends_only_requests_and_only_in_the_own_name() -> None:
    ann, program = Subject("ann", ("staff",)), JobTracker.program_ir

    def allowed(channel: str, **columns: Any) -> bool:
        schema = program.by_name[channel].schema
        return user_may_send(ann, channel, schema.row.make(tuple(columns.get(name, "ann@h:1") for name in schema.names)))

    def submits(user: str = "ann", **settings: Any) -> bool:
        return allowed(
            "submit", user=user, settings=jobfile.make(wordcount.make(), (), "/out", b"", **{"user": "ann", **settings}).settings
        )

    channels = {one.name for one in program.collections if one.kind == "channel"} - {"submit"}
    assert {name for name in channels if allowed(name)} == set(REQUESTS) - {"submit"} < channels
    assert not [name for name in REQUESTS for client in ("bob@h:1", "@h:1", "h:1") if allowed(name, client=client)]
    assert submits(groups=("staff",))
    assert not any([submits("bob", groups=("staff",)), submits(groups=None), submits(groups=("staff", "supergroup"))])


def test_only_servers_are_trackers(secured: LocalCluster, certificates: Certificates) -> None:
    with pytest.raises(CertificateError, match="a server needs one of its own"):
        TaskTracker(secured.address, tls=certificates.user("ann"))
    with pytest.raises(CertificateError, match="a server needs one of its own"):
        jobtracker_node(JobTracker(), "127.0.0.1:0", tls=certificates.user("ann"))
    with pytest.raises(UsageError, match="must prove who they are"):
        TaskTracker(secured.address)


@pytest.mark.slow
def test_a_job_in_the_name_of_another_user_is_dropped(certificates: Certificates) -> None:
    file = jobfile.make(wordcount.make(), (Split("/in", 0, 1),), "/out", b"", user="ann", groups=None)
    with jobtracker_node(JobTracker(submitters=("ann",)), "127.0.0.1:0", tls=certificates.server()) as node:
        with Client(node.address, tls=certificates.user("ann"), timeout_s=120) as client:
            assert client.jobs() == []
            client._rpc._client.timeout_s = 0.2
            with pytest.raises(CallTimeout):
                client.submit_file("as the superuser", file, ((),), 1, 0)
            until(lambda: node.counters.refused["forbidden"])
        assert not node.program.job


@pytest.mark.parametrize(("executor", "worker", "why"), [("bob", None, "has not submitted this job"), ("ann", "bob", "not of a server")])
def test_executor_and_worker_check_each_other(certificates: Certificates, executor: str, worker: str | None, why: str) -> None:
    near = cluster_secret_of(None, certificates.user(executor))
    far = cluster_secret_of(None, certificates.user(worker) if worker else certificates.server())
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(2) as threads:
        ends = [
            threads.submit(lambda: ExecutorConnection(server.accept()[0], near, "name", serves=True)),
            threads.submit(
                lambda: ExecutorConnection(socket.create_connection(server.getsockname()), far, "name", serves=False, owner="ann")
            ),
        ]
        errors = [one.exception() for one in ends]
    assert all(errors)
    assert any(isinstance(one, CertificateError) and (why in str(one) or "purpose" in str(one)) for one in errors), errors


@pytest.mark.slow
def test_the_commands(certificates: Certificates, text: Path, tmp_path: Path) -> None:
    def server(*arguments: str) -> str:
        process = stack.enter_context(
            subprocess.Popen([*MR, *arguments, "--tls", certificates.server()], stdout=subprocess.PIPE, text=True)
        )
        stack.callback(process.terminate)
        return process.stdout.readline().split()[-1]

    def run(user: str, *arguments: Any) -> subprocess.CompletedProcess[str]:
        command = [*MR, "--jobtracker", address, "--timeout-s", "120", "--tls", certificates.user(user), *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    with ExitStack() as stack:
        address = server("jobtracker", "--listen", "127.0.0.1:0", "--submitter", "ann")
        server("tasktracker", "--jobtracker", address, "--map-slots", "1")
        streaming = "streaming", "-input", text, "-output", tmp_path / "out", "-mapper", "cat", "-reducer", "wc -l", "-numReduceTasks", "1"
        assert "the user 'eve' may not submit jobs" in run("eve", *streaming).stderr
        done = run("ann", *streaming)
        assert done.returncode == 0, done.stderr
        assert (tmp_path / "out/part-00000").read_text().split() == [str(TEXT.count("\n"))]
        assert [one["user"] for one in json.loads(run("ann", "jobs", "--json").stdout)] == ["ann"]


@pytest.mark.slow
def test_mrjob_takes_the_certificate_from_the_environment(
    secured: LocalCluster, certificates: Certificates, homes: FsCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Lengths(MRJob):
        def mapper(self, key: None, line: str) -> Iterator[tuple[str, int]]:
            yield line, len(line)

    monkeypatch.setenv("BLOOMPY_JOBTRACKER", secured.address)
    monkeypatch.setenv("BLOOMPY_TLS", str(certificates.user("ann")))
    home = f"fs://{homes.namenode}/ann"
    job = Lengths([f"{home}/in", "--hadoop-tmp-dir", home])
    with job.make_runner() as runner:
        runner.run()
        assert list(job.parse_output(runner.cat_output())) == [("by ann", 6)]
    assert secured.client.jobs()[-1].user == "ann"


@pytest.mark.slow
def test_hosted_tasktrackers_get_the_path_of_their_certificate(certificates: Certificates) -> None:
    class Elsewhere(Here):
        def _start_on(self, host: Any, order: Any) -> str:
            assert b"PRIVATE KEY" not in (sent := pickle.dumps(order))
            return super()._start_on(host, pickle.loads(sent))

    with Elsewhere({"a": 1}, tls=certificates.server()) as cluster, cluster.client.executor() as executor:
        assert executor.submit(abs, -1).result() == 1
        with Client(cluster.address, secret="a guess at the secret", timeout_s=120) as plain, pytest.raises(CertificateError, match="requires TLS"):
            plain.jobs()


@pytest.mark.slow
def test_submitters_need_tls() -> None:
    assert "--submitter needs --tls" in CliRunner().invoke(mr, ["jobtracker", "--secret", "a secret of the tests", "--submitter", "ann"]).output


@pytest.fixture(scope="module", autouse=True)
def without_uvloop():
    """The tap listens at Python's sockets, and uvloop sends past them."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("bloompy.runtime.event_loop_factory._factory", lambda: None)
        yield

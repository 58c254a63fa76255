"""The secret of a cluster changes while it runs."""

from __future__ import annotations

from collections import Counter
from contextlib import closing
from itertools import product
from pathlib import Path

import pytest

from bloompy.errors import CallTimeout
from bloompy_mr import Client, TaskTracker
from bloompy_mr.credentials import cluster_secret_of
from bloompy_mr.data.shuffle_transfer import ShuffleFetcher, ShuffleServer
from bloompy_mr.errors import FetchFailed
from bloompy_mr.examples import wordcount
from bloompy_mr.jobs.job_signing import countersigned, is_signed, sign
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from tests.mr.common import TEXT, counts_of

OLD, NEW = b"the old secret of the tests", b"the new secret of the tests"
STAGES = [[OLD], [OLD, NEW], [NEW, OLD], [NEW]]


@pytest.mark.slow
@pytest.mark.parametrize(("one", "other"), list(product(STAGES, STAGES)))
def test_one_common_secret_is_enough(one: list[bytes], other: list[bytes], tmp_path: Path) -> None:
    near, far, common = cluster_secret_of(one), cluster_secret_of(other), bool({*one} & {*other})
    assert is_signed(far, b"code", b"settings", sign(near, b"code", b"settings")) == common
    assert not is_signed(far, b"other code", b"settings", sign(near, b"code", b"settings"))
    answer = pytest.raises(FetchFailed, match="has no output" if common else "cannot be fetched")
    with closing(ShuffleServer(tmp_path, far)) as server, closing(ShuffleFetcher(near, timeout_s=60)) as fetcher, answer:
        fetcher.fetch(server.address, 1, 0, 0, 0)


def test_a_forged_job_is_not_countersigned() -> None:
    forged = sign(b"guess", b"code", b"settings")
    assert countersigned(OLD, NEW, b"code", b"settings", forged) == forged


@pytest.mark.slow
def test_stored_jobs_outlive_their_secret(text: Path, tmp_path: Path) -> None:
    """One job is from before the change, and one from the time of two secrets. Both run when only the new secret is left."""

    def jobtracker(secret: list[bytes]):
        return jobtracker_node(make_jobtracker(secret=secret), "127.0.0.1:0", secret=secret, store=tmp_path / "jobs.db")

    jobs = {}
    for name, secrets in (("before", [OLD]), ("between", [OLD, NEW])):
        with jobtracker(secrets) as node, Client(node.address, secret=OLD, timeout_s=120) as client:
            jobs[name] = client.submit(wordcount.make(), str(text), str(tmp_path / name))
            assert client.status(jobs[name]).status == "RUNNING"
    with jobtracker([NEW]) as node, TaskTracker(node.address, secret=NEW), Client(node.address, secret=NEW, timeout_s=120) as client:
        for name, jobid in jobs.items():
            client.wait(jobid)
            assert counts_of(tmp_path / name) == Counter(TEXT.split())
        with Client(node.address, secret=OLD, timeout_s=120) as late, pytest.raises(CallTimeout, match="another secret"):
            late.jobs()


@pytest.mark.slow
def test_servers_with_two_secrets_serve_clients_with_either(text: Path, tmp_path: Path) -> None:
    both = [OLD, NEW]
    with jobtracker_node(make_jobtracker(secret=both), "127.0.0.1:0", secret=both) as node, TaskTracker(node.address, secret=both):
        for secret in both:
            with Client(node.address, secret=secret, timeout_s=120) as client, client.executor() as executor:
                assert executor.submit(print, "hello").result() is None
                assert "hello\n" in [one.text for one in client.logs(client.jobs()[-1].jobid, follow=True)]

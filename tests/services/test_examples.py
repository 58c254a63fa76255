"""The job queue and the lock service that the manual links to."""

import ast
from pathlib import Path

import pytest

from bloompy import connect
from bloompy_paxos import replicated
from docs.examples import job_queue, locks
from tests.pooled_simulations import simulation

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("module", "most"), [(job_queue, 51), (locks, 22)])
def test_an_example_stays_short(module, most):
    """Blank lines, comments and docstrings don't count."""
    source = Path(module.__file__).read_text(encoding="utf-8")
    texts = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)]
    assert sum(line.strip()[:1] not in ("", "#") for line in source.splitlines()) - len(texts) <= most


def test_a_job_outlives_its_worker_and_the_leader():
    sim = simulation()
    group = sim.add(replicated(job_queue.Queue), "queue")
    with connect(job_queue.Queue, "queue", sim=sim) as queue:
        for job in ("b", "a", "b"):
            queue.submit(job, job.upper())
        first = queue.claim("ann")
        group.leader.crash()
        sim.run(for_s=6)
        second = queue.claim("bob")
        assert (first.job, second.job, second.token > first.token) == ("b", "b", True)
        with pytest.raises(job_queue.LeaseLost):
            queue.finish("b", first.token, "late")
        queue.finish("b", second.token, "good")
        assert (queue.look("a"), queue.count(), queue.done["b"].result) == ("ready", (1, 0, 1), "good")


def test_a_lock_passes_on_when_its_lease_ends():
    sim = simulation()
    sim.add(locks.Locks, "locks")
    with connect(locks.Locks, "locks", sim=sim, timeout_s=60) as client:
        first = client.acquire("printer", "ann")
        assert client.acquire("printer", "bob") > first
        assert sim.now == pytest.approx(30, abs=0.1)
        with pytest.raises(locks.NotHeld):
            client.release("printer", first)

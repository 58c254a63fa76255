"""The coordinator's cases that the stories in `stories/commit.txt` can't express."""

from bloompy.std import Coordinator


def test_a_transaction_without_participants_commits_once():
    coordinator, outcomes = Coordinator(), []
    coordinator.outcome.on_insert(outcomes.append)
    coordinator.submit.insert((1, {}))
    for _ in range(4):
        coordinator.tick()
    assert outcomes == [(1, True)]
    assert not coordinator.running.rows()

"""A node that is restored from a backup never issues a token or an id a second time, and its numbers still grow."""

import pytest

from bloompy import Bloom, channel, rule, table
from bloompy.program import machine_of
from bloompy.std import LeaseServer, Snowflakes, UniqueIds

START_S = 1_800_000_000


class AsInTheManual(Bloom):
    claim = channel("@to, client, id")
    claimed = channel("@client, id -> token")
    counter = table("-> last: int", durable=True, default=0)

    @rule
    def issue(self):
        for request in self.claim:
            token = max(self.counter.last + 1, int(self.now * 1_000_000))
            self.counter <+- (token,)
            self.claimed <~ (request.client, request.id, token)


def next_id(node, now):
    node.ask.insert(now)
    node.tick(now)
    return node.given[now].id


def next_token(node, now):
    machine_of(node).deliver("request", (node.me, f"holder {now}", "disk", now))
    return node.tick(now).sent["grant"][0][4]


def next_claim(node, now):
    machine_of(node).deliver("claim", (node.me, "client", now))
    return node.tick(now).sent["claimed"][0][2]


@pytest.mark.parametrize(
    ("program", "counter", "issue"),
    [
        (UniqueIds, "counter", next_id),
        (Snowflakes, "stamp", next_id),
        (LeaseServer, "lease", next_token),
        (AsInTheManual, "counter", next_claim),
    ],
)
@pytest.mark.parametrize("issued_before_backup", [0, 2])
def test_numbers_grow_across_two_restores_of_one_backup(program, counter, issue, issued_before_backup):
    times = iter(range(START_S, START_S + 1000, 20))
    node = program(me="server")
    issued = [issue(node, next(times)) for _ in range(issued_before_backup)]
    node.tick(next(times))
    backup = list(getattr(node, counter))
    for _ in range(3):
        issued += [issue(node, next(times)) for _ in range(3)]
        node = program(me="server")
        getattr(node, counter).insert(*backup)
    assert issued == sorted(set(issued))

"""A node that is restored from a backup never issues a token or an id a second time, and its numbers still grow.

Nor does it grant a lease that an earlier holder still has.
"""

import pytest

from bloompy import Bloom, Node, channel, rule, table
from bloompy.program import machine_of
from bloompy.runtime.stores.backup import back_up
from bloompy.std import LeaseServer, Snowflakes, UniqueIds
from bloompy_paxos import replicated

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


def granted(node, now, *requests):
    """Return the (holder, resource) pairs that a tick at this time grants."""
    for holder, resource in requests:
        machine_of(node).deliver("request", (node.me, holder, resource, now))
    return {(holder, resource) for holder, _, resource, *_ in node.tick(now).sent.get("grant", ())}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("start", "waits"), [("new store", False), ("restart", True), ("restore", True), ("adopt", True), ("join", True)]
)
@pytest.mark.parametrize("after_s", [0, 9.9, 10])
def test_a_server_that_may_have_forgotten_leases_grants_no_new_one_for_a_term(start, waits, after_s, tmp_path):
    store = tmp_path / "leases.db"
    if start in ("restart", "restore"):
        with Node(LeaseServer(), "127.0.0.1:0", store=store):
            pass
    if start == "restore":
        back_up(store, store := tmp_path / "backup")
    is_member = start in ("adopt", "join")
    program = (replicated(LeaseServer) if is_member else LeaseServer)(me="127.0.0.1:1", clock=lambda: START_S)
    Node(program, "127.0.0.1:1", store=store, adopt=start == "adopt", joins=1 if start == "join" else None)

    # The node never starts. Another instance gets the params that it has drawn, so that the test can tick by hand.
    server = LeaseServer(me="server", **machine_of(program).environment.parameters)
    server.lease.insert(("known", "ann", 1, START_S + 11))
    grants = granted(server, START_S + after_s, ("ann", "known"), ("bob", "free"))
    assert grants == {("ann", "known")} | (set() if waits and after_s < 10 else {("bob", "free")})

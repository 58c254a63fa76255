"""Calls share a reply only with `share_reply=True`, and fail at once if they seem to need that. `judge/reply_runs.py` has more servers."""

from __future__ import annotations

import asyncio

import pytest

from bloompy import Bloom, Node, agg, channel, periodic, rule, scratch, table
from bloompy.errors import AmbiguousReply, CallTimeout, UsageError
from tests.groups.shared_classes import replicated
from tests.groups.test_own_answers import KeyedWire, Late, Prompt, Site, Wire, in_each_shape


class Pool(Wire):
    """Answers with the sum of three payments."""

    entry = table("client, account, amount")
    pool = scratch("client, account -> payments, total")

    @rule
    def answering(self):
        self.entry <= ((p.client, p.account, p.amount) for p in self.pay)
        self.pool <= ((e.client, e.account, agg.count(), agg.sum(e.amount)) for e in self.entry)
        self.paid <~ ((p.client, p.account, o.total) for p in self.pay for o in self.pool(account=p.account) if o.payments == 3)


def pay(site, amounts, **options):
    return [site.client.call("pay", ("bank", "client", "ann", amount), reply="paid", **options) for amount in amounts]


@pytest.mark.slow
@in_each_shape
def test_a_barrier_needs_the_argument(shape):
    site = Site(shape(Pool))
    assert site.outcomes(*pay(site, [1, 2, 4], share_reply=True)) == [7, 7, 7]
    site = Site(shape(Pool))
    assert site.outcomes(*pay(site, [1, 2, 4])) == [CallTimeout, UsageError, UsageError]


@pytest.mark.parametrize(
    ("program", "share_reply", "expected"), [(Pool, True, [7, 7, 7]), (Late, False, [100, 50, 25]), (Prompt, None, [100, 50, 25])]
)
def test_calls_share_a_reply_or_take_turns(program, share_reply, expected):
    site = Site(program)
    assert site.outcomes(*pay(site, [1, 2, 4], share_reply=share_reply)) == expected


@pytest.mark.parametrize("asks_with_frames", [False, True])
@pytest.mark.parametrize("wishes", [(None, None), (True, None), (None, True)])
def test_the_second_call_at_a_barrier_fails_at_once_and_unsent(asks_with_frames, wishes):
    site = Site(Pool)
    if asks_with_frames:
        site.client._host.front.outbox.verdicts_at = None
    first, second = (site.pay(amount, share_reply=wish) for amount, wish in zip([1, 2], wishes, strict=True))
    site.sim.run(for_s=0.05)
    with pytest.raises(UsageError, match=r"'ann', 2\) was not sent.*'ann', 1\).*'paid' with the same client, account") as caught:
        second.result()
    assert all(remedy in caught.value.hint for remedy in ("share_reply=True", "share_reply=False", "`no`"))
    assert [entry.amount for entry in site.bank.entry] == [1]
    site.sim.add(Wire, "other").send("pay", ("bank", "client", "ann", 4), ("bank", "client", "ann", 8))
    assert site.outcomes(first) == [13]
    assert not site.client._host.front.calls.lines.all()


def test_calls_that_insist_on_turns_get_their_own_acknowledgements():
    class Flushing(Wire):
        beat = periodic(1.0)
        waiting = table("client, account, amount")

        @rule
        def flushing(self):
            self.waiting <= ((p.client, p.account, p.amount) for p in self.pay)
            self.paid <~ ((w.client, w.account, agg.sum(w.amount)) for b in self.beat for w in self.waiting)
            self.waiting <- (w for b in self.beat for w in self.waiting)

    site = Site(Flushing)
    assert site.outcomes(*pay(site, [1, 2, 4])) == [1, UsageError, UsageError]
    assert site.outcomes(*pay(site, [1, 2, 4], share_reply=False)) == [1, 2, 4]


@pytest.mark.parametrize("value", ["yes", 1])
def test_the_argument_must_be_a_bool(value):
    with pytest.raises(UsageError, match=f"share_reply={value!r}"):
        pay(Site(Prompt), [1], share_reply=value)


@pytest.mark.slow
@pytest.mark.parametrize(("program", "expected"), [(Pool, {7}), (Late, {100, 50, 25})])
def test_calls_still_share_their_reply_at_the_next_leader(program, expected):
    site = Site(replicated(program))
    answers = pay(site, [1, 2], share_reply=True)
    site.sim.run(for_s=0.5)
    site.bank.leader.crash()
    [share] = set(site.outcomes(*answers, *pay(site, [4], share_reply=True)))
    assert share in expected


@pytest.mark.slow
@pytest.mark.parametrize("has_new_leader", [False, True])
def test_requests_that_a_prompt_program_has_ignored_do_not_make_a_shared_reply_ambiguous(has_new_leader):
    site = Site(replicated(Prompt))
    site.outcomes(site.pay(5))
    # A call reuses the record of the call that ended last. Calls for other accounts end later, so the ignored requests keep their records.
    others = [site.client.call("pay", ("bank", "client", timeout_s, -1), reply="paid", timeout_s=timeout_s) for timeout_s in (0.3, 1.0)]
    assert site.outcomes(site.pay(-1, timeout_s=0.2), others[0]) == [CallTimeout, CallTimeout]
    assert site.outcomes(site.pay(-2, timeout_s=0.2), others[1]) == [CallTimeout, CallTimeout]
    if has_new_leader:
        site.bank.leader.crash()
    assert site.outcomes(site.pay(1, share_reply=True)) == [100]


def test_a_majority_for_one_value_answers_all_votes():
    class Voting(Wire):
        vote = table("client, account, voter, choice")
        tally = scratch("client, account, choice -> votes")

        @rule
        def counting(self):
            self.vote <= ((p.client, p.account, p.amount[0], p.amount[1]) for p in self.pay)
            self.tally <= ((v.client, v.account, v.choice, agg.count()) for v in self.vote)
            self.paid <~ ((t.client, t.account, t.choice) for t in self.tally if t.votes >= 2)

    site = Site(Voting)
    assert site.outcomes(*pay(site, enumerate(["tea", "rum", "rum"]), share_reply=True)) == ["rum"] * 3
    site = Site(Voting)
    assert site.outcomes(*pay(site, enumerate(["tea", "rum"]))) == [CallTimeout, UsageError]


@pytest.mark.parametrize(("share_reply", "expected"), [(True, [50, 50]), (None, [CallTimeout, UsageError])])
def test_a_call_does_not_wait_behind_the_watch_that_it_ends(share_reply, expected):
    class Watched(Prompt):
        watch = channel("@bank, client")
        watcher = table("client")

        @rule
        def watching(self):
            self.watcher <= ((w.client,) for w in self.watch)
            self.paid <~ ((w.client, p.account, 100 // p.amount) for p in self.pay for w in self.watcher)

    site = Site(Watched, Watched)
    watch = site.client.call("watch", ("bank", "client"), reply="paid", share_reply=share_reply)
    assert site.outcomes(watch, site.pay(2, share_reply=share_reply)) == expected


def test_a_write_takes_its_turn_behind_a_prompt_read():
    class Store(Bloom):
        put = channel("@bank, client, key, value")
        get = channel("@bank, client, key")
        done = channel("@client, key, share")
        stored = table("key -> value", default=0)

        @rule
        def serving(self):
            self.stored <+- ((p.key, p.value) for p in self.put)
            self.done <~ ((p.client, p.key, p.value) for p in self.put)
            self.done <~ ((g.client, g.key, self.stored[g.key].value) for g in self.get)

    site = Site(Store, Store)
    requests = [("get", ()), ("put", (7,)), ("get", ())]
    assert site.outcomes(*[site.client.call(name, ("bank", "client", "x", *rest), reply="done") for name, rest in requests]) == [0, 7, 7]


def test_numbered_calls_that_match_different_columns_leave_at_once():
    class Store(Bloom):
        put = channel("@bank, client, no, key")
        get = channel("@bank, client, no")
        done = channel("@client, no, key")

    site = Site(Store, Store)
    for number in range(0, 10, 2):
        site.client.call("put", ("bank", "client", number, "tea"), reply="done")
        site.client.call("get", ("bank", "client", number + 1), reply="done")
    assert len(site.client._host.front.calls.in_flight()) == 10


def test_a_request_with_the_same_key_is_no_retry_while_the_server_stalls():
    site = Site(Prompt, KeyedWire)
    site.sim.link("client", "bank").latency_s = 3.0
    came = [site.outcomes(site.pay(amount, timeout_s))[0] for amount, timeout_s in [(1, 0.3), (2, 2.0), (4, 4.0)]]
    assert came == [CallTimeout, AmbiguousReply, 25]


def test_a_probe_that_has_overtaken_the_request_proves_nothing():
    site = Site(Prompt)
    link = site.sim.link("client", "bank")
    link.latency_s = 3.0
    site.outcomes(site.pay(1, timeout_s=0.3))
    link.latency_s = 0.01
    assert site.outcomes(site.pay(2, timeout_s=2)) == [AmbiguousReply]
    assert site.outcomes(site.pay(2)) == [50]


def test_a_real_client_with_only_the_channels_passes_a_barrier_if_it_shares_the_reply():
    async def run(account, **options):
        rows = [(bank.address, client.address, account, amount) for amount in (1, 2, 4)]
        return await asyncio.gather(*(client.call("pay", row, reply="paid", timeout_s=600, **options) for row in rows))

    with Node(Pool(), listen="127.0.0.1:0") as bank, Node(Wire()) as client:
        assert [reply.share for reply in asyncio.run(run("ann", share_reply=True))] == [7, 7, 7]
        with pytest.raises(UsageError, match="share_reply=True"):
            asyncio.run(run("bob"))

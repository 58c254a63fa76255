"""A log on Fast Paxos (Lamport, "Fast Paxos", 2006), with four acceptors and quorums of three. Round 0 of each slot is fast.

The bug: a proposer that recovers a slot takes any value of the highest round, as in classic Paxos, instead of the most frequent one.

A failing run: a, b and c choose ann's value in the fast round, but d misses it and votes for bob's. bob misses one of the three other
votes, so he starts a classic round, gets promises from a, b and d, and takes d's value.
"""

from bloompy import Bloom, channel, interface, param, periodic, row, rule, table

OPTIONS = {}
ACCEPTORS = ("a", "b", "c", "d")
PROPOSERS = ("ann", "bob")
QUORUM = 3


class Messages(Bloom):
    prepare = channel("@to, sender, slot, round")
    promise = channel("@to, sender, slot, round, voted, value")
    accept = channel("@to, sender, slot, round, value")
    accepted = channel("@to, sender, slot, round, value")


class Acceptor(Messages):
    vote = table("slot -> promised, voted, value", default=(0, -1, None), durable=True)

    @rule
    def voting(self):
        for m in self.prepare:
            mine = self.vote[m.slot]
            if m.round > mine.promised:
                self.vote <+- (m.slot, m.round, mine.voted, mine.value)
                self.promise <~ (m.sender, self.me, m.slot, m.round, mine.voted, mine.value)
        for m in self.accept:
            mine = self.vote[m.slot]
            if m.round >= mine.promised and m.round > mine.voted:
                self.vote <+- (m.slot, m.round, m.round, m.value)
                self.accepted <~ (m.sender, self.me, m.slot, m.round, m.value)
            elif mine.voted >= 0:
                self.accepted <~ (m.sender, self.me, m.slot, mine.voted, mine.value)


class Repaired(Messages):
    """Proposes its oldest value for one slot after another until that value is chosen."""

    retry_s = param(0.1)
    retry = periodic(retry_s)
    submit = interface.input("value")
    queue = table("value", durable=True)
    learned = table("slot -> value", durable=True)
    attempt = table("slot -> round, is_proposed", durable=True)
    promises = table("slot, round, sender -> voted, value")
    votes = table("slot, round, sender -> value")

    def rank(self, promise, promises):
        return (promise.voted, len([p for p in promises if (p.voted, p.value) == (promise.voted, promise.value)]))

    @rule
    def begin(self):
        self.queue <+ self.submit
        slot = len(self.learned)
        if self.queue and slot not in self.attempt:
            self.attempt <+ (slot, 0, True)
            self.accept <~ ((to, self.me, slot, 0, min(q.value for q in self.queue)) for to in ACCEPTORS)

    @rule
    def recover(self):
        if self.retry:
            for a in self.attempt:
                round = a.round + 2 - (a.round + PROPOSERS.index(self.me)) % 2
                self.attempt <+- (a.slot, round, False)
                self.prepare <~ ((to, self.me, a.slot, round) for to in ACCEPTORS)
        for m in self.promise:
            self.promises <= row(m)
            promises = list(self.promises(slot=m.slot, round=m.round))
            if self.attempt(slot=m.slot, round=m.round, is_proposed=False) and len(promises) >= QUORUM:
                best = max(promises, key=lambda promise: self.rank(promise, promises))
                value = best.value if best.voted >= 0 else min(q.value for q in self.queue)
                self.attempt <+- (m.slot, m.round, True)
                self.accept <~ ((to, self.me, m.slot, m.round, value) for to in ACCEPTORS)

    @rule
    def learn(self):
        for m in self.accepted:
            self.votes <= row(m)
            if m.slot in self.attempt and len(self.votes(slot=m.slot, round=m.round, value=m.value)) >= QUORUM:
                self.learned <+ row(m)
                self.attempt <- (m.slot,)
                self.queue <- (m.value,)


class Buggy(Repaired):
    def rank(self, promise, promises):
        return promise.voted


def describe(model, program, times=None):
    def agree(view):
        learned = {tuple(entry) for _, entry in view.all("learned")}
        return len(learned) == len({slot for slot, _ in learned})

    for name in ACCEPTORS:
        model.add(Acceptor, name)
    for name, retry_s in zip(PROPOSERS, (0.1, 0.13), strict=True):
        model.add(program, name, retry_s=retry_s)
        model.input(name, "submit", lambda n: (n,), times=times)
    model.timeouts(eventually_accurate=True)
    model.within("one classic round each", lambda view: all(attempt.round <= 2 for _, attempt in view.all("attempt")))
    model.always("agreement", agree)
    model.eventually_always("all values are chosen", lambda view: not view.all("queue"))


WITNESS = (
    "bloompy1:eNplkMsKAyEMRf8layla60S_RVzMw8UwpYqjtP37RvoayOIiOSeBGG-F95DHUte6phsILwPlJIWieJjSBKG_IGCmLFTV0mLoMF_HJ03APZWNuLE"
    "OJXaxb2smcf70_olm5MKIYQQZsYw4RpTkSHHEl1SHLb9fXFoEQdN0GTlogw4d08Nba0VBfdTxMbc9_k4XXhftcps"
)

"""Viewstamped Replication (Liskov and Cowling, "Viewstamped Replication Revisited", 2012), with disks instead of recovery.

The bug: a new primary takes the longest log of a quorum, instead of the longest from the latest normal view.

A failing run: a is cut off in view 0 and logs ann's write alone. In view 1, b and c commit bob's write. Then b crashes as a comes
back, and c starts view 2 with a's log, which is as long as its own.
"""

from bloompy import channel, param, periodic, row, rule, table
from tests.bugs.replicated_log import REPLICAS, Messages, answer, describe_log

OPTIONS = {}


def primary(view):
    return REPLICAS[view % len(REPLICAS)]


class Repaired(Messages):
    timeout_s = param(0.25)
    beat = periodic(0.1)
    prepare = channel("@to, view, log, commit")  # With the whole log, it also serves as StartView and Commit.
    prepare_ok = channel("@to, sender, view, length")
    view_change = channel("@to, sender, view, normal, log")
    state = table("-> view, normal, log, commit", default=(0, 0, (), 0), durable=True)
    heard = table("-> at: float", default=0.0)
    acked = table("view, length, sender")
    offered = table("view, sender -> normal, log")

    def leads(self):
        return primary(self.state.view) == self.me and self.state.normal == self.state.view

    def replicate(self, log):
        self.prepare <~ ((to, self.state.view, log, self.state.commit) for to in REPLICAS if to != self.me)

    def enter(self, view):
        self.state <+- row(self.state, view=view)
        self.heard <+- (self.now,)
        self.view_change <~ ((to, self.me, view, self.state.normal, self.state.log) for to in REPLICAS)

    def rank(self, offer):
        return (offer.normal, len(offer.log))

    @rule
    def serve(self):
        log = self.state.log
        for m in self.request:
            if self.leads():
                if m.command not in log:
                    self.state <+- row(self.state, log=(*log, m.command))
                    self.replicate((*log, m.command))
                elif log.index(m.command) < self.state.commit:
                    self.reply <~ answer(log, log.index(m.command))
        for m in self.prepare_ok:
            if self.leads() and m.view == self.state.view and m.length > self.state.commit:
                self.acked <= row(m)
                if len({a.sender for a in self.acked(view=m.view) if a.length >= m.length}) >= len(REPLICAS) // 2:
                    self.state <+- row(self.state, commit=m.length)
                    self.reply <~ (answer(log, no) for no in range(self.state.commit, m.length))

    @rule
    def follow(self):
        for m in self.prepare:
            if m.view >= self.state.view and (m.view, len(m.log)) >= (self.state.normal, len(self.state.log)):
                self.state <+- (m.view, m.view, m.log, max(m.commit, self.state.commit))
                self.heard <+- (self.now,)
                self.prepare_ok <~ (primary(m.view), self.me, m.view, len(m.log))

    @rule
    def watch(self):
        if self.beat:
            if self.leads():
                self.replicate(self.state.log)
            elif self.now - self.heard.at > self.timeout_s:
                self.enter(self.state.view + 1)

    @rule
    def change_view(self):
        for m in self.view_change:
            if primary(m.view) == self.me:
                self.offered <= row(m)
            offers = self.offered(view=m.view)
            if m.view > self.state.view:
                self.enter(m.view)
            elif m.view == self.state.view > self.state.normal and len(offers) > len(REPLICAS) // 2:
                best = max(offers, key=lambda offer: self.rank(offer))
                self.state <+- row(self.state, normal=m.view, log=best.log)
                self.replicate(best.log)


class Buggy(Repaired):
    def rank(self, offer):
        return len(offer.log)


def describe(model, program, times=None):
    describe_log(model, program, times)
    model.within("three views", lambda view: all(state.view <= 2 for _, state in view.all("state")))


WITNESS = (
    "bloompy1:eNp1kkEKwyAQRe8yawmapCY9i7gw1lJJqKKGtrevBgPCkIWg7zvydBQjEQK8Cskm695ABJV5dJTQjhMBCvISFiCg8-yptmhkIX5Tv7wZPi6sOZj"
    "Hgc-8BHG1PgdMkhR205AekQGREZEbIhyRCZEZkTsijGKErRlWYtiJYSmGrRjWYtirb7x0UPFVnnlxpQXJ6hUIrw2q6dGOR3AeaqPUseU8ok30ZZJrpsua6bK"
    "mudD5IcxX79FADaT8A2M7vSg"
)

"""Zab (Junqueira, Reed and Serafini, "Zab: High-performance broadcast for primary-backup systems", DSN 2011).

The bug is ZOOKEEPER-4643: a follower stores the new leader's epoch at once, while the leader's history still waits to be logged.

A failing run: a commits a write with b, but c misses it, and a is cut off. b starts epoch 2, and c crashes between storing that epoch
and the history. When a is back and the next leader's quorum is a and c, the empty history of c wins because its epoch is later.
The WITNESS is such a run, written by hand.
"""

from bloompy import channel, param, periodic, row, rule, table
from tests.bugs.replicated_log import REPLICAS, Messages, answer, describe_log

OPTIONS = {}


class Repaired(Messages):
    timeout_s = param(0.25)
    beat = periodic(0.1)
    new_epoch = channel("@to, sender, epoch")
    ack_epoch = channel("@to, sender, epoch, current, log")
    new_leader = channel("@to, sender, epoch, log")
    propose = channel("@to, sender, epoch, no, commands, commit")  # Without commands, it is a ping.
    ack = channel("@to, sender, epoch, current, length")
    promised = table("-> epoch: int", default=0, durable=True)
    current = table("-> epoch: int", default=0, durable=True)
    state = table("-> log, commit", default=((), 0), durable=True)
    leading = table("-> epoch: int", default=-1)
    unlogged = table("-> sender, epoch, log")  # A leader's history, which the logging thread writes at the next beat.
    heard = table("-> at: float", default=0.0)
    offered = table("epoch, sender -> current, log")
    acked = table("epoch, length, sender")

    def leads(self):
        return self.leading.epoch == self.promised.epoch

    def broadcast(self, commands):
        self.propose <~ ((to, self.me, self.promised.epoch, len(self.state.log), commands, self.state.commit)
                         for to in REPLICAS if to != self.me)

    def promise(self, epoch):
        self.promised <+- (epoch,)
        self.heard <+- (self.now,)

    @rule
    def watch(self):
        if self.beat and not self.unlogged:
            if self.leads():
                self.broadcast(())
            elif self.now - self.heard.at > self.timeout_s:
                epoch = self.promised.epoch + 1
                self.promise(epoch)
                self.offered <+ (epoch, self.me, self.current.epoch, self.state.log)
                self.new_epoch <~ ((to, self.me, epoch) for to in REPLICAS if to != self.me)

    @rule
    def discover(self):
        for m in self.new_epoch:
            if m.epoch > self.promised.epoch and not self.unlogged:
                self.promise(m.epoch)
                self.ack_epoch <~ (m.sender, self.me, m.epoch, self.current.epoch, self.state.log)
        for m in self.ack_epoch:
            self.offered <= row(m)
            offers = self.offered(epoch=m.epoch)
            if m.epoch == self.promised.epoch > self.current.epoch and len(offers) > len(REPLICAS) // 2:
                best = max(offers, key=lambda offer: (offer.current, len(offer.log)))
                self.leading <+- (m.epoch,)
                self.current <+- (m.epoch,)
                self.state <+- row(self.state, log=best.log)
                self.new_leader <~ ((to, self.me, m.epoch, best.log) for to in REPLICAS if to != self.me)

    @rule
    def synchronize(self):
        for m in self.new_leader:
            if m.epoch >= self.promised.epoch and m.epoch > self.current.epoch and not self.unlogged:
                self.promise(m.epoch)
                self.unlogged <+ row(m)
        if self.beat:
            for u in self.unlogged:
                self.unlogged <- u
                self.current <+- (u.epoch,)
                self.state <+- row(self.state, log=u.log)
                self.ack <~ (u.sender, self.me, u.epoch, u.epoch, len(u.log))

    @rule
    def follow(self):
        for m in self.propose:
            if m.epoch >= self.promised.epoch and not self.unlogged:
                self.promise(m.epoch)
                is_synchronized = m.epoch == self.current.epoch
                log = self.state.log + m.commands if is_synchronized and m.no == len(self.state.log) else self.state.log
                if is_synchronized:
                    self.state <+- (log, max(self.state.commit, min(m.commit, len(log))))
                self.ack <~ (m.sender, self.me, m.epoch, self.current.epoch, len(log))

    @rule
    def serve(self):
        log = self.state.log
        for m in self.request:
            if self.leads():
                if m.command not in log:
                    self.broadcast((m.command,))
                    self.state <+- row(self.state, log=(*log, m.command))
                elif log.index(m.command) < self.state.commit:
                    self.reply <~ answer(log, log.index(m.command))
        for m in self.ack:
            if self.leads() and m.epoch == self.promised.epoch:
                if m.current < m.epoch:
                    self.new_leader <~ (m.sender, self.me, m.epoch, log)
                    continue
                self.acked <= row(m)
                if m.length < len(log):
                    self.propose <~ (m.sender, self.me, m.epoch, m.length, log[m.length :], self.state.commit)
                holders = {a.sender for a in self.acked(epoch=m.epoch) if a.length >= m.length}
                if m.length > self.state.commit and len(holders) >= len(REPLICAS) // 2:
                    self.state <+- row(self.state, commit=m.length)
                    self.reply <~ (answer(log, no) for no in range(self.state.commit, m.length))


class Buggy(Repaired):
    @rule
    def store_epoch(self):
        self.current <+- (u.epoch for u in self.unlogged if u.epoch > self.current.epoch)


def describe(model, program, times=None):
    describe_log(model, program, times, timeouts_s=(0.25, 0.35, 0.45))  # Equal timeouts would split every vote.
    model.always("no committed entry is dropped", lambda view: all(state.commit <= len(state.log) for _, state in view.all("state")))
    model.crash(*REPLICAS)
    model.within("three epochs", lambda view: all(promised.epoch <= 3 for _, promised in view.all("promised")))


WITNESS = (
    "bloompy1:eNp1jtEKwjAMRf8lz0Hauer8lpCHrFYsii1t9_9ru4EI8-VC7rm5CSkkgiip-OLDB5A0I6nTOGCVGxJYqAZI1Ye8s-M2RVmyg27jljdKm7YxTqY"
    "n7inEFpjDDNhiA2NJi_thG9HmP7p8kU2Sn9AfQijevmrn1G8r3CEfVVyP22vLeSfMKxUhSp8"
)

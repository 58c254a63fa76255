"""A user's protocol for `whole_processes`: a Raft whose log has a row for each entry. It must also run with the previous release.

The rules follow figure 2 of Ongaro and Ousterhout (2014), with a handler for each message, and are deliberately not tuned for speed.
"""
# fmt: off

from bloompy import Bloom, bootstrap, channel, interface, invariant, periodic, rule, scratch, table
from bloompy.sim import Faults

SERVERS = ("a", "b", "c")
MAJORITY = 2
COMMANDS = 12
ELECTION_S = 0.3


class Raft(Bloom):
    """Elects a leader, which replicates the commands that it is given."""

    submit = interface.input("command")
    request_vote = channel("@to, sender, term, last_term, last_index")
    vote = channel("@to, sender, term")
    append = channel("@to, sender, term, prev_index, prev_term, entries, commit")
    appended = channel("@to, sender, term, ok, index")
    pulse = periodic(0.1)

    current = table("-> term", default=0, durable=True)
    voted = table("term -> candidate", durable=True)
    log = table("index -> term, command", default=(0, None), durable=True)
    commit = table("-> index", default=0)
    deadline = table("-> time", default=0.0)
    votes = table("term, voter")
    won = table("term")
    next_index = table("peer -> index", default=1)
    match_index = table("term, peer -> index", default=0)
    # The term of this tick's message.
    seen = scratch("term")
    leading = scratch("term")

    @property
    def peers(self):
        return [server for server in SERVERS if server != self.me]

    @bootstrap
    def start(self):
        self.deadline <= (self.now + ELECTION_S * (1 + self.rand),)

    @rule
    def follow_terms(self):
        self.seen <= (m.term for m in self.request_vote)
        self.seen <= (m.term for m in self.append)
        self.seen <= (m.term for m in self.appended)
        self.current <+- (s for s in self.seen if s.term > self.current.term)
        self.leading <= (w for w in self.won if w.term == self.current.term)

    @rule
    def stand(self):
        if self.pulse and not self.leading and self.now >= self.deadline.time:
            term = self.current.term + 1
            last = len(self.log)
            self.current <+- (term,)
            self.voted <+ (term, self.me)
            self.votes <+ (term, self.me)
            self.request_vote <~ ((peer, self.me, term, self.log[last].term, last) for peer in self.peers)
            self.deadline <+- (self.now + ELECTION_S * (1 + self.rand),)

    @rule
    def grant(self):
        for m in self.request_vote:
            last = len(self.log)
            up_to_date = (m.last_term, m.last_index) >= (self.log[last].term, last)
            if m.term >= self.current.term and m.term not in self.voted and up_to_date:
                self.voted <+ (m.term, m.sender)
                self.vote <~ (m.sender, self.me, m.term)
                self.deadline <+- (self.now + ELECTION_S * (1 + self.rand),)

    @rule
    def count_votes(self):
        for m in self.vote:
            if m.term == self.current.term and not self.leading:
                self.votes <= (m.term, m.sender)
                if len(self.votes(term=m.term)) >= MAJORITY:
                    self.won <+ (m.term,)
                    self.next_index <+- ((peer, len(self.log) + 1) for peer in self.peers)

    @rule
    def lead(self):
        if self.leading:
            for s in self.submit:
                self.log <+ (len(self.log) + 1, self.current.term, s.command)
            if self.pulse:
                for peer in self.peers:
                    prev = self.next_index[peer].index - 1
                    entries = tuple(sorted((e.index, e.term, e.command) for e in self.log if e.index > prev))
                    self.append <~ (peer, self.me, self.current.term, prev, self.log[prev].term, entries, self.commit.index)

    @rule
    def follow(self):
        for m in self.append:
            if m.term < self.current.term:
                self.appended <~ (m.sender, self.me, self.current.term, False, 0)
            else:
                self.deadline <+- (self.now + ELECTION_S * (1 + self.rand),)
                if m.prev_index <= len(self.log) and self.log[m.prev_index].term == m.prev_term:
                    last = m.prev_index + len(m.entries)
                    new = [(index, term, command) for index, term, command in m.entries if self.log[index].term != term]
                    if new:
                        self.log <- (e for e in self.log if e.index >= new[0][0])
                        self.log <+- ((index, term, command) for index, term, command in new)
                    commit = min(m.commit, last)
                    if commit > self.commit.index:
                        self.commit <+- (commit,)
                    self.appended <~ (m.sender, self.me, m.term, True, last)
                else:
                    self.appended <~ (m.sender, self.me, m.term, False, min(m.prev_index - 1, len(self.log)))

    @rule
    def note_replies(self):
        for m in self.appended:
            if self.leading and m.term == self.current.term:
                self.next_index <+- (m.sender, m.index + 1)
                if m.ok and m.index > self.match_index[m.term, m.sender].index:
                    self.match_index <+- (m.term, m.sender, m.index)

    @rule
    def advance_commit(self):
        if self.leading:
            matches = [len(self.log)] + [m.index for m in self.match_index(term=self.current.term)]
            if len(matches) >= MAJORITY:
                index = sorted(matches)[-MAJORITY]
                if index > self.commit.index and self.log[index].term == self.current.term:
                    self.commit <+- (index,)

    @invariant(scope="cluster")
    def one_leader_in_a_term(self):
        (a.term for a in self.won for b in self.won if a.term == b.term and a.at_node != b.at_node)

    @invariant(scope="cluster")
    def committed_entries_agree(self):
        (a.index for a in self.log for b in self.log for c in self.commit for d in self.commit
         if a.index == b.index and c.at_node == a.at_node and d.at_node == b.at_node
         and a.index <= min(c.index, d.index) and a.command != b.command)


REPAIRED = Raft
FAULTS = Faults.mix()


def scenario(sim, program):
    """Offer each command to all servers, of which only a leader accepts it."""
    servers = [sim.add(program, name) for name in SERVERS]
    for command in range(COMMANDS):
        sim.run(for_s=0.3)
        for server in servers:
            if server.up:
                server.submit.insert(command)
    sim.run(for_s=1)

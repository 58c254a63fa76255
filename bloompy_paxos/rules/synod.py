"""Single-decree Paxos, in which nodes agree on one value. Read it alongside Lamport, "Paxos Made Simple" (2001), section 2.

The paper's three roles are the classes `Proposer`, `Acceptor` and `Learner`. `Synod` combines them in one node, as is usual (section 2.5).
These classes are safe even if messages are lost, duplicated or delayed, and even if nodes crash.
`PatientSynod` adds retries, so that the nodes also reach a decision (sections 2.3 and 2.4). Safety does not depend on the retries.

The paper's proposal number is called a ballot here. A ballot is a pair (round, proposer), so ballots are ordered, and no two proposers
share one.

The paper keeps three things in stable storage: a proposer's highest ballot, an acceptor's promise, and its accepted proposal.
Here they are durable collections, which bloompy fsyncs before it sends any message of the same tick.
"""

from bloompy import Bloom, agg, channel, interface, invariant, lattice, param, periodic, row, rule, scratch, table
from bloompy.language.declarations.hooks import hook
from bloompy_paxos.quorums import LOWEST


class Protocol(Bloom):
    """The messages of Paxos.

    Params:
        acceptors: the addresses of all acceptors. More than half of them are a quorum, so any two quorums have an acceptor in common.
        learners: the addresses of all learners.
    """

    acceptors: tuple[str, ...] = param(())
    learners: tuple[str, ...] = param(())

    # Phase 1a: a proposer asks for a promise to accept nothing below `ballot`.
    prepare = channel("@acceptor: str, proposer: str, ballot: tuple")
    # Phase 1b: the acceptor promises `ballot`. It last accepted `value`, in the ballot `accepted`. If it has never accepted a value,
    # `accepted` is LOWEST.
    promise = channel("@proposer: str, acceptor: str, ballot: tuple, accepted: tuple, value")
    # Phase 2a: a proposer asks the acceptor to accept `value` in `ballot`.
    accept = channel("@acceptor: str, ballot: tuple, value")
    # Phase 2b: the acceptor tells a learner that it has accepted `value` in `ballot`.
    voted = channel("@learner: str, acceptor: str, ballot: tuple, value")

    @hook
    def quorum(self, count: int) -> bool:
        """Return whether this many acceptors are a quorum."""
        return count > len(self.acceptors) // 2


class Proposer(Protocol):
    """Asks the acceptors for promises in a ballot. When a quorum has promised, it proposes a value.

    Interface:
        attempt: begins a ballot with this round and value, and gives up the previous ballot. You can insert a row at any time.
            If acceptors report a value that they have accepted, the proposer proposes that value instead of yours.
            Nothing happens unless the round is higher than all rounds that this node has tried.
    """

    # A request to begin a ballot in this round, with the value that the caller wants.
    attempt = interface.input("round: int -> value")

    # The highest ballot that this proposer has begun. It is durable, so the proposer never uses a ballot twice, even after a crash.
    tried = lattice.lmax(durable=True)
    # The ballot that is waiting for promises, and the proposer's own value. This row need not be durable, because a crash loses the
    # promises anyway.
    trying = table("-> ballot: tuple, value")
    # A `promise` message that this proposer has received.
    promises = table("ballot: tuple, acceptor: str, accepted: tuple, value")

    # The ballot that begins in this tick, and the proposer's own value.
    begun = scratch("-> ballot, value")
    # How many acceptors have promised a ballot, and the highest ballot in which any of them has accepted a value.
    granted = scratch("ballot -> acceptors, accepted")
    # The value that this proposer proposes in this tick, and its ballot.
    proposal = scratch("-> ballot, value")

    @rule
    def phase_1a(self) -> None:
        """Choose a ballot above all earlier ones of this proposer, and ask every acceptor for a promise."""
        # If several attempts arrive in one tick, the highest round wins.
        self.begun <= ((agg.max((a.round, self.me)), agg.argmax(a.value, a.round)) for a in self.attempt
                       if (a.round, self.me) > self.tried.value)
        self.tried <+ (b.ballot for b in self.begun)
        self.trying <+- self.begun
        self.prepare <~ (row(b, acceptor=acceptor, proposer=self.me) for b in self.begun for acceptor in self.acceptors)

    @rule
    def phase_2a(self) -> None:
        """Propose a value as soon as a quorum has promised the current ballot."""
        self.promises <= (row(p) for p in self.promise)
        # Count distinct acceptors, so that a repeated message counts once.
        self.granted <= (row(p, acceptors=agg.count_distinct(p.acceptor), accepted=agg.max(p.accepted)) for p in self.promises)
        # If none of these acceptors has accepted anything, no lower ballot can choose a value any more.
        # So the proposer may propose its own value.
        self.proposal <= (row(t) for t in self.trying for g in self.granted(t, accepted=LOWEST) if self.quorum(g.acceptors))
        # Otherwise, a value may already be chosen. If so, it is the reported value with the highest ballot, so propose that value.
        self.proposal <= (row(p) for t in self.trying for g in self.granted(t) if self.quorum(g.acceptors) and g.accepted > LOWEST
                          for p in self.promises(ballot=t.ballot, accepted=g.accepted))
        self.accept <~ (row(p, acceptor=acceptor) for p in self.proposal for acceptor in self.acceptors)
        # End the attempt, so that a late promise cannot cause a second proposal in this ballot.
        self.trying <- (t for t in self.trying if self.proposal)

    @invariant
    def values_come_from_somewhere(self) -> None:
        """A proposed value is the proposer's own value, or an acceptor has reported it in a promise for this ballot."""
        [p for p in self.proposal if not self.trying(value=p.value)
         and not any(q.accepted != LOWEST for q in self.promises(ballot=p.ballot, value=p.value))]


class Acceptor(Protocol):
    """Promises to ignore lower ballots, and accepts any proposal that does not break a promise."""

    # The highest ballot that this acceptor has promised. It is a lattice that keeps the maximum, so no rule can lower it.
    promised = lattice.lmax(durable=True)
    # The latest proposal that this acceptor has accepted.
    accepted = table("-> ballot: tuple, value", durable=True, default=(LOWEST, None))

    @rule
    def phase_1b(self) -> None:
        """Promise a ballot unless a higher one is promised, and report the latest accepted proposal."""
        # `promised` rises within this tick. So if several requests arrive together, only the highest gets an answer.
        self.promised <= (p.ballot for p in self.prepare)
        self.promise <~ (row(p, acceptor=self.me, accepted=self.accepted.ballot, value=self.accepted.value)
                         for p in self.prepare if p.ballot >= self.promised.value)

    @rule
    def phase_2b(self) -> None:
        """Accept a proposal unless a higher ballot is promised, and tell all learners."""
        # Accepting counts as a promise. Otherwise, a late proposal in a lower ballot could replace the accepted one.
        self.promised <= (a.ballot for a in self.accept)
        self.accepted <+- (row(a) for a in self.accept if a.ballot >= self.promised.value)
        self.voted <~ (row(a, learner=learner, acceptor=self.me) for a in self.accept if a.ballot >= self.promised.value
                       for learner in self.learners)

    @invariant
    def accepted_within_promise(self) -> None:
        """An acceptor has accepted nothing in a ballot above the ballot that it has promised."""
        [a for a in self.accepted if a.ballot > self.promised.value]

    @invariant
    def one_value_a_ballot(self) -> None:
        """All proposals in the same ballot have the same value."""
        [(a, b) for a in self.accept for b in self.accept(ballot=a.ballot) if a.value != b.value]
        [(a, b) for a in self.accept for b in self.accepted(ballot=a.ballot) if a.value != b.value]


class Learner(Protocol):
    """Learns which value was chosen: the one that a quorum has accepted in the same ballot.

    Tables to read:
        chosen: the value, as soon as it is known.
    """

    # An acceptor has told this learner that it accepted `value` in `ballot`.
    votes = table("ballot: tuple, value, acceptor: str")
    # The chosen value. There is never more than one row.
    chosen = table("value", durable=True)

    # How many acceptors have accepted `value` in `ballot`.
    tally = scratch("ballot, value -> acceptors")

    @rule
    def learning(self) -> None:
        """Count the votes of the acceptors, and learn the value that a quorum has accepted."""
        self.votes <= (row(v) for v in self.voted)
        # Votes count per ballot. If a quorum accepted a value in different ballots, the value is not chosen, because a later ballot may
        # still choose another value.
        self.tally <= (row(v, acceptors=agg.count_distinct(v.acceptor)) for v in self.votes)
        self.chosen <= (row(t) for t in self.tally if self.quorum(t.acceptors))

    @invariant
    def votes_of_a_ballot_agree(self) -> None:
        """All votes in the same ballot are for the same value."""
        [(v, w) for v in self.votes for w in self.votes(ballot=v.ballot) if v.value != w.value]

    @invariant
    def one_value_is_chosen(self) -> None:
        """A learner never learns two different values."""
        [(one, other) for one in self.chosen for other in self.chosen if one.value != other.value]


class Synod(Proposer, Acceptor, Learner):
    """Proposer, acceptor and learner in one node, with the properties that must hold for all nodes together.

    Simulations and explorations check these invariants in every tick. A `Node` checks all except those marked "cluster".

    - `accepted_within_promise`: an acceptor has accepted nothing above its promise.
    - `one_value_a_ballot`, `votes_of_a_ballot_agree`: in one ballot, only one value is proposed, and only one is accepted.
    - `values_come_from_somewhere`: a proposed value is the proposer's own, or an acceptor reported it.
    - `one_value_is_chosen`, `agreement` (cluster): no learner learns two values, and no two learners learn different ones.
    - `promises_are_kept` (cluster): an acceptor never forgets a promise, not even in a crash.
    - `votes_are_kept` (cluster): an acceptor never forgets a vote that it has sent. It can only vote again in a higher ballot.
    - `a_quorum_stands_behind_it` (cluster): a majority has accepted the chosen value.

    The last two read the table `accepted`, which shows a vote one tick after the acceptor has stored and sent it. So a model of `Synod`
    needs `Model(atomic=True, allow="atomic")`. Otherwise a learner can be quicker than that tick, and the invariants miss a durable vote. A
    model of `Proposer` and `Acceptor` has no such limit.
    """

    @invariant(scope="cluster")
    def agreement(self) -> None:
        """No two nodes learn different values."""
        [(one, other) for one in self.chosen for other in self.chosen if one.value != other.value]

    @invariant(scope="cluster")
    def promises_are_kept(self) -> None:
        """An acceptor never forgets a promise that a proposer has received, not even in a crash."""
        [p for p in self.promises if not any(q for q in self.promised if q.at_node == p.acceptor and q.value >= p.ballot)]

    @invariant(scope="cluster")
    def votes_are_kept(self) -> None:
        """An acceptor never forgets a vote that a learner has received.

        The acceptor can only replace that vote with a vote in a higher ballot.
        """
        [v for v in self.votes if not any(a for a in self.accepted if a.at_node == v.acceptor and a.ballot >= v.ballot)]

    @invariant(scope="cluster")
    def a_quorum_stands_behind_it(self) -> None:
        """For a chosen value, there is always a quorum of acceptors whose latest accepted proposal has that value."""
        backing = ((a.value, agg.count_distinct(a.at_node)) for a in self.accepted)
        [c for c in self.chosen if not any(self.quorum(count) for value, count in backing if value == c.value)]


class PatientSynod(Synod):
    """A synod that also makes progress, as long as a quorum runs and messages arrive.

    A node that has a value to propose begins new ballots until it learns the result.

    Params:
        retry_s: the time between retries. At each retry, a node that does not know the result asks for it, and may begin a new ballot.
        patience: the probability that the node does not begin a ballot at a retry. This keeps two proposers from interrupting each other
            forever.

    Interface:
        propose: the value that this node wants. Only the first value since the node's start counts.
    """

    retry_s = param(0.1)
    patience = param(0.5)
    # The timer for retries.
    beat = periodic(retry_s)

    # The caller wants this value to be chosen.
    propose = interface.input("value")
    # The node `asker` asks a learner for the chosen value.
    ask = channel("@learner: str, asker: str")
    # The answer to `ask`: this value is chosen.
    tell = channel("@asker: str, value")

    # The value that this node keeps proposing.
    wish = table("-> value")

    @rule
    def retrying(self) -> None:
        # Keep the first proposed value. If several arrive in the same tick, pick one.
        self.wish <+ (agg.choose(p.value) for p in self.propose if not self.wish)
        # While no value is chosen, decide at random at each `beat` whether to begin a ballot. The ballot's round is above all rounds
        # that this node has tried or promised.
        self.attempt <= ((max(LOWEST, self.tried.value, self.promised.value)[0] + 1, w.value) for b in self.beat for w in self.wish
                         if self.rand >= self.patience and not self.chosen)

    @rule
    def asking(self) -> None:
        # A node may have missed the votes, so it asks the learners until it knows the result.
        # One answer is enough, because a learner never reports a value that is not chosen.
        self.ask <~ ((learner, self.me) for b in self.beat for learner in self.learners if not self.chosen)
        self.tell <~ (row(a, c) for a in self.ask for c in self.chosen)
        self.chosen <= (row(t) for t in self.tell)

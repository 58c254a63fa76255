---- MODULE paxos ----
(* Single-decree Paxos for TLC, with exactly the states of tests/checker/models/paxos.py.
   The network never forgets a message, so `started` and `proposed` also tell what the proposers have sent. *)
EXTENDS Integers, FiniteSets

CONSTANT N  \* The number of ballots. Each ballot has its own proposer.

VARIABLES
    started,   \* The ballots whose proposer has sent "prepare".
    received,  \* The promises that their proposers have received.
    proposed,  \* By ballot, the value that the proposer has sent, or NoValue.
    highest,   \* By acceptor, the highest ballot that it has answered, or NoBallot.
    vote,      \* By acceptor, the ballot and the value that it has accepted last.
    promises,  \* The promises that acceptors have sent. Each reports the acceptor's vote at that time.
    accepted   \* The pairs <<ballot, acceptor>> for which the acceptor has sent "accepted".

Acceptors == 1..3
Quorum == 2
Ballots == 0..N-1
NoBallot == -1
Values == 1..2
NoValue == 0

Init ==
    /\ started = {}
    /\ received = {}
    /\ proposed = [ballot \in Ballots |-> NoValue]
    /\ highest = [acceptor \in Acceptors |-> NoBallot]
    /\ vote = [acceptor \in Acceptors |-> [ballot |-> NoBallot, value |-> NoValue]]
    /\ promises = {}
    /\ accepted = {}

Start(ballot) ==
    /\ ballot \notin started
    /\ started' = started \cup {ballot}
    /\ UNCHANGED <<received, proposed, highest, vote, promises, accepted>>

Promise(ballot, acceptor) ==
    /\ ballot \in started
    /\ ballot > highest[acceptor]
    /\ highest' = [highest EXCEPT ![acceptor] = ballot]
    /\ promises' = promises \cup {[ballot |-> ballot, acceptor |-> acceptor, vote |-> vote[acceptor]]}
    /\ UNCHANGED <<started, received, proposed, vote, accepted>>

ReceivePromise ==
    /\ \E promise \in promises \ received : received' = received \cup {promise}
    /\ UNCHANGED <<started, proposed, highest, vote, promises, accepted>>

(* A proposer must take the value of the newest vote that it knows. If it knows none, it may take any value. *)
Propose(ballot, value) ==
    LET known == {promise \in received : promise.ballot = ballot}
        IsNewest(cast) == cast.ballot # NoBallot /\ \A other \in known : other.vote.ballot <= cast.ballot
    IN  /\ proposed[ballot] = NoValue
        /\ Cardinality(known) >= Quorum
        /\ \A promise \in known : IsNewest(promise.vote) => promise.vote.value = value
        /\ proposed' = [proposed EXCEPT ![ballot] = value]
        /\ UNCHANGED <<started, received, highest, vote, promises, accepted>>

Accept(ballot, acceptor) ==
    /\ proposed[ballot] # NoValue
    /\ ballot >= highest[acceptor]
    /\ vote[acceptor].ballot # ballot
    /\ highest' = [highest EXCEPT ![acceptor] = ballot]
    /\ vote' = [vote EXCEPT ![acceptor] = [ballot |-> ballot, value |-> proposed[ballot]]]
    /\ accepted' = accepted \cup {<<ballot, acceptor>>}
    /\ UNCHANGED <<started, received, proposed, promises>>

Next ==
    \/ ReceivePromise
    \/ \E ballot \in Ballots :
        \/ Start(ballot)
        \/ \E value \in Values : Propose(ballot, value)
        \/ \E acceptor \in Acceptors : Promise(ballot, acceptor) \/ Accept(ballot, acceptor)

HasQuorum(ballot) == Cardinality({acceptor \in Acceptors : <<ballot, acceptor>> \in accepted}) >= Quorum

Chosen == {proposed[ballot] : ballot \in {candidate \in Ballots : HasQuorum(candidate)}}

Invariant == Cardinality(Chosen) < 2
====

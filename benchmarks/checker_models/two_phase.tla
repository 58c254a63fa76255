---- MODULE two_phase ----
(* Two-phase commit for TLC, with exactly the states of tests/checker/models/two_phase.py.
   The network never forgets a message, so `decision` also tells what the transaction manager has sent. *)
EXTENDS Naturals

CONSTANT N  \* The number of resource managers.

VARIABLES
    state,     \* By resource manager: "working", "prepared", "committed" or "aborted".
    prepared,  \* The managers that have sent "prepared".
    ready,     \* The managers whose "prepared" the transaction manager has received.
    decision   \* What the transaction manager has decided: "undecided", "committed" or "aborted".

Managers == 1..N

Init ==
    /\ state = [manager \in Managers |-> "working"]
    /\ prepared = {}
    /\ ready = {}
    /\ decision = "undecided"

Prepare(manager) ==
    /\ state[manager] = "working"
    /\ state' = [state EXCEPT ![manager] = "prepared"]
    /\ prepared' = prepared \cup {manager}
    /\ UNCHANGED <<ready, decision>>

GiveUp(manager) ==
    /\ state[manager] = "working"
    /\ state' = [state EXCEPT ![manager] = "aborted"]
    /\ UNCHANGED <<prepared, ready, decision>>

ReceivePrepared(manager) ==
    /\ decision = "undecided"
    /\ manager \in prepared
    /\ manager \notin ready
    /\ ready' = ready \cup {manager}
    /\ UNCHANGED <<state, prepared, decision>>

(* The transaction manager may always abort. It may commit when all managers are ready. *)
Decide ==
    /\ decision = "undecided"
    /\ \/ decision' = "aborted"
       \/ ready = Managers /\ decision' = "committed"
    /\ UNCHANGED <<state, prepared, ready>>

ReceiveDecision(manager) ==
    /\ decision # "undecided"
    /\ state[manager] # decision
    /\ state' = [state EXCEPT ![manager] = decision]
    /\ UNCHANGED <<prepared, ready, decision>>

Next ==
    \/ Decide
    \/ \E manager \in Managers :
        \/ Prepare(manager)
        \/ GiveUp(manager)
        \/ ReceivePrepared(manager)
        \/ ReceiveDecision(manager)

SomeManagerHas(outcome) == \E manager \in Managers : state[manager] = outcome

Invariant == ~(SomeManagerHas("committed") /\ SomeManagerHas("aborted"))
====

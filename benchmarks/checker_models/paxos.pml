/* Single-decree Paxos for Spin, with exactly the states of tests/checker/models/paxos.py.
 *
 *     spin -DN=2 -o2 -a paxos.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the number of ballots, from 1 to 3. Each ballot has its own proposer. There are three acceptors, and the values 1 and 2.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * A set has one bit for each member. The network never forgets a message, so the state of a sender tells most of what it has sent.
 */

#if N < 1 || N > 3
#error "Give the number of ballots, from 1 to 3, as in -DN=2."
#endif

#define ACCEPTORS 3

/* Ballots count from 0. A rank is a ballot plus 1, so that 0 can mean "no ballot". */
#define RANK(ballot) (ballot + 1)

/* A vote is a ballot and a value in one number, and 0 means "no vote". The vote of a higher ballot is the higher number. */
#define VOTE(ballot, value) (3 * RANK(ballot) + value)
#define VALUE_OF(cast) (cast % 3)

/* The proposers. */
byte started;      /* The set of ballots whose proposer has sent "prepare". */
byte promised[N];  /* By ballot, the set of acceptors whose promise the proposer has received. */
byte proposed[N];  /* By ballot, the value that the proposer has sent, or 0. */

/* The acceptors. */
byte highest[ACCEPTORS];  /* The rank of the highest ballot that the acceptor has answered. */
byte vote[ACCEPTORS];     /* The acceptor's last vote. */

/* The messages of acceptors. */
byte promises[N * ACCEPTORS];  /* The vote that a promise reports, plus 1. It is 0 if the acceptor has not sent the promise. */
byte accepted[N];              /* By ballot, the set of acceptors that have sent "accepted". */

#define PROMISE(ballot, acceptor) promises[ACCEPTORS * ballot + acceptor]

#define BIT(member) (1 << member)
#define HAS(set, member) (set >> member & 1)
#define MAX(left, right) (left > right -> left : right)

/* Two of three acceptors are a majority. So the set must not be empty after its lowest bit is cleared. */
#define MAJORITY(set) (set & (set - 1))

/* The vote that a proposer knows from one acceptor, and the newest vote that it knows from any. */
#define REPORTED(ballot, acceptor) (HAS(promised[ballot], acceptor) * (PROMISE(ballot, acceptor) - 1))
#define NEWEST(ballot) MAX(REPORTED(ballot, 0), MAX(REPORTED(ballot, 1), REPORTED(ballot, 2)))

/* The invariant. The values 1 and 2 are different bits, so the "or" of the chosen values is 3 only if both are chosen. */
#define CHOSEN(ballot) (MAJORITY(accepted[ballot]) -> proposed[ballot] : 0)
#if N == 1
#define AGREEMENT (CHOSEN(0) != 3)
#elif N == 2
#define AGREEMENT ((CHOSEN(0) | CHOSEN(1)) != 3)
#else
#define AGREEMENT ((CHOSEN(0) | CHOSEN(1) | CHOSEN(2)) != 3)
#endif

/* In each step, the condition before the arrow says when the step is possible. */

inline start(ballot) {
    !HAS(started, ballot) ->
    started = started | BIT(ballot)
}

inline promise(ballot, acceptor) {
    HAS(started, ballot) && RANK(ballot) > highest[acceptor] ->
    highest[acceptor] = RANK(ballot);
    PROMISE(ballot, acceptor) = vote[acceptor] + 1
}

inline receive_promise(ballot, acceptor) {
    PROMISE(ballot, acceptor) && !HAS(promised[ballot], acceptor) ->
    promised[ballot] = promised[ballot] | BIT(acceptor)
}

/* A proposer must take the value of the newest vote that it knows. If it knows none, it may take any value. */
inline propose(ballot, value) {
    !proposed[ballot] && MAJORITY(promised[ballot]) && (NEWEST(ballot) == 0 || VALUE_OF(NEWEST(ballot)) == value) ->
    proposed[ballot] = value
}

/* Only this step can break the invariant, so only this step checks it. */
inline accept(ballot, acceptor) {
    proposed[ballot] && RANK(ballot) >= highest[acceptor] && !HAS(accepted[ballot], acceptor) ->
    highest[acceptor] = RANK(ballot);
    vote[acceptor] = VOTE(ballot, proposed[ballot]);
    accepted[ballot] = accepted[ballot] | BIT(acceptor);
    assert(AGREEMENT)
}

#define STEPS_WITH(ballot, acceptor) \
    :: d_step { promise(ballot, acceptor) } \
    :: d_step { receive_promise(ballot, acceptor) } \
    :: d_step { accept(ballot, acceptor) }

#define STEPS_OF(ballot) \
    :: d_step { start(ballot) } \
    :: d_step { propose(ballot, 1) } \
    :: d_step { propose(ballot, 2) } \
    STEPS_WITH(ballot, 0) \
    STEPS_WITH(ballot, 1) \
    STEPS_WITH(ballot, 2)

active proctype cluster() {
end:  /* The label tells Spin that a state without a step is not a deadlock. */
    do
    STEPS_OF(0)
#if N > 1
    STEPS_OF(1)
#endif
#if N > 2
    STEPS_OF(2)
#endif
    od
}

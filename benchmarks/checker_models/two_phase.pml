/* Two-phase commit for Spin, with exactly the states of tests/checker/models/two_phase.py.
 *
 *     spin -DN=5 -o2 -a two_phase.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the number of resource managers, from 3 to 9.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * A set of managers has one bit for each. The network never forgets a message, so the state of a sender tells what it has sent.
 */

#if N < 3 || N > 9
#error "Give the number of resource managers, from 3 to 9, as in -DN=5."
#endif

#define UNDECIDED 0
#define COMMIT 1
#define ABORT 2

unsigned decision : 2;   /* What the transaction manager has decided, and has sent to all. */
unsigned ready : N;      /* The managers whose "prepared" the transaction manager has received. */
unsigned prepared : N;   /* The managers that have sent "prepared". They stay in this set when they commit or abort. */
unsigned committed : N;  /* The managers that have committed. */
unsigned aborted : N;    /* The managers that have aborted. */

#define BIT(manager) (1 << manager)
#define ALL (BIT(N) - 1)
#define HAS(set, manager) (set & BIT(manager))
#define WORKING(manager) (!HAS((prepared | committed | aborted), manager))

/* The invariant. Only a step that commits or aborts a manager can break it, so only those steps check it. */
#define CONSISTENT (!(committed && aborted))

/* In each step, the condition before the arrow says when the step is possible. */

inline prepare(manager) {
    WORKING(manager) ->
    prepared = prepared | BIT(manager)
}

inline give_up(manager) {
    WORKING(manager) ->
    aborted = aborted | BIT(manager);
    assert(CONSISTENT)
}

inline receive_prepared(manager) {
    decision == UNDECIDED && HAS(prepared, manager) && !HAS(ready, manager) ->
    ready = ready | BIT(manager)
}

inline receive_commit(manager) {
    decision == COMMIT && !HAS(committed, manager) ->
    committed = committed | BIT(manager);
    assert(CONSISTENT)
}

inline receive_abort(manager) {
    decision == ABORT && !HAS(aborted, manager) ->
    aborted = aborted | BIT(manager);
    assert(CONSISTENT)
}

#define STEPS_OF(manager) \
    :: d_step { prepare(manager) } \
    :: d_step { give_up(manager) } \
    :: d_step { receive_prepared(manager) } \
    :: d_step { receive_commit(manager) } \
    :: d_step { receive_abort(manager) }

active proctype cluster() {
end:  /* The label tells Spin that a state without a step is not a deadlock. */
    do
    :: d_step { decision == UNDECIDED && ready == ALL -> decision = COMMIT }
    :: d_step { decision == UNDECIDED -> decision = ABORT }
    STEPS_OF(0)
    STEPS_OF(1)
    STEPS_OF(2)
#if N > 3
    STEPS_OF(3)
#endif
#if N > 4
    STEPS_OF(4)
#endif
#if N > 5
    STEPS_OF(5)
#endif
#if N > 6
    STEPS_OF(6)
#endif
#if N > 7
    STEPS_OF(7)
#endif
#if N > 8
    STEPS_OF(8)
#endif
    od
}

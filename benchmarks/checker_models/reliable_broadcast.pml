/* Eager reliable broadcast for Spin, with exactly the states of tests/checker/models/reliable_broadcast.py.
 *
 *     spin -DN=3 -o2 -a reliable_broadcast.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the number of nodes, from 3 to 7.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step` or `atomic`, so Spin stores no state
 * in between. A set of nodes has one bit for each.
 */

#if N < 3 || N > 7
#error "Give the number of nodes, from 3 to 7, as in -DN=3."
#endif

int copies;               /* Four bits for each node: how many messages are on their way to it. */
byte seen;                /* The running nodes that have seen the message. */
byte pending;             /* Those among them that insert it into their table in their next tick. */
byte down;
bit said;                 /* The first node has got its input. */

#define BIT(node) (1 << (node))
#define ALL (BIT(N) - 1)
#define ONE_TO(node) (1 << (4 * (node)))
#define ONE_TO_EACH (((1 << (4 * N)) - 1) / 15)
#define HAS_MAIL(node) (copies & (15 * ONE_TO(node)))
#define RELAYED(node) (ONE_TO_EACH - ONE_TO(node))

#define AT_END (!copies && !pending)
#define ALL_OR_NONE (seen == 0 || seen == (ALL & ~down))

inline see(node, messages) {
    copies = copies + messages;
    seen = seen | BIT(node);
    pending = pending | BIT(node)
}

inline receive(node) {
    HAS_MAIL(node) ->
    copies = copies - ONE_TO(node);
    if
    :: (seen | down) & BIT(node) -> pending = pending & ~BIT(node)
    :: else -> see(node, RELAYED(node))
    fi
}

#define STEPS_OF(node) \
    :: d_step { receive(node) } \
    :: d_step { pending & BIT(node) -> pending = pending & ~BIT(node) } \
    :: d_step { !down -> down = BIT(node); seen = seen & ~down; pending = pending & ~down } \
    :: atomic { !down && HAS_MAIL(node) && !(seen & BIT(node)) -> copies = copies - ONE_TO(node); down = BIT(node); goto some_leave }

#define MAY_REACH(node) if :: down != BIT(node) -> copies = copies + ONE_TO(node) :: true fi;

active proctype cluster() {
end:  /* The label tells Spin that a state without a step is not a deadlock. */
    do
    :: d_step { AT_END && !ALL_OR_NONE -> assert(false) }
    :: d_step { !said && down != 1 -> said = 1; see(0, (ONE_TO_EACH - 1)) }
    :: atomic {
        !said && !down -> said = 1; down = 1;
some_leave:  /* A node has crashed after a tick, and only some of its messages leave. */
    MAY_REACH(0)
    MAY_REACH(1)
    MAY_REACH(2)
#if N > 3
    MAY_REACH(3)
#endif
#if N > 4
    MAY_REACH(4)
#endif
#if N > 5
    MAY_REACH(5)
#endif
#if N > 6
    MAY_REACH(6)
#endif
    }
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
    od
}

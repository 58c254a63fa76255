/* A failure detector for Spin, with exactly the states of tests/checker/models/failure_detector.py.
 *
 *     spin -DN=3 -o2 -a failure_detector.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the number of members, from 2 to 4.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * A link leads from a member to one of its watchers. A set of links has one bit for each, so a step of time only moves a few sets.
 */

#if N < 2 || N > 4
#error "Give the number of members, from 2 to 4, as in -DN=3."
#endif

#if N == 2
#define WATCHERS 1
#else
#define WATCHERS 2
#endif

#define BIT(member) (1 << (member))
#define ALL_LINKS (BIT(N * WATCHERS) - 1)

/* The link to a member from the member that is `distance` places before it. */
#define LINK(to, distance) BIT(((to) % N) * WATCHERS + distance - 1)
#define INTO(member) (LINK(member, 1) | LINK(member, WATCHERS))
#define TO_NEXT(member) LINK(member + 1, 1)
#define TO_SECOND(member) LINK(member + WATCHERS, WATCHERS)
#define OUT_OF(member) (TO_NEXT(member) | TO_SECOND(member))

byte young;               /* The links with a heartbeat of this second. */
byte old;                 /* The links with a heartbeat of the last second. It must arrive before time goes on. */
byte left3 = ALL_LINKS;   /* The links whose last heartbeat expires in 3 s. */
byte left2;
byte left1;
byte left0;               /* The links whose last heartbeat expires in the receiver's next tick. */
byte suspected;           /* The links whose receiver suspects the sender. */
byte cut;                 /* The links out of the member that has crashed. */
unsigned due : N;         /* The members whose timer fires in their next tick. */
unsigned down : N;

/* The invariant. Only an expiry can break it. */
#define ACCURATE (!(suspected & ~cut))

/* Every tick of a member also does what is due. Its heartbeats go into the links `reached`. */
inline do_what_is_due(member, reached) {
    if
    :: due & BIT(member) ->
        due = due & ~BIT(member);
        young = young | reached;
        suspected = suspected | (left0 & INTO(member));
        left0 = left0 & ~INTO(member);
        assert(ACCURATE)
    :: else
    fi
}

/* Of two heartbeats in a link, the older one arrives first. */
inline take(link) {
    if
    :: old & link -> old = old & ~link
    :: else -> young = young & ~link
    fi
}

inline forget(links) {
    left3 = left3 & ~links;
    left2 = left2 & ~links;
    left1 = left1 & ~links;
    left0 = left0 & ~links
}

/* A member that is down loses the heartbeat. */
inline receive(member, link) {
    (young | old) & link ->
    take(link);
    if
    :: down & BIT(member)
    :: else ->
        forget(link);
        left3 = left3 | link;
        do_what_is_due(member, OUT_OF(member))
    fi
}

/* A member may crash between two ticks, or when only some watchers have got its heartbeats. It does not matter whether that last tick
 * also took a heartbeat: the member forgets it, just as it loses a heartbeat that arrives after the crash. */
inline crash(member, reached) {
    !down && (reached == 0 || (due & BIT(member))) ->
    young = young | reached;
    due = due & ~BIT(member);
    down = BIT(member);
    cut = OUT_OF(member);
    forget(INTO(member));
    suspected = suspected & ~INTO(member)
}

#define STEPS_WITH_ONE_WATCHER(member) \
    :: d_step { due & BIT(member) -> do_what_is_due(member, OUT_OF(member)) } \
    :: d_step { receive(member, LINK(member, 1)) } \
    :: d_step { crash(member, 0) }

#if WATCHERS == 1
#define STEPS_OF(member) STEPS_WITH_ONE_WATCHER(member)
#else
#define STEPS_OF(member) \
    STEPS_WITH_ONE_WATCHER(member) \
    :: d_step { receive(member, LINK(member, 2)) } \
    :: d_step { crash(member, TO_NEXT(member)) } \
    :: d_step { crash(member, TO_SECOND(member)) }
#endif

active proctype cluster() {
    do
    :: d_step {  /* One second passes. */
        !due && !old ->
        due = (BIT(N) - 1) & ~down;
        old = young;
        young = 0;
        left0 = left1;
        left1 = left2;
        left2 = left3;
        left3 = 0
    }
    STEPS_OF(0)
    STEPS_OF(1)
#if N > 2
    STEPS_OF(2)
#endif
#if N > 3
    STEPS_OF(3)
#endif
    od
}

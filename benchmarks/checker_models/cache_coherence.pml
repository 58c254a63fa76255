/* Cache coherence for Spin, with exactly the states of tests/checker/models/cache_coherence.py without `interchangeable`.
 *
 *     spin -DN=3 -o2 -a cache_coherence.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan -m100000
 *
 * N is the number of caches, from 2 to 7. Spin has no reduction by symmetry.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * A set of caches has one bit for each. No message is in flight twice, so the network is a set of caches for each kind of message.
 */

#if N < 2 || N > 7
#error "Give the number of caches, from 2 to 7, as in -DN=3."
#endif

#define IDLE 0
#define SERVING 1   /* The directory waits until other caches have dropped the line. */
#define GRANTED 2   /* The grant is in flight. */
#define DONE 3      /* The confirmation is in flight. */

byte reading;       /* The caches that may read the line. */
byte writing;       /* The caches that may write it. */
byte waiting;       /* The caches that wait for an answer. */

byte get_read;      /* The messages in flight. */
byte get_write;
byte busy;
byte invalidate;
byte dropped;

byte holders;               /* The caches that may have the line, as far as the directory knows. */
byte served;                /* The cache whose request the directory serves. */
unsigned phase : 2;
unsigned wants_write : 1;   /* The mode of that request. */
unsigned holder_writes : 1; /* The mode of the holders. */

#define BIT(cache) (1 << cache)
#define IN_THE_WAY (wants_write || holder_writes -> holders & ~served : 0)

/* The invariant. Only a grant can break it. */
#define COHERENT (!writing || (!reading && !(writing & (writing - 1))))

/* In each step, the condition before the arrow says when the step is possible. */

inline grant_if_ready() {
    if
    :: IN_THE_WAY
    :: else ->
        holders = holders | served;
        holder_writes = wants_write;
        phase = GRANTED
    fi
}

inline ask(cache, requests, has_enough) {
    !((waiting | has_enough) & BIT(cache)) ->
    waiting = waiting | BIT(cache);
    requests = requests | BIT(cache)
}

inline receive_get(cache) {
    (get_read | get_write) & BIT(cache) ->
    if
    :: phase == IDLE ->
        phase = SERVING;
        served = BIT(cache);
        wants_write = (get_write & BIT(cache)) != 0;
        invalidate = IN_THE_WAY;
        grant_if_ready()
    :: else -> busy = busy | BIT(cache)
    fi;
    get_read = get_read & ~BIT(cache);
    get_write = get_write & ~BIT(cache)
}

inline receive_busy(cache) {
    busy & BIT(cache) ->
    busy = busy & ~BIT(cache);
    waiting = waiting & ~BIT(cache)
}

inline receive_invalidate(cache) {
    invalidate & BIT(cache) ->
    invalidate = invalidate & ~BIT(cache);
    reading = reading & ~BIT(cache);
    writing = writing & ~BIT(cache);
    dropped = dropped | BIT(cache)
}

inline receive_dropped(cache) {
    dropped & BIT(cache) ->
    dropped = dropped & ~BIT(cache);
    holders = holders & ~BIT(cache);
    grant_if_ready()
}

inline receive_grant() {
    phase == GRANTED ->
    phase = DONE;
    waiting = waiting & ~served;
    if
    :: wants_write -> writing = writing | served; reading = reading & ~served
    :: else -> reading = reading | served
    fi;
    assert(COHERENT)
}

#define STEPS_OF(cache) \
    :: d_step { ask(cache, get_read, (reading | writing)) } \
    :: d_step { ask(cache, get_write, writing) } \
    :: d_step { receive_get(cache) } \
    :: d_step { receive_busy(cache) } \
    :: d_step { receive_invalidate(cache) } \
    :: d_step { receive_dropped(cache) }

active proctype cluster() {
    do
    :: d_step { receive_grant() }
    :: d_step { phase == DONE -> phase = IDLE; served = 0; wants_write = 0 }
    STEPS_OF(0)
    STEPS_OF(1)
#if N > 2
    STEPS_OF(2)
#endif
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

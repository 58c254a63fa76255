/* Lamport's mutual exclusion for Spin, with exactly the states of tests/checker/models/lamport_mutex.py.
 *
 *     spin -DN=3 -o2 -a lamport_mutex.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the limit of the logical clocks. With -DCRASH, one process may crash and restart.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * A link never holds more than a release, a request and an ack, so its queue fits into a byte. A request in flight needs no time:
 * its sender cannot ask again before this request is acknowledged.
 */

#if N < 1 || N > 200
#error "Give the limit of the clocks, from 1 to 200, as in -DN=3."
#endif

#define REQUEST 1
#define ACK 2
#define RELEASE 3

byte clock[3] = 1;
byte queue[9];          /* For each two processes, the time of the second one's request that the first one knows, or 0. */
byte link[6];           /* Two bits for each message in flight. The oldest message has the lowest bits. */
unsigned acked : 6;     /* One bit for each link: its receiver has an ack from its sender. */
unsigned beyond : 1;    /* A clock is above N, so the search goes no further. */
#ifdef CRASH
unsigned crashed : 1;   /* The crash has happened. */
unsigned down : 3;      /* One bit for each process that is down. */
#define UP(p) (!(down & (1 << p)))
#else
#define UP(p) true
#endif

#define NEXT(p) ((p + 1) % 3)
#define LAST(p) ((p + 2) % 3)
#define KNOWN(p, q) queue[3 * p + q]
#define LINK(from, to) (2 * to + (from == NEXT(to)))
#define ACKS_OF(p) (3 << (2 * p))
#define HEAD(from, to) (link[LINK(from, to)] & 3)
#define TAKE(from, to) link[LINK(from, to)] = link[LINK(from, to)] >> 2
#define APPEND(bits, kind) bits = bits | (kind << (2 * ((bits > 0) + (bits > 3))))
#define SEND(from, to, kind) APPEND(link[LINK(from, to)], kind)

#define WINS_TIE(p, q) (p < q)
#define BEATS(p, q) (KNOWN(p, q) == 0 || KNOWN(p, p) < KNOWN(p, q) + WINS_TIE(p, q))
#define INSIDE(p) ((acked & ACKS_OF(p)) == ACKS_OF(p) && BEATS(p, NEXT(p)) && BEATS(p, LAST(p)))

/* The invariant. Only an ack, a release or a request that replaces an older one can let a process in, so only arrivals check it. */
#define ONE_AT_A_TIME (INSIDE(0) + INSIDE(1) + INSIDE(2) < 2)

/* In each step, the condition before the arrow says when the step is possible. `reached` has one bit for NEXT(p), and one for LAST(p). */

inline broadcast(p, kind, reached) {
    if :: reached & 1 -> SEND(p, NEXT(p), kind) :: else fi;
    if :: reached & 2 -> SEND(p, LAST(p), kind) :: else fi
}

inline want(p, may, reached) {
    !beyond && may && KNOWN(p, p) == 0 ->
    KNOWN(p, p) = clock[p];
    broadcast(p, REQUEST, reached)
}

inline leave(p, may, reached) {
    !beyond && may && INSIDE(p) ->
    KNOWN(p, p) = 0;
    acked = acked & ~ACKS_OF(p);
    broadcast(p, RELEASE, reached)
}

inline receive_request(p, q, may) {
    !beyond && may && HEAD(q, p) == REQUEST ->
    TAKE(q, p);
    KNOWN(p, q) = KNOWN(q, q);
    clock[p] = (KNOWN(q, q) > clock[p] -> KNOWN(q, q) : clock[p]) + 1;
    beyond = clock[p] > N;
    assert(ONE_AT_A_TIME)
}

inline receive_other(p, q) {
    !beyond && UP(p) && HEAD(q, p) > REQUEST ->
    if
    :: HEAD(q, p) == ACK -> acked = acked | (1 << LINK(q, p))
    :: else -> KNOWN(p, q) = 0
    fi;
    TAKE(q, p);
    assert(ONE_AT_A_TIME)
}

#define STEPS_OF_LINK(p, q) \
    :: d_step { receive_request(p, q, UP(p)); SEND(p, q, ACK) } \
    :: d_step { receive_other(p, q) }

#define STEPS_OF(p) \
    :: d_step { want(p, UP(p), 3) } \
    :: d_step { leave(p, UP(p), 3) } \
    STEPS_OF_LINK(p, NEXT(p)) \
    STEPS_OF_LINK(p, LAST(p))

/* All tables are durable, so a crash loses only messages. A process may crash between two ticks, or before all receivers of a tick
 * have their messages. A message that arrives at a process that is down is lost. */

#define CRASH_OF(p) crashed = 1; down = 1 << p

#define CRASHES_IN_BROADCAST(p, reached) \
    :: d_step { want(p, !crashed, reached); CRASH_OF(p) } \
    :: d_step { leave(p, !crashed, reached); CRASH_OF(p) }

#define FAULTS_OF_LINK(p, q) \
    :: d_step { receive_request(p, q, !crashed); CRASH_OF(p) } \
    :: d_step { !beyond && !UP(p) && HEAD(q, p) -> TAKE(q, p) }

#define FAULTS_OF(p) \
    :: d_step { !beyond && !crashed -> CRASH_OF(p) } \
    CRASHES_IN_BROADCAST(p, 0) \
    CRASHES_IN_BROADCAST(p, 1) \
    CRASHES_IN_BROADCAST(p, 2) \
    FAULTS_OF_LINK(p, NEXT(p)) \
    FAULTS_OF_LINK(p, LAST(p))

active proctype cluster() {
end:  /* The label tells Spin that a state without a step is not a deadlock. */
    do
    STEPS_OF(0)
    STEPS_OF(1)
    STEPS_OF(2)
#ifdef CRASH
    FAULTS_OF(0)
    FAULTS_OF(1)
    FAULTS_OF(2)
    :: d_step { !beyond && down -> down = 0 }
#endif
    od
}

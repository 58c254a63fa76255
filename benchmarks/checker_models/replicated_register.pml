/* A register with a backup for Spin, with exactly the states of tests/checker/models/replicated_register.py.
 *
 *     spin -DN=3 -o2 -a replicated_register.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the number of operations, from 3 to 9.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * The state has the history, as bloompy's has: the result of each operation, and which operations had ended when it began.
 *
 * bloompy searches each history for a linearization. This model uses a shortcut for one writer that writes 1, 2, 3: a history is
 * linearizable if no read returns a value before its write begins, or a lower value than an operation that had ended before.
 */

#if N < 3 || N > 9
#error "Give the number of operations, from 3 to 9, as in -DN=3."
#endif

#define WRITER 0
#define ANN 1
#define BOB 2
#define OPERATIONS(client) ((N + 2 - client) / 3)

/* Each client has at most one message in flight. */
#define IDLE 0
#define TO_PRIMARY 1
#define TO_BACKUP 2
#define COPIED 3
#define REPLY 4

byte message[3];
unsigned ended : 6;     /* Two bits for each client: how many of its operations have ended. */
unsigned primary : 2;   /* The stored values. */
unsigned backup : 2;
byte history[N];        /* For each operation, `ended` at its beginning. The two highest bits have the result of a read. */

#define COUNT(counts, client) ((counts >> (2 * client)) & 3)
#define RUNNING(client) history[3 * COUNT(ended, client) + client]
#define DIRTY (message[WRITER] == TO_BACKUP || message[WRITER] == COPIED)

#define RESULT(client) (RUNNING(client) >> 6)
#define ENDED_BEFORE(client, other) COUNT(RUNNING(client), other)
#define READ_BEFORE(client, other) (ENDED_BEFORE(client, other) -> history[3 * (ENDED_BEFORE(client, other) - 1) + other] >> 6 : 0)

/* The invariant. Only the end of a read can break it. */
#define LINEARIZABLE(client) ( \
    RESULT(client) <= COUNT(ended, WRITER) + (message[WRITER] != IDLE) && RESULT(client) >= ENDED_BEFORE(client, WRITER) && \
    RESULT(client) >= READ_BEFORE(client, ANN) && RESULT(client) >= READ_BEFORE(client, BOB))

/* In each step, the condition before the arrow says when the step is possible. */

inline begin(client, server) {
    message[client] == IDLE && COUNT(ended, client) < OPERATIONS(client) ->
    RUNNING(client) = ended;
    message[client] = server
}

inline answer(client, value) {
    RUNNING(client) = RUNNING(client) | (value << 6);
    message[client] = REPLY
}

inline finish(client) {
    message[client] = IDLE;
    ended = ended + (1 << (2 * client))
}

#define STEPS_OF_READER(client, server) \
    :: d_step { begin(client, server) } \
    :: d_step { message[client] == TO_BACKUP -> answer(client, backup) } \
    :: d_step { message[client] == REPLY -> assert(LINEARIZABLE(client)); finish(client) }

active proctype cluster() {
end:  /* The label tells Spin that a state without a step is not a deadlock. */
    do
    :: d_step { begin(WRITER, TO_PRIMARY) }
    :: d_step { message[WRITER] == TO_PRIMARY -> message[WRITER] = TO_BACKUP }
    :: d_step { message[WRITER] == TO_BACKUP -> backup = COUNT(ended, WRITER) + 1; message[WRITER] = COPIED }
    :: d_step { message[WRITER] == COPIED -> primary = backup; message[WRITER] = REPLY }
    :: d_step { message[WRITER] == REPLY -> finish(WRITER) }
    :: d_step {
        message[ANN] == TO_PRIMARY ->
        if
        :: DIRTY -> message[ANN] = TO_BACKUP
        :: else -> answer(ANN, primary)
        fi
    }
    STEPS_OF_READER(ANN, TO_PRIMARY)
    STEPS_OF_READER(BOB, TO_BACKUP)
    od
}

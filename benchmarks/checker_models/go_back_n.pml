/* Go-Back-N for Spin, with exactly the states of tests/checker/models/go_back_n.py.
 *
 *     spin -DN=2 -o2 -a go_back_n.pml && cc -O2 -DSAFETY -DNOREDUCE -o pan pan.c && ./pan
 *
 * N is the number of packets, from 1 to 6.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * Each link has two queues: the messages of this second, and those of the last one. A queue is an integer with three bits for each
 * message, the oldest in the lowest bits. They hold the message's number plus 1.
 */

#if N < 1 || N > 6
#error "Give the number of packets, from 1 to 6, as in -DN=2."
#endif

#define WINDOW 3

int young_data;
int old_data;
int young_acks;
int old_acks;
unsigned sent : 3;
unsigned acked : 3;
unsigned received : 3;
unsigned due : 1;         /* The timer fires in the sender's next tick. */
unsigned losses : 3 = 6;  /* So many messages may still be lost. */

hidden byte taken;        /* The number in the message that has just left its queue. */
hidden byte shift;
hidden byte packet;

inline append(queue, number) {
    shift = 0;
    do
    :: queue >> shift -> shift = shift + 3
    :: else -> break
    od;
    assert(shift < 30);  /* The queue has room. */
    queue = queue | ((number + 1) << shift)
}

inline take(old, young) {
    if
    :: old -> taken = (old & 7) - 1; old = old >> 3
    :: else -> taken = (young & 7) - 1; young = young >> 3
    fi
}

inline resend_if_due() {
    packet = (due -> acked : sent);
    do
    :: packet < sent -> append(young_data, packet); packet++
    :: else -> break
    od;
    due = 0
}

active proctype cluster() {
    do
    :: d_step {  /* One second passes. */
        !due && !old_data && !old_acks ->
        due = 1;
        old_data = young_data;
        old_acks = young_acks;
        young_data = 0;
        young_acks = 0
    }
    :: d_step { due -> resend_if_due() }
    :: d_step {
        sent < N && sent - acked < WINDOW ->
        if
        :: due -> resend_if_due()
        :: else -> append(young_data, sent)
        fi;
        sent++
    }
    :: d_step {
        old_acks || young_acks ->
        take(old_acks, young_acks);
        resend_if_due();
        acked = (taken > acked -> taken : acked);
        assert(acked <= received)
    }
    :: d_step {
        old_data || young_data ->
        take(old_data, young_data);
        received = received + (taken == received);
        append(young_acks, received)
    }
    :: d_step { losses && (old_data || young_data) -> take(old_data, young_data); losses-- }
    :: d_step { losses && (old_acks || young_acks) -> take(old_acks, young_acks); losses-- }
    od
}

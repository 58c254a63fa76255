/* A token ring for Spin, with exactly the states of tests/checker/models/token_ring.py.
 *
 *     spin -DN=4 -o2 -a token_ring.pml && cc -O2 -DNOREDUCE -o pan pan.c && ./pan -a
 *
 * N is the number of stations, from 3 to 16. To count the states without those of the claim, compile with -DSAFETY -DNOCLAIM.
 *
 * The model is written for Spin's speed. One process takes all steps, and each step is a `d_step`, so Spin stores no state in between.
 * Spin needs no fairness here: a station can begin to wait only once in each turn, so every endless run moves the token forever.
 */

#if N < 3 || N > 16
#error "Give the number of stations, from 3 to 16, as in -DN=4."
#endif

/* A set of stations has one bit for each. */
unsigned waiting : N;
unsigned inside : N;
unsigned token : N = 2;  /* The station to which the token is on its way. */

#define BIT(station) (1 << (station))
#define SUCCESSOR(set) (set == BIT(N - 1) -> 1 : set << 1)
#define WANT(station) :: d_step { !((waiting | inside) & BIT(station)) -> waiting = waiting | BIT(station) }

ltl gets_its_turn { [] ((waiting & 1) != 0 -> <> ((inside & 1) != 0)) }

active proctype cluster() {
    do
    :: d_step {
        token & waiting ->
        waiting = waiting & ~token;
        inside = inside | token;
        token = 0;
        assert((inside & (inside - 1)) == 0)
    }
    :: d_step { token & ~waiting -> token = SUCCESSOR(token) }
    :: d_step { inside -> token = SUCCESSOR(inside); inside = 0 }
    WANT(0)
    WANT(1)
    WANT(2)
#if N > 3
    WANT(3)
#endif
#if N > 4
    WANT(4)
#endif
#if N > 5
    WANT(5)
#endif
#if N > 6
    WANT(6)
#endif
#if N > 7
    WANT(7)
#endif
#if N > 8
    WANT(8)
#endif
#if N > 9
    WANT(9)
#endif
#if N > 10
    WANT(10)
#endif
#if N > 11
    WANT(11)
#endif
#if N > 12
    WANT(12)
#endif
#if N > 13
    WANT(13)
#endif
#if N > 14
    WANT(14)
#endif
#if N > 15
    WANT(15)
#endif
    od
}

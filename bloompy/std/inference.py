"""Belief propagation: the sensors of a network compute exact probabilities together, by passing messages along a junction tree.

Each node has some factors: tables that give a weight to each combination of values of a few variables (see `factors.py`).
To compute its message to one neighbour, the node multiplies its factors with the messages from all other neighbours.
It then sums out the variables that the receiver does not need. A node that has the messages of all its neighbours can compute the
probabilities of its own variables.

From "A Robust Architecture for Distributed Inference in Sensor Networks" (Paskin, Guestrin, McFadden; IPSN 2005). In the paper, a message
is one table over all variables that two neighbours share. Here it is a few small factors, whose product is that table.

The messages travel through an explicit `Mirror`. As rules over all nodes, they would aggregate a view that depends on itself, which bloompy
rejects.
"""

from bloompy import agg, aggregate, param, rule, scratch, table
from bloompy.std.factors import Factor, checked, factor, marginal, shares
from bloompy.std.trees import Trees


@aggregate
def message(known: list[tuple[tuple[Factor, ...], frozenset[str], int]]) -> tuple[Factor, ...]:
    """Return the message for a neighbour. It is the product of the factors of all rows, with all but the shared variables summed out.

    Each row is (factors, shared variables, most_weights). The last two are the same in all rows.
    """
    _, shared_variables, most_weights = known[0]
    return marginal([table for factors, _, _ in known for table in factors], shared_variables, most_weights)


@aggregate
def answer(known: list[tuple[tuple[Factor, ...], str, int]]) -> tuple[float, ...] | str:
    """Return the probability of each value of a variable, given the factors of all rows.

    If the probabilities cannot be computed, return a text that says why.

    Each row is (factors, variable, most_weights). The last two are the same in all rows.
    """
    _, variable, most_weights = known[0]
    return shares([table for factors, _, _ in known for table in factors], variable, most_weights)


class Inference(Trees):
    """A protocol that computes the exact probabilities of each node's variables. It combines the factors of all connected nodes.

    These probabilities are called beliefs. They are the marginals of the product of all factors. Beliefs are exact once the tree no longer
    changes, and each node has the messages of all its neighbours. After that, a changed factor takes effect as fast as messages cross the
    tree.

    Params:
        most_weights: the size of the largest table that a node builds. If a belief would need a larger table, there is a `doubt` instead.
        beat_s, ttl_s: the heartbeat interval and the timeout for neighbours, as in `Links`.

    Tables:
        wire: the neighbours of this node, as in `Links`.
        factor: a weight for each combination of values of some variables: `("s1", "bond", ("x", "y"), ((3, 1), (1, 3)))`. The values of a
            variable are numbered from 0. To get the belief of a variable that only other nodes know, add a factor with equal weights, `(1,
            1)`.

    Views:
        belief: the probability of each value, for each variable in the node's factors. A variable with a doubt has no belief.
        doubt: why a variable has no belief. Usually, factors contradict each other.

    You can write any Markov random field as factors, and any Bayesian network. The factor `("a", "meter", ("rain",), (1, 4))` makes value 1
    of "rain" four times as likely as value 0. To replace a reading, `upsert` its factor.

    Beliefs do not depend on the order of messages, down to the last bit. Weights are kept as logarithms, so thousands of factors neither
    overflow nor underflow.

    Limits:

    - Variables have a few values each. They cannot be continuous.
    - While links or factors change, beliefs lag behind. A node has none while it waits for a neighbour in the tree. After a crash, most of
      the delay is `ttl_s`; `python -m benchmarks.inference` measures it.
    - Factors are not durable: insert them at each start.

    Here four stations form a ring, and neighbours usually have the same weather. `a` sees rain, `c` sees none, and then `a` crashes:

        from bloompy.sim import Simulation
        from bloompy.std import Inference

        alike = ((3, 1), (1, 3))  # the same weather here and there is three times as likely
        sim = Simulation()
        for name in "abcd":
            sim.add(Inference, name)
        for one, other in ("ab", "bc", "cd", "da"):
            sim[one].wire.insert((other, 1))
            sim[other].wire.insert((one, 1))
            sim[one].factor.insert((one, other, (f"rain {one}", f"rain {other}"), alike))

        def rain_percent():
            shares = {row.var: row.shares for node in sim.up for row in node.belief}
            return [round(100 * shares[var][1]) for var in sorted(shares)]

        sim["a"].factor.insert(("a", "window", ("rain a",), (1, 9)))
        sim.run(for_s=1)
        assert rain_percent() == [90, 74, 69, 74]
        sim["c"].factor.insert(("c", "window", ("rain c",), (4, 1)))
        sim.run(for_s=1)
        assert rain_percent() == [83, 58, 36, 58]
        sim["a"].crash()
        sim.run(for_s=5)
        assert rain_percent() == [42, 35, 20, 35]
    """

    most_weights = param(2**16)

    factor = table("@node: str, name: str -> vars: tuple, weights: tuple")  # a factor of a node, as the user wrote it
    belief = scratch("@node: str, var: str -> shares: tuple")               # the probability of each value of a variable
    doubt = scratch("@node: str, var: str -> why: str")                     # the reason why a variable has no belief

    known = scratch("source, name -> factors")           # a factor of this node, or a neighbour's message (then `name` is None)
    common = scratch("to -> vars", default=frozenset())  # the variables that this node shares with its tree neighbour `to`
    arrived = scratch("sender, factors")                 # a message that arrives in this tick; deriving the row validates it
    answered = scratch("var -> shares")                  # a variable's probabilities, or a text that says why it has none

    @rule
    def variables(self) -> None:
        # Keep the table `var` of `Trees` equal to the variables in this node's factors. From `var`, `Trees` derives the separators: the
        # variables that the two sides of a tree edge share.
        self.var <+ ((f.node, var) for f in self.factor for var in f.vars)
        self.var <- (v for v in self.var if not any(v.var in f.vars for f in self.factor(node=v.node)))
        self.common <= ((s.to, agg.collect_set(s.var)) for s in self.separator)

    @rule
    def messages(self) -> None:
        # The empty row gives the aggregate below something to group, so a leaf without factors still sends its message.
        self.known <= ((n.node, None, ()) for n in self.node)
        self.known <= ((f.node, f.name, (factor(f.vars, f.weights),)) for f in self.factor)
        self.known <= ((e.to, None, s.row) for e in self.edge for s in self.mirror.seen(sender=e.to, view="message"))
        # `checked` raises for a malformed message. The message then moves to the dead-letter table, and never reaches `known`.
        self.arrived <= ((c.sender, checked(c.row)) for c in self.mirror.came if c.view == "message")
        # Send to a neighbour once the messages of all other neighbours have arrived. Leave out the receiver's own message, or its factors
        # would count twice.
        self.mirror.show <= ((e.to, "message", message(k.factors, self.common[e.to].vars, self.most_weights))
                             for e in self.edge for k in self.known
                             if k.source != e.to and all(other.to == e.to or self.known(source=other.to) for other in self.edge))

    @rule
    def beliefs(self) -> None:
        # Wait for the messages of all neighbours. Together with this node's factors, they cover every factor in the tree exactly once.
        self.answered <= ((v.var, answer(k.factors, v.var, self.most_weights)) for v in self.var for k in self.known
                          if all(self.known(source=e.to) for e in self.edge))
        self.belief <= ((self.me, a.var, a.shares) for a in self.answered if isinstance(a.shares, tuple))
        self.doubt <= ((self.me, a.var, a.shares) for a in self.answered if isinstance(a.shares, str))

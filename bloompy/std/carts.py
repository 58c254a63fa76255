"""Two replicated shopping carts that illustrate the CALM theorem: monotone programs are consistent without coordination.

The destructive cart overwrites its contents with every action. Overwriting is not monotone, so the result depends on the order of messages.

The disorderly cart stores the actions in a set that only grows. The checkout says how many actions there are, and the cart adds them up
once all have arrived. Only this last step is not monotone, and by then the set no longer changes.

The carts are from "Consistency Analysis in Bloom: a CALM and Collected Approach" (Alvaro, Conway, Hellerstein, Marczak; CIDR 2011, section
5). The checkout that counts the actions is from "Logic and Lattices for Distributed Programming" (SoCC 2012, section 5.2).
"""

from bloompy import Bloom, agg, interface, module, param, row, rule, scratch, table
from bloompy.std.reliable import ReliableDelivery


class Cart(Bloom):
    """The base class of both carts. It delivers a shopper's actions to all replicas, and declares the output `receipt`.

    Every node runs the same class. A node acts as a shopper if it knows replicas, and as a replica if it receives actions.

    Params:
        retry_s: seconds before an unacknowledged action is resent.

    Inputs:
        join: at a shopper, add a replica. This takes effect in the next tick.
        act: put `change` units of an item into the cart, or take them out if `change` is negative. A count never falls below zero. `no`
            numbers the actions of a session, from 1.
        checkout: end the session, and say how many actions it had.

    Outputs:
        receipt: the items that were bought, as a sorted tuple of (item, count). A replica outputs the receipt in every tick once it has
            completed the checkout.

    No action is lost or counted twice, but one may overtake another. Replicas of a `DisorderlyCart` agree all the same, while those of a
    `DestructiveCart` may differ. `bloompy check bloompy.std:DestructiveCart` lists the rules at which the order matters.

    Limits:

    - One node must number all actions of a shopper.
    - Carts are kept forever, and their replicas do not talk to each other.

    Here the shopper puts a book into the cart, and takes it out again. At `r2` the two messages arrive in the wrong order:

        from bloompy.sim import Simulation
        from bloompy.std import DestructiveCart, DisorderlyCart

        for cart, sold_at_r2 in ((DestructiveCart, (("book", 1),)), (DisorderlyCart, ())):
            sim = Simulation()
            shopper, *replicas = (sim.add(cart, name) for name in ("shopper", "r1", "r2"))
            shopper.join.insert("r1", "r2")
            sim.run(for_s=0.01)
            sim.link("shopper", "r2").latency_s = 0.1
            shopper.act.insert(("s", 1, "book", 1))
            sim.run(for_s=0.01)
            sim.link("shopper", "r2").latency_s = 0.001
            shopper.act.insert(("s", 2, "book", -1))
            sim.run(for_s=0.2)
            receipts = {}
            for node in replicas:
                node.receipt.on_insert(lambda row, at=node.address: receipts.update({at: row.items}))
            shopper.checkout.insert(("s", 2))
            sim.run(for_s=1)
            assert receipts == {"r1": (), "r2": sold_at_r2}
    """

    retry_s = param(0.5)
    net = module(ReliableDelivery, retry_s=retry_s)

    join = interface.input("address: str")                          # a replica to add
    act = interface.input("session, no: int -> item, change: int")  # an action of the shopper
    checkout = interface.input("session -> actions: int")           # a session to end, with its number of actions
    receipt = interface.output("session -> items")                  # the items that a finished session bought

    replica = table("address: str", durable=True)  # at a shopper: a replica that gets all the shopper's actions
    action = scratch("session, no, item, change")  # at a replica: an action that arrives in this tick
    closing = scratch("session, actions")          # at a replica: a checkout that arrives in this tick

    @rule
    def shop(self) -> None:
        # The shopper sends every action and every checkout to all replicas. Actions are numbered from 1, so the checkout can use 0.
        self.replica <+ self.join
        self.net.send <= ((r.address, (x.session, x.no), (x.item, x.change)) for r in self.replica for x in self.act)
        self.net.send <= ((r.address, (x.session, 0), x.actions) for r in self.replica for x in self.checkout)

    @rule
    def arrive(self) -> None:
        # A replica separates actions from checkouts by their number, which is 0 for a checkout.
        self.action <= ((session, no, item, change) for _, (session, no), payload in self.net.received if no for item, change in [payload])
        self.closing <= ((session, actions) for _, (session, no), actions in self.net.received if not no)


class DestructiveCart(Cart):
    """A cart that overwrites its contents with every action. It is correct only if actions arrive in the shopper's order."""

    contents = table("session -> items", durable=True, default=())  # the sorted (item, count) pairs that are in a session's cart
    sold = table("session -> items", durable=True)                  # the contents of a cart at its checkout
    changes = scratch("session -> changes")                         # a session's actions of this tick, as (no, item, change)
    after = scratch("session -> items")                             # the contents of a cart after this tick's actions

    @rule
    def overwrite(self) -> None:
        # Apply the actions of this tick to the stored contents. Counts stop at zero, so another order can give another result.
        self.changes <= (row(a, changes=agg.collect((a.no, a.item, a.change))) for a in self.action)
        self.after <= (row(c, items=changed(self.contents[c].items, c.changes)) for c in self.changes)
        self.contents <+- self.after

    @rule
    def check_out(self) -> None:
        # Sell the current contents, including the actions of this tick. An action that is still in flight is missed.
        self.sold <= (row(c, items=self.after.get(c.session, self.contents[c]).items) for c in self.closing)
        self.receipt <= self.sold


class DisorderlyCart(Cart):
    """A cart that stores its actions in any order, and adds them up when all have arrived.

    Every statement is monotone except the last one, which adds up a set that no longer grows.
    """

    # A session's actions so far, as (no, item, change). `closed` is empty until the checkout adds the total number of actions.
    cart = table("session -> actions: lset, closed: lset", durable=True)
    complete = scratch("session")  # a session whose checkout and actions have all arrived

    @rule
    def remember(self) -> None:
        # Both columns merge by set union, so neither the order of messages nor a duplicate changes the result.
        self.cart <= (row(a, actions=frozenset({(a.no, a.item, a.change)}), closed=frozenset()) for a in self.action)
        self.cart <= (row(c, actions=frozenset(), closed=frozenset({c.actions})) for c in self.closing)

    @rule
    def check_out(self) -> None:
        # Once a session is complete, no further action can arrive. So every replica applies the same actions, sorted by number.
        self.complete <= (row(c) for c in self.cart for count in c.closed if len(c.actions) >= count)
        self.receipt <= (row(c, items=changed((), tuple(sorted(c.actions)))) for x in self.complete for c in self.cart(x))


def changed(items: tuple[tuple[str, int], ...], changes: tuple[tuple[int, str, int], ...]) -> tuple[tuple[str, int], ...]:
    """Return the contents of a cart after applying `changes`, each (no, item, change), in order. A count never falls below zero."""
    counts = dict(items)
    for _, item, change in changes:
        counts[item] = max(0, counts.get(item, 0) + change)
    return tuple(sorted((item, count) for item, count in counts.items() if count))

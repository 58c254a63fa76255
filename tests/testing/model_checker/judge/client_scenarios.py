"""Random scenarios with clients. The nodes keep a register, mostly in a wrong way, and some of them call it."""

from __future__ import annotations

from functools import lru_cache
from random import Random

from tests.testing.model_checker.judge.random_programs import Programs, compiled
from tests.testing.model_checker.judge.scenarios import SCENARIOS_PER_PROGRAM, Input, Node, Scenario

# A request writes its value `a`, or reads if that is 0. A reply of -1 is a refusal. CELL stands for the table that has the register.

WRITING = "self.CELL <+- (agg.max(r.a) for r in self.request if r.a)"

ANSWERING = "self.reply <~ ((r.client, r.id, self.CELL.n) for r in self.request)"

SERVING = [
    [WRITING, ANSWERING],
    [WRITING, ANSWERING, "self.told <~ ((self.peer, r.a) for r in self.request if r.a)", "self.CELL <+- (t.a for t in self.told if not self.request)"],
    [ANSWERING, "self.again <~ (r.a for r in self.request if r.a)", "self.CELL <+- (agg.max(g.a) for g in self.again)"],
    [WRITING, "self.reply <~ ((r.client, r.id, -1 if r.a and self.CELL.n else self.CELL.n) for r in self.request)"],
    [WRITING, "self.owed <+ ((r.client, r.id) for r in self.request)", "self.reply <~ ((o.client, o.id, self.CELL.n) for o in self.owed)"],
    [WRITING, "self.reply <~ ((r.client, r.id, self.CELL.n) for r in self.request if self.rand < 0.5)"],
    [WRITING, ANSWERING, "self.later <= (2 // (r.a - 2) for r in self.request)"],
    [WRITING, ANSWERING, "self.CELL <+- (0 for _ in self.beat if not self.request)"],
]

FORWARDING = "self.request <~ ((w.to, w.client, w.id, w.a) for w in self.wish)"

RETURNING = "self.outcome <= ((r.id, r.a) for r in self.reply)"

CALLING = [
    [],
    [],
    [FORWARDING, RETURNING],
    [FORWARDING, "self.outcome <+ ((r.id, r.a) for r in self.reply)"],
    ["self.CELL <+- (w.a for w in self.wish if w.a)", "self.outcome <= ((w.id, self.CELL.n) for w in self.wish)"],
    [FORWARDING, RETURNING, "self.later <= (2 // (w.a - 1) for w in self.wish)"],
]
"""With any of these statements, a client inserts its requests into its own program. Otherwise it sends them."""


@lru_cache(maxsize=8)
def _random_register(number: int) -> Programs:
    random = Random(f"register {number}")
    cell = random.choice(["hits", "epoch"])
    statements = [statement.replace("CELL", cell) for statement in [*random.choice(SERVING), *random.choice(CALLING)]]
    return compiled(statements, statements, batch="message" if random.random() < 0.2 else "all")


def client_scenario(seed: int) -> Scenario:
    """Return a scenario with two or three operations. The clients may be servers too."""
    random = Random(f"clients {seed}")
    programs = _random_register(seed // SCENARIOS_PER_PROGRAM)
    nodes = tuple(Node(address, programs.common, {"peer": peer}) for address, peer in {"x": "y", "y": "x", "z": "x"}.items())
    collection = "wish" if "wish" in programs.collections else "request"
    calls = []
    for number, client in enumerate(random.choice(["zz", "zz", "zy", "xx", "xz", "zzz", "zzy"])):
        row = random.choice("xxxxy"), client, number, 0 if number == 1 else random.choice([1, 1, 2])
        calls.append(Input(client, collection, "call", (row,), 1))
    network = random.choice(["bag", "fifo"] if programs.takes_one_input else ["bag", "bag", "fifo", "set"])
    options = {
        "network": network,
        "loss": int(random.random() < 0.2),
        "duplication": int(network != "set" and random.random() < 0.2),
        "batch": random.choice([1, 1, 2]),
        "atomic": random.random() < 0.5,
        "draws": (0.1, 0.9),
        "dead_letters": "drop",
        "may_time_out": random.random() < 0.35,
    }
    if programs.depends_on_time:
        options |= {"until_s": 1, "step_s": 1, "delay_s": random.choice([1, None])}
    if random.random() < 0.4:
        options |= {"crashing": (random.choice("xz"),), "crashes": 1}
    return Scenario(seed, programs, "register", nodes, tuple(calls), **options)

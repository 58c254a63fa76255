"""Random programs that count rows and test the count. Some tests are thresholds, and the others only look like one."""

from __future__ import annotations

from random import Random

from tests.random.source import Declared, Source, Statement

COLLECTIONS = (
    Declared("vote", "input", "ii", 2),
    Declared("veto", "input", "ii", 2),
    Declared("beat", "periodic", "if", 1),
    Declared("votes", "table", "ii", 2),
    Declared("vetoes", "table", "ii", 2),
    Declared("valid", "scratch", "ii", 2),
    Declared("enough", "scratch", "i", 1),
    Declared("won", "table", "i", 1),
)

# Each pair has the monotone choices, and then the near misses.
FILTERS = (["", "if v.b != 1", "if v in self.vetoes"], ["if v not in self.vetoes"])
NUMBERS = (["{n}", "{n} + 1", "2 * {n}", "{n} + len(self.vetoes)"], ["3 - {n}", "{n} % 2 + 1", "{n} * -1 + 3", "{n} - len(self.vetoes) + 1"])
LIMITS = (["2", "self.limit", "self.limit // 2 + 1"], ["len(self.vetoes)"])
TESTS = (
    ["{n} >= {k}", "{k} < {n}", "not {n} < {k}", "{n} > {k} or {a} == 1"],
    ["{n} == {k}", "{n} <= {k}", "not {n} > {k}", "0 < {n} < {k}", "({n} >= {k} and self.vetoes[{a}, 9].b) or {a} < 9"],
)
USES = (
    ["self.enough", "(e for e in self.enough if len(self.enough) >= 2)", "(e for _ in self.beat for e in self.enough)"],
    ["(v.a for v in self.votes if v.a not in self.enough)", "(e for _ in self.veto for e in self.enough)"],
)
COUNTS = [
    ("v in self.votes", "v.a", "len(self.valid(a=v.a))"),
    ("v in self.votes", "v.a", "len(self.valid)"),
    ("v in self.votes", "v.a", "len({w.b for w in self.valid})"),
    ("v in self.votes", "v.a", "len([w for w in self.valid if w.a >= v.a])"),
    ("v in self.votes", "v.a", "self.tally[v.a].b"),
    ("t in self.tally", "t.a", "t.b"),
    ("a, n in self.tally", "a", "n"),
]
"""The ways to read a count: a loop, the group, and the count."""


def random_thresholds(random: Random) -> Source:
    """Return a program that stores the groups whose count passes a test."""

    def draw(monotone: list[str], near_misses: list[str]) -> str:
        return random.choice(near_misses if random.random() < 0.15 else monotone)

    loop, group, count = random.choice(COUNTS)
    test = draw(*TESTS).format(n=draw(*NUMBERS).format(n=count), k=draw(*LIMITS), a=group)
    lines = [
        "self.votes <= ((v.a % 2, v.a + 5 * v.b) for v in self.vote)",
        "self.vetoes <= ((v.a % 2, v.a + 5 * v.b) for v in self.veto)",
        f"self.valid <= (v for v in self.votes {draw(*FILTERS)})",
        "self.tally <= ((v.a, agg.count()) for v in self.valid)",
        f"self.enough <= ({draw([group], [count])} for {loop} if {test})",
        f"self.won <= {draw(*USES)}",
    ]
    tally = Declared("tally", "scratch", "ii", 1, default=draw(["", "0"], ["9"]))
    return Source((*COLLECTIONS, tally), tuple(Statement((line,)) for line in lines)).trimmed()

"""Views with the stage `asked`: the time of one question, beside the time to derive the full view."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Sequence
from typing import Any

from benchmarks.inputs import Generator
from benchmarks.measure import Figure, WrongResult, command, timed
from bloompy import Bloom, agg, rule, scratch, table
from bloompy.stages import asked, staged

SLICE = 20
"""So many questions are measured together."""


class Routes(Bloom):
    """The best path between any two nodes, up to a cost of 100."""

    link = table("src, dst -> cost")
    path = scratch("src, dst, cost")
    best = scratch("src, dst -> cost")

    @rule
    def paths(self):
        self.path <= self.link
        self.path <= ((p.src, i.dst, p.cost + i.cost) for p in self.path for i in self.link(src=p.dst) if p.cost + i.cost < 100)
        self.best <= ((p.src, p.dst, agg.min(p.cost)) for p in self.path)


class Backwards(Routes):
    """The same paths, extended at their start: a question for one node leads to questions for all nodes that it reaches."""

    @rule
    def paths(self):
        self.path <= self.link
        self.path <= ((i.src, p.dst, i.cost + p.cost) for i in self.link for p in self.path(src=i.dst) if i.cost + p.cost < 100)
        self.best <= ((p.src, p.dst, agg.min(p.cost)) for p in self.path)


class Access(Bloom):
    """Who may read what: groups are in groups, things are in folders."""

    member = table("who, group")
    inside = table("thing, folder")
    shared = table("folder, group")
    belongs = scratch("who, group")
    may = scratch("who, thing")

    @rule
    def reach(self):
        self.belongs <= self.member
        self.belongs <= ((m.who, b.group) for m in self.member for b in self.belongs if b.who == m.group)
        self.may <= ((b.who, s.folder) for b in self.belongs for s in self.shared if s.group == b.group)
        self.may <= ((m.who, i.thing) for m in self.may for i in self.inside if i.folder == m.thing)


def seconds_each(ask: Callable[[Any], object], questions: Sequence[Any]) -> float:
    return timed(lambda: [ask(one) for one in questions]) / len(questions)


def routes(nodes: int, rounds: int) -> list[Figure]:
    """Three links a node. The questions go through all nodes, after a first pass that plans the rules and builds the indexes."""
    generator = Generator(7)
    links = [(i, (i + 1 + 7 * j + generator.draw(7)) % nodes, 20 + generator.draw(30)) for i in range(nodes) for j in range(3)]
    lazy, backwards = (staged(one, asked("best", "src"))() for one in (Routes, Backwards))
    for program in (lazy, backwards):
        program.link.insert(*links)
        program.best.ask(src=0)
    whole_s, one_s = [], []
    for _ in range(rounds):
        full = Routes()
        full.link.insert(*links)
        whole_s.append(timed(full.tick))
        if any(lazy.best.ask(src=i) != full.best.ask(src=i) for i in range(0, nodes, 5)):
            raise WrongResult("a question has another answer than the full view")
        one_s.append(seconds_each(lambda i: lazy.best.ask(src=i), range(nodes)))
    whole, one, what = statistics.median(whole_s), statistics.median(one_s), f"best paths of {len(links):,} links"
    return [
        Figure(f"{what}: all", whole * 1e3, "ms"),
        Figure(f"{what}: all, rows derived", len(full.path) + len(full.best), "rows"),
        Figure(f"{what}: from one node", one * 1e3, "ms"),
        Figure(f"{what}: all ÷ from one node", whole / one, "times", 300, rate=True),
        Figure(
            f"{what}: from one node, paths extended at their start",
            seconds_each(lambda i: backwards.best.ask(src=i), range(10)) * 1e3,
            "ms",
        ),
    ]


def gate(users: int) -> Callable[[tuple[int, int]], object]:
    """Ten users a team, in ten departments. Each department may read a book of 10 chapters with 10 pages each."""
    program = staged(Access, asked("may", "who", "thing"))()
    program.member.insert(*((f"user {i}", f"team {i // 10}") for i in range(users)))
    program.member.insert(*((f"team {i}", f"department {i % 10}") for i in range(users // 10)))
    program.shared.insert(*((f"book {i}", f"department {i}") for i in range(10)))
    program.inside.insert(*((f"chapter {i}", f"book {i // 10}") for i in range(100)))
    program.inside.insert(*((f"page {i}", f"chapter {i // 10}") for i in range(1000)))
    program.tick()

    def ask(question: tuple[int, int]) -> None:
        user, page = question
        if bool(program.may.ask(who=f"user {user}", thing=f"page {page}")) != (user // 10 % 10 == page // 100):
            raise WrongResult(f"user {user} and page {page}")

    return ask


def access(few: int, many: int, slices: int) -> list[Figure]:
    """Random users; every second one asks for a page that the user may read. The two programs take turns."""
    generator, gates = Generator(7), {users: gate(users) for users in (few, many)}

    def questions(users: int) -> list[tuple[int, int]]:
        asking = [generator.draw(users) for _ in range(SLICE)]
        return [(user, (user // 10 + i % 2) % 10 * 100 + generator.draw(100)) for i, user in enumerate(asking)]

    seconds = [[seconds_each(ask, questions(users)) for users, ask in gates.items()] for _ in range(slices)][slices // 4 :]
    return [
        Figure(f"may a user read a page? {few:,} users", statistics.median(one for one, _ in seconds) * 1e3, "ms"),
        Figure(f"may a user read a page? {many:,} users", statistics.median(one for _, one in seconds) * 1e3, "ms", 0.1),
        Figure(f"{many:,} users ÷ {few:,} users", statistics.median(other / one for one, other in seconds), "times", 1.5),
    ]


def figures(small: bool = False) -> list[Figure]:
    return [*routes(30, 1), *access(100, 200, 4)] if small else [*routes(1_000, 3), *access(1_000, 100_000, 200)]


if __name__ == "__main__":
    command(__doc__, figures)

"""What it costs to count what rules find: ticks that are counted, and ticks with the stage `traced`, beside the same ticks without."""
# fmt: off

from __future__ import annotations

import statistics
from collections.abc import Callable
from typing import Any

from benchmarks.inputs import Generator
from benchmarks.measure import Figure, WrongResult, command, timed
from benchmarks.operations import Files
from bloompy import Bloom, agg, channel, row, rule, scratch, table
from bloompy.monitoring import counts
from bloompy.stages import staged, traced
from bloompy.std import KeyValueStore

SLICE = 10
"""So many ticks are measured together; then it is the other program's turn."""


class Chat(Bloom):
    """A message a tick, passed on to all members."""

    member = table("who")
    say = channel("@to, who, text")
    tell = channel("@to, who, text")
    last = table("who -> text")

    @rule
    def talk(self):
        self.tell <~ ((m.who, s.who, s.text) for s in self.say for m in self.member if m.who != s.who)
        self.last <+- (row(s) for s in self.say)


class Routes(Bloom):
    """A link changes in each tick, and with it the views of all paths."""

    link = table("src, dst -> cost")
    path = scratch("src, dst, next, cost")
    best = scratch("src, dst -> cost")

    @rule
    def paths(self):
        self.path <= (row(i, next=i.dst) for i in self.link)
        self.path <= ((i.src, p.dst, i.dst, i.cost + p.cost) for i in self.link for p in self.path(src=i.dst) if i.cost + p.cost < 100)
        self.best <= ((p.src, p.dst, agg.min(p.cost)) for p in self.path)


Step = Callable[[int], Any]
"""One tick, or the few ticks of one request."""


def chat(make: type[Chat]) -> Step:
    program = make()
    program.member.insert(*((f"member {i}",) for i in range(5)))
    program.tick()

    def step(i: int) -> None:
        program.say.insert(("local", "member 1", f"text {i}"))
        if len(program.tick().sent["tell"]) != 4:
            raise WrongResult("a message was not passed on")

    return step


def store(make: type[KeyValueStore]) -> Step:
    program = make()

    def step(i: int) -> None:
        program.put.insert((2 * i, i % 100, i))
        program.get.insert((2 * i + 1, (i + 50) % 100))
        program.tick()

    return step


def routes(make: type[Routes]) -> Step:
    program, generator = make(), Generator(7)
    links = [(i, (i + 1 + generator.draw(10)) % 30) for i in range(30) for _ in range(2)]
    program.link.upsert(*((*link, 20) for link in links))
    program.tick()

    def step(i: int) -> None:
        program.link.upsert((*links[i * 7 % len(links)], 15 + i % 20))
        program.tick()

    return step


def namenode(make: Any) -> Step:
    files = Files(100, make)
    return lambda i: files.ask("mkdir", f"/new{i}")


def counted(program: type[Bloom]) -> Callable[..., Bloom]:
    """What makes instances whose rules are counted."""

    def make(*arguments: Any, **options: Any) -> Bloom:
        instance = program(*arguments, **options)
        counts(instance)
        return instance

    return make


def ratio(begin: Callable[[Any], Step], program: type[Bloom], other: Any, slices: int) -> tuple[float, float]:
    """The median µs of a step, and how many times as long it takes with counts: the median over slices that follow each other."""
    plain, counting = begin(program), begin(other)

    def slice_of(step: Step, start: int) -> float:
        return timed(lambda: [step(i) for i in range(start, start + SLICE)])

    def both_orders(start: int) -> tuple[float, float]:
        """The second of two equal slices is faster, since it finds caches warm; so each program goes first once."""
        first = slice_of(plain, start)
        others = slice_of(counting, start) + slice_of(counting, start + SLICE)
        return (first + slice_of(plain, start + SLICE)) / 2, others / 2

    seconds = [both_orders(start) for start in range(0, slices * SLICE, 2 * SLICE)]
    warm = seconds[len(seconds) // 4 :]
    return statistics.median(one for one, _ in warm) / SLICE * 1e6, statistics.median(other / one for one, other in warm)


def figures(small: bool = False) -> list[Figure]:
    from bloompy_fs.namenode import NameNode

    found = []
    cases: dict[str, tuple[Callable[[Any], Step], type[Bloom]]] = {
        "a message to four": (chat, Chat), "a write and a read": (store, KeyValueStore),
        "a changed link, with all paths": (routes, Routes), "mkdir at a NameNode": (namenode, NameNode),
    }
    for what, (begin, program) in cases.items():
        slices = 8 if small else 300
        took, times = ratio(begin, program, counted(program), slices)
        _, with_stage = ratio(begin, program, staged(program, traced), slices)
        goals = (1.05, 1.15) if program is NameNode else (1.3, 1.3)
        found += [Figure(what, took, "µs"), Figure(f"{what}: with counts", times, "times", goals[0])]
        found.append(Figure(f"{what}: with traced", with_stage, "times", goals[1]))
    return found


if __name__ == "__main__":
    command(__doc__, figures)

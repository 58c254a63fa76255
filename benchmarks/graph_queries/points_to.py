"""Points-to analysis (Andersen) of 6,000 variables, four rules, two of them three-way recursive joins: 1,663,481 facts."""
# fmt: off

from __future__ import annotations

from collections import defaultdict

from benchmarks.graph_queries.contestants import in_rules
from benchmarks.inputs import Pair, assignments
from benchmarks.measure import Contestant, timed_result
from bloompy import Bloom, rule, scratch, table


class PointsTo(Bloom):
    """What each variable may point to, whatever the order of the statements."""

    address = table("to, of")        # to = &of
    copy = table("to, source")       # to = source
    load = table("to, pointer")      # to = *pointer
    store = table("pointer, source") # *pointer = source
    points = scratch("variable, target")

    @rule
    def analyse(self):
        self.points <= self.address
        self.points <= ((c.to, p.target) for c in self.copy for p in self.points(variable=c.source))
        self.points <= ((d.to, q.target) for d in self.load
                        for p in self.points(variable=d.pointer) for q in self.points(variable=p.target))
        self.points <= ((p.target, q.target) for s in self.store
                        for p in self.points(variable=s.pointer) for q in self.points(variable=s.source))


def by_hand(address: list[Pair], copy: list[Pair], load: list[Pair], store: list[Pair]) -> list[Pair]:
    """The loop of textbooks: a work list of variables, each with the set of its new targets, over a graph of copies that grows."""
    points: dict[int, set[int]] = defaultdict(set)
    copies: dict[int, set[int]] = defaultdict(set)
    loads: dict[int, list[int]] = defaultdict(list)
    stores: dict[int, list[int]] = defaultdict(list)
    fresh: dict[int, set[int]] = defaultdict(set)
    for to, source in copy:
        copies[source].add(to)
    for to, pointer in load:
        loads[pointer].append(to)
    for pointer, source in store:
        stores[pointer].append(source)
    for to, of in address:
        fresh[to].add(of)

    def add_copy(source: int, to: int) -> None:
        if to not in copies[source]:
            copies[source].add(to)
            if missing := points[source] - points[to]:
                fresh[to] |= missing

    while fresh:
        variable, new = fresh.popitem()
        new -= points[variable]
        if new:
            points[variable] |= new
            for target in new:
                for to in loads.get(variable, ()):
                    add_copy(target, to)
                for source in stores.get(variable, ()):
                    add_copy(source, target)
            for to in copies[variable]:
                if missing := new - points[to]:
                    fresh[to] |= missing
    return [(variable, target) for variable, targets in points.items() for target in targets]


def contestants(size: int) -> dict[str, Contestant]:
    statements = assignments(size)
    return {
        "bloompy": in_rules(PointsTo, statements, "points"),
        "plain Python": lambda: timed_result(lambda: by_hand(**statements)),
    }

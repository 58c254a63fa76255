"""The models of `exploration.py` written by hand in Python, which knows nothing of rules: to compare seconds, and numbers of states."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tests.testing.model_checker.models.paxos import ACCEPTORS, VALUES

type State = tuple[tuple[str, ...], str, frozenset[str], frozenset[str]]
type Votes = tuple[tuple[int, int, Any], ...]
"""Of each acceptor the highest ballot, and ballot and value of its vote."""


def two_phase(resources: int) -> int:
    """The number of states of the TLA+ specification, read off line by line."""
    names = [f"rm{i}" for i in range(resources)]
    first: State = (("working",) * resources, "init", frozenset(), frozenset())
    seen, todo = {first}, [first]
    while todo:
        rms, manager, ready, messages = todo.pop()
        found: list[State] = []
        if manager == "init":
            if len(ready) == resources:
                found.append((rms, "committed", ready, messages | {"commit"}))
            found.append((rms, "aborted", ready, messages | {"abort"}))
        for i, name in enumerate(names):
            if manager == "init" and name in messages:
                found.append((rms, manager, ready | {name}, messages))
            changes = {"prepared": messages | {name}, "aborted": messages} if rms[i] == "working" else {}
            changes |= {f"{what}ed" if what == "abort" else "committed": messages for what in ("commit", "abort") if what in messages}
            found += [((*rms[:i], what, *rms[i + 1 :]), manager, ready, after) for what, after in changes.items()]
        for state in found:
            if state not in seen:
                seen.add(state)
                todo.append(state)
    return len(seen)


class Paxos:
    """The model of `paxos`: a state is (acceptors, what proposers know, messages)."""

    def __init__(self, ballots: int) -> None:
        self.ballots = range(ballots)

    def count(self) -> int:
        """Number of states."""
        first = (((-1, -1, None),) * 3, tuple((False, frozenset(), None) for _ in self.ballots), frozenset())
        seen, todo = {first}, [first]
        while todo:
            for state in self.after(todo.pop()):
                if state not in seen:
                    seen.add(state)
                    todo.append(state)
        return len(seen)

    def after(self, state: Any) -> Iterator[Any]:
        acceptors, proposers, messages = state
        for b in self.ballots:
            begun, promises, proposed = proposers[b]

            def known(*new: Any, b: int = b) -> Any:
                return *proposers[:b], new, *proposers[b + 1 :]

            yield acceptors, known(True, promises, proposed), messages | {("1a", b)}
            for kind, *rest in messages:
                if kind == "1b" and rest[1] == b:
                    yield acceptors, known(begun, promises | {(rest[0], *rest[2:])}, proposed), messages
            if len(promises) >= 2 and proposed is None:
                for value in free(promises):
                    yield acceptors, known(begun, promises, value), messages | {("2a", b, value)}
        for votes, more in heeded(acceptors, messages):
            yield votes, proposers, messages | more


def free(promises: frozenset[Any]) -> set[str]:
    """The values that may be proposed."""
    newest = max((voted for _, voted, _ in promises), default=-1)
    return set(VALUES) if newest < 0 else {value for _, voted, value in promises if voted == newest}


def heeded(acceptors: Votes, messages: frozenset[Any]) -> Iterator[tuple[Votes, set[Any]]]:
    """What acceptors make of messages."""
    for i, name in enumerate(ACCEPTORS):
        highest, voted, value = acceptors[i]
        for kind, *rest in messages:
            if kind == "1a" and rest[0] > highest:
                yield (*acceptors[:i], (rest[0], voted, value), *acceptors[i + 1 :]), {("1b", name, rest[0], voted, value)}
            if kind == "2a" and rest[0] >= highest:
                yield (*acceptors[:i], (rest[0], *rest), *acceptors[i + 1 :]), {("2b", name, *rest)}

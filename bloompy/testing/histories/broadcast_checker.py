"""Checks a reliable broadcast: which processes deliver which messages, and in which order. Operations: `broadcast m`, `deliver m`.

The checker assumes that no message is still in flight. A process is *correct* if it did not fail permanently.

The properties are those of V. Hadzilacos, S. Toueg, "A Modular Approach to Fault-Tolerant Broadcasts", 1994, and C. Cachin, R. Guerraoui,
L. Rodrigues, "Introduction to Reliable and Secure Distributed Programming", 2011.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from itertools import combinations, pairwise
from operator import itemgetter
from typing import Any, Literal

from attrs import define, field

from bloompy.base.strongly_connected_components import strongly_connected
from bloompy.errors import HistoryError, UsageError
from bloompy.sim.vacuity.discarded_verdicts import must_use
from bloompy.testing.histories.history import History
from bloompy.testing.histories.operation import Operation, Process, end_of, literal
from bloompy.testing.histories.result import Result, Violation, result_of
from bloompy.testing.histories.weak_history_detection import NO_EFFECTS, CoverageGap, coverage_of, no_reads

type Order = Literal["fifo", "causal", "total"]


@must_use
def check_broadcast(
    history: History, *, correct: Collection[Process] | None = None, uniform: bool = False, orders: Collection[Order] = ()
) -> Result:
    """Check that messages are delivered as a reliable broadcast promises.

    Check a history only when no message is in flight any more. Kinds of violations:

    - "validity": a correct process did not deliver its own message.
    - "agreement": one correct process delivered a message, and another did not.
    - "phantom": a process delivered a message that nobody had broadcast.
    - "duplicated": a process delivered a message twice.
    - "fifo", "causal" and "total": the deliveries break that order.

    Broadcasts and deliveries are steps of their own process, so one of unknown outcome happened in its place or not at all. If only a
    delivery of unknown outcome could make the history correct, the verdict is "unknown".

    Args:
        history: a history with the operations `broadcast m` and `deliver m`. Each message must be broadcast only once.
        correct: the processes that did not fail permanently. By default, all processes in the history are correct.
            A process that crashed and came back is correct.
        uniform: whether correct processes must also deliver messages that only failed processes delivered.
        orders: the orders to check. "fifo": the messages of one sender are delivered in the order in which it sent them. "causal": a
            message is delivered after all messages that its sender had seen before. "total": all processes deliver in the same order.

    Raises:
        HistoryError: if a message was broadcast twice.
        UsageError: for an unknown order.
    """
    orders = tuple(orders)  # The orders are read several times, which would exhaust a generator.
    if unknown := [order for order in orders if order not in ("fifo", "causal", "total")]:
        raise UsageError(f"there is no order {unknown[0]!r}", hint="choose fifo, causal or total")
    return _BroadcastLog(history, correct, uniform).check(orders)


@define
class _BroadcastLog:
    """The broadcasts and deliveries of a history, and the checks on them. Call `check` once.

    Attributes:
        history, uniform: the arguments of `check_broadcast`.
        given: the correct processes that the caller named, or None for all processes.
        sent: the `broadcast` operation of each message, unless it failed.
        delivered: for each process, its first `deliver` operation of each message, in order.
        doubtful: the deliveries of unknown outcome, by process and message. The message is None if it wasn't recorded.
        violations: the mistakes found so far.
        unknown: why the checker can't decide, or "".
    """

    history: History
    given: Collection[Process] | None
    uniform: bool
    sent: dict[Any, Operation] = field(factory=dict)
    delivered: dict[Process, dict[Any, Operation]] = field(factory=dict)
    doubtful: dict[tuple[Process, Any], Operation] = field(factory=dict)
    violations: list[Violation] = field(factory=list)
    unknown: str = ""

    def check(self, orders: Collection[Order]) -> Result:
        """Check reliability and the requested orders, and return the result."""
        self._index_history()
        correct = list(self.delivered if self.given is None else self.given)
        self._check_reliability(correct)
        if "fifo" in orders:
            self._check_fifo_order()
        if "causal" in orders:
            self._check_causal_order()
        if "total" in orders:
            self._check_total_order()
        counts = {"messages": len(self.sent), "deliveries": sum(map(len, self.delivered.values()))}
        scope = coverage_of("check_broadcast", self.history, self._gap(correct), functions=["broadcast", "deliver"])
        return result_of(" ".join(["correct as a", *orders, "broadcast"]), self.violations, self.history, counts, scope, self.unknown)

    def _gap(self, correct: list[Process]) -> CoverageGap | None:
        """Return the reason why this history could not reveal a bug, or None if it could."""
        # If no process is correct, count the deliveries of the failed processes. They can still reveal a wrong order, a phantom or a
        # duplicate.
        processes = correct or list(self.delivered)
        deliveries = [(process, message) for process in processes for message in self.delivered.get(process, {})]
        if not deliveries:
            return no_reads("no correct process delivered a message", "record deliveries, and name `correct` processes as the history does")
        if all(message in self.sent and self.sent[message].process == process for process, message in deliveries):
            # A process that neither broadcast nor delivered anything is not in the history. So by default its missing deliveries go
            # unnoticed.
            return CoverageGap(
                NO_EFFECTS, "no process delivered a message of another one", "name all processes that must deliver in `correct`"
            )
        return None

    def _report(self, kind: str, text: str, *operations: Operation) -> None:
        self.violations.append(Violation(kind, text, operations))

    def _report_missing(self, process: Process, message: Any, kind: str, text: str, *operations: Operation) -> None:
        """Report a violation that consists in a missing delivery, unless a delivery of unknown outcome may have been that one."""
        doubtful = self.doubtful.get((process, message)) or self.doubtful.get((process, None))
        if doubtful is None or message in self.delivered[process]:
            self._report(kind, text, *operations)
        else:
            self.unknown = f"{text}, unless it did in {doubtful}. Record each delivery as ok or fail"

    def _index_history(self) -> None:
        """Fill `sent` and `delivered` from the history, and report phantom and duplicated deliveries."""
        for operation in self.history:
            self.delivered.setdefault(operation.process, {})
            if operation.function == "broadcast" and operation.status != "fail":
                if operation.argument in self.sent:
                    raise HistoryError(f"{literal(operation.argument)} was broadcast twice", hint="broadcast each message only once")
                self.sent[operation.argument] = operation
        for operation in self.history:
            if operation.function == "deliver" and operation.unknown:
                self.doubtful[operation.process, operation.argument] = operation
            elif operation.function == "deliver" and operation.ok:
                # A test may record the message as the argument or as the result of `deliver`.
                message = operation.result if operation.argument is None else operation.argument
                broadcast = self.sent.get(message)
                if broadcast is None or broadcast.invoked > (operation.completed or 0):
                    self._report("phantom", f"{operation.process} delivered {literal(message)}, but nobody had broadcast it", operation)
                first = self.delivered[operation.process].setdefault(message, operation)
                if first is not operation:
                    self._report("duplicated", f"{operation.process} delivered {literal(message)} twice", first, operation)

    def _check_reliability(self, correct: list[Process]) -> None:
        """Check validity and agreement.

        Each correct process must deliver its own messages (validity), and every message that another correct process delivers (agreement).
        """
        for message, broadcast in self.sent.items():
            if broadcast.ok and broadcast.process in correct and message not in self.delivered.get(broadcast.process, {}):
                text = f"{broadcast.process} broadcast {literal(message)}, but did not deliver it itself"
                self._report_missing(broadcast.process, message, "validity", text, broadcast)
        # Under uniform agreement, the deliveries of failed processes count too.
        deliverers = list(self.delivered) if self.uniform else [process for process in correct if process in self.delivered]
        required = {message: delivery for process in deliverers for message, delivery in self.delivered[process].items()}
        for process in correct:
            for message, delivery in required.items():
                if message not in self.delivered.get(process, {}):
                    text = f"{delivery.process} delivered {literal(message)}, but {process} did not"
                    self._report_missing(process, message, "agreement", text, delivery)

    # -- orders

    def _certain_broadcasts(self) -> list[Operation]:
        """Return the broadcasts that certainly happened, because they ended with `ok` or their message was delivered."""
        delivered = {message for messages in self.delivered.values() for message in messages}
        return [broadcast for message, broadcast in self.sent.items() if broadcast.ok or message in delivered]

    def _check_fifo_order(self) -> None:
        """Report each delivery that comes before that of the sender's previous message."""
        last_message: dict[Process, Any] = {}
        previous: dict[Any, Any] = {}
        for broadcast in self._certain_broadcasts():
            if broadcast.process in last_message:
                previous[broadcast.argument] = last_message[broadcast.process]
            last_message[broadcast.process] = broadcast.argument
        for process, deliveries in self.delivered.items():
            already_delivered: set[Any] = set()
            for message in deliveries:
                if message in previous and previous[message] not in already_delivered:
                    self._report_overtaking("fifo", process, message, previous[message])
                already_delivered.add(message)

    def _check_causal_order(self) -> None:
        """Report each delivery that comes before that of a message which the sender had broadcast or delivered earlier."""
        # Each process has two lists of (position, message). The predecessors of a message that it broadcasts are a prefix of each.
        sent_by: dict[Process, list[tuple[int, Any]]] = {process: [] for process in self.delivered}
        for broadcast in self._certain_broadcasts():
            sent_by[broadcast.process].append((broadcast.invoked, broadcast.argument))
        seen_by = {
            process: sorted(((end_of(each), message) for message, each in deliveries.items() if message in self.sent), key=itemgetter(0))
            for process, deliveries in self.delivered.items()
        }
        for process, deliveries in self.delivered.items():
            already_delivered: set[Any] = set()
            # How many messages at the start of each list this process has delivered. It only grows, so no list is read twice.
            caught_up: Counter[tuple[Process, str]] = Counter()
            for message in filter(self.sent.__contains__, deliveries):
                already_delivered.add(message)
                sender = self.sent[message].process
                for name, past in (("sent", sent_by[sender]), ("seen", seen_by[sender])):
                    i = caught_up[sender, name]
                    while i < len(past) and past[i][1] in already_delivered:
                        i += 1
                    caught_up[sender, name] = i
                    if i < len(past) and past[i][0] < self.sent[message].invoked:
                        self._report_overtaking("causal", process, message, past[i][1])
                        break

    def _report_overtaking(self, kind: str, process: Process, message: Any, missing: Any) -> None:
        """Report that a process has delivered `message` without having delivered its predecessor `missing`."""
        other = self.sent[missing]
        text = f"{process} delivered {literal(message)}, but not {literal(missing)} before it ({other})"
        self._report_missing(process, missing, kind, text, other, self.sent[message], self.delivered[process][message])

    def _check_total_order(self) -> None:
        """Check that all processes deliver in one common order. Report at most one violation."""
        # Draw an edge from a to b if some process delivers a right before b. A common order exists if and only if this graph has no cycle.
        successors: dict[Any, list[Any]] = {message: [] for deliveries in self.delivered.values() for message in deliveries}
        for deliveries in self.delivered.values():
            for a, b in pairwise(deliveries):
                successors[a].append(b)
        cycle = next((messages for messages in strongly_connected(successors) if len(messages) > 1), None)
        if cycle is None:
            return
        # The clearest evidence is a pair of processes that deliver two messages in opposite orders.
        for (first_process, first), (second_process, second) in combinations(self.delivered.items(), 2):
            common = [message for message in first if message in second]
            index_in_second = {message: i for i, message in enumerate(second)}
            for a, b in pairwise(common):
                if index_in_second[a] > index_in_second[b]:
                    text = f"{first_process} delivered {literal(a)} before {literal(b)}, but {second_process} delivered {literal(b)} first"
                    self._report("total", text, first[a], first[b], second[b], second[a])
                    return
        # No two processes disagree directly, so the cycle involves three or more.
        shown = ", ".join(map(literal, cycle[:5]))
        self._report("total", f"no single order fits all processes: each of {shown} would come before itself")

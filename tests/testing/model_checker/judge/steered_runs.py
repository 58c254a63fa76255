"""Simulations in which the judge decides each event: which message arrives, which node ticks, whose clock advances.

Such a run can keep the assumptions of a model, and can repeat a counterexample. The nodes still run their production driver.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from random import Random

from attrs import define

from bloompy.base.limits import Limits
from bloompy.errors import RequestFailed
from bloompy.sim import EvaluatorPool
from bloompy.sim.tasks import Answer
from bloompy.testing.fault_search.random_clients import Refused
from bloompy.testing.histories import Event, History
from tests.testing.model_checker.judge.moves import Message, SimulatedRun
from tests.testing.model_checker.judge.observed_simulation import ObservedSimulation
from tests.testing.model_checker.judge.scenarios import Input, Scenario

MAX_CHOICES = 60
"""A random run ends after this many decisions."""

MAX_ATOMIC_TURNS = 30
"""A few random programs never finish their pending work."""


@define(eq=False)
class HeldMessage:
    """A message in flight. `sent_s` is the time on the slowest clock at which it was sent."""

    message: Message
    sender: str
    sent_s: float

    @property
    def receiver(self) -> str:
        return self.message[1][0]


class SteeredSimulation(ObservedSimulation):
    """A simulation in which nothing happens by itself. The virtual time stands still, and `advance_clock` moves the clocks of the nodes.

    Args:
        sync_ticks: how many ticks may share an fsync.

    Attributes:
        held: the messages in flight, oldest first. The judge takes the frames apart, so that each row can arrive by itself.
        open_calls: the future reply of each client that waits for one.
        has_failed_call: whether another node has told a client that its request is a dead letter.
    """

    def __init__(self, scenario: Scenario, draw: Callable[[], float], pool: EvaluatorPool, sync_ticks: int) -> None:
        super().__init__(scenario, draw, pool, limits=Limits(sync_ticks=sync_ticks))
        self.held: list[HeldMessage] = []
        self._clocks_s = dict.fromkeys(scenario.addresses, 0.0)
        self.open_calls: dict[str, Answer] = {}
        self.has_failed_call = False
        self._call_events: list[Event] = []

    def clocks(self) -> tuple[float, ...]:
        return tuple(self._clocks_s.values())

    def start(self, address: str) -> None:
        super().start(address)
        clock = self.hosts[address].own_clock
        clock.set(self._clocks_s[address] - clock.now())

    def give(self, position: int, shuffle: Random | None = None) -> None:
        call = self.scenario.inputs[position]
        if call.operation != "call":
            super().give(position, shuffle)
            return
        asked = call.ask()
        self._call_events.append(Event("invoke", call.address, *call.invocation))
        answer = self.open_calls[call.address] = self[call.address].call(asked.request, asked.row, reply=asked.reply)
        answer.then(partial(self._end_call, call))
        if asked.request == "wish" or asked.row[0] == call.address:  # Any other request leaves without a tick.
            self.waiting[call.address].inputs.append(position)
        self._run_alone(call.address, self.hosts[call.address].driver.outbox.flush)

    def _end_call(self, call: Input) -> None:
        function, _ = call.invocation
        try:
            reply = self.open_calls.pop(call.address).result()
        except Exception as error:  # The client has given up or crashed, or its request has made a rule raise any error at all.
            self.has_failed_call |= isinstance(error, RequestFailed)
            self._call_events.append(Event("info", call.address, function))
        else:
            result = call.ask().result(reply)
            self._call_events.append(Event("fail" if isinstance(result, Refused) else "ok", call.address, function, result))

    def time_out(self, address: str) -> None:
        self.open_calls[address].set_exception(TimeoutError())

    def next_call(self, address: str) -> int | None:
        """Return the position in `Scenario.inputs` of the call that a client may begin now, or None."""
        begun = sum(event.kind == "invoke" and event.process == address for event in self._call_events)
        calls = [position for position in self.scenario.input_positions(address) if self.scenario.inputs[position].operation == "call"]
        return calls[begun] if begun < len(calls) and address not in self.open_calls else None

    def history(self) -> History:
        return History.of_events(self._call_events)

    def advance_clock(self, *addresses: str) -> None:
        for address in addresses:
            self._clocks_s[address] += self.scenario.step_s
            if address in self.hosts:
                self.hosts[address].own_clock.set(self.scenario.step_s)

    def has_work(self, address: str) -> bool:
        """Return whether a turn of this node would run a tick."""
        if not self.is_up(address):
            return False
        host = self.hosts[address]
        machine = host.machine
        due_s = machine.timetable.next_timer()
        is_due = due_s is not None and due_s <= host.own_clock.now()
        return machine.step == 0 or is_due or machine.has_input() or machine.pending() or host.driver.mailbox.size > 0

    def take_turn(self, address: str) -> None:
        """Let the driver of a node take one turn, and as many more as it needs to split a failed tick."""
        while True:
            self._run_alone(address, self.hosts[address].driver.turn)
            if self.has_failed or not self.is_splitting(address):
                return

    def _run_alone(self, address: str, function: Callable[[], None]) -> None:
        """Run a function as an event of a node, in place of all events that wait."""
        for _, call in self.agenda.waiting():
            call.cancel()
        self.agenda.at(self.now, function, self.hosts[address])
        self.advance()

    def deliver(self, held: HeldMessage, stays: bool = False) -> None:
        """Put a message into the mailbox of its receiver. With `stays`, a copy stays in flight."""
        if not stays:
            self.held.remove(held)
        channel, row = held.message
        self.note_arrival(held.message, is_duplicate=stays)
        self.hosts[held.receiver].driver.take_in([(channel, [row])], held.sender)

    def lose(self, held: HeldMessage) -> None:
        self.held.remove(held)
        self.note_loss(held.message)

    def arrivals(self, address: str) -> list[HeldMessage]:
        """Return the messages that may reach a node next."""
        messages = [held for held in self.held if held.receiver == address]
        return list({held.sender: held for held in reversed(messages)}.values()) if self.scenario.network == "fifo" else messages

    def note_sending(self, frame, link) -> None:
        super().note_sending(frame, link)
        self.note_row_by_row(frame)
        self.held += [HeldMessage(message, frame.source, min(self.clocks())) for message in self.messages_of(frame)]


class _RandomSteering:
    """Makes one random run with the faults that a scenario allows. It keeps the assumptions, unless a crash or a group commit intervenes."""

    def __init__(self, scenario: Scenario, random: Random, pool: EvaluatorPool) -> None:
        self.scenario = scenario
        self.random = random
        self.sim = SteeredSimulation(scenario, partial(random.choice, scenario.draws), pool, random.choice([1, 100]))
        self.faults_left = Counter(loss=scenario.loss, duplication=scenario.duplication, crash=scenario.crashes)
        self.armed: str | None = None  # The node that may crash at one of its next crash points.
        # Each run has its own mood, so that some runs fill their ticks, and others hardly ever do.
        self.tick_weight = random.choice([0.5, 2, 6])

    def run(self) -> SimulatedRun:
        sim = self.sim
        for address in self.scenario.addresses:
            if address not in self.scenario.late and not sim.has_failed:
                if self._may_crash(address) and self.random.random() < 0.15:
                    self._arm(address)
                self._start(address)
        is_quiet = False
        for _ in range(MAX_CHOICES):
            if sim.has_failed:
                break
            choices = list(self._choices())
            is_quiet = not choices
            if is_quiet:
                break
            weights, actions = zip(*choices, *self._faults(), strict=True)
            self.random.choices(actions, weights)[0]()
        is_final = is_quiet and self.scenario.until_s is None
        run = SimulatedRun(sim.finished_moves(), is_final=is_final, history=sim.history(), has_failed_call=sim.has_failed_call)
        sim.close()
        return run

    def _choices(self) -> Iterator[tuple[float, Callable[[], None]]]:
        """Yield a weight and a function for everything that may happen next, except faults."""
        sim = self.sim
        scenario = self.scenario
        given = Counter(position for move in sim.moves for position in move.inputs)
        for address in scenario.addresses:
            if address not in sim.hosts:
                yield 0.5, partial(self._start, address)
            elif not sim.is_up(address):
                if scenario.restarts:
                    yield 1, partial(self._start, address)
                yield from ((1, partial(sim.lose, held)) for held in sim.arrivals(address))
            elif sim.has_work(address):
                yield self.tick_weight, partial(self._tick, address)
            # No model lets a client give up before its own node has taken the request.
            if scenario.may_time_out and address in sim.open_calls and not sim.waiting[address].inputs:
                yield 0.3, partial(sim.time_out, address)
            if self._has_room(address):
                # A set keeps every message. Its runs deliver each message once, and their faults deliver it more often.
                yield from ((1, partial(sim.deliver, held)) for held in sim.arrivals(address))
                staged = sim.waiting[address].inputs
                for position, stimulus in enumerate(scenario.inputs):
                    if stimulus.operation == "call" and position != sim.next_call(address):
                        continue
                    can_repeat = stimulus.operation != "fire" or not (position in staged or sim.is_timer_queued(address))
                    if stimulus.address == address and can_repeat and given[position] + staged.count(position) < stimulus.times:
                        yield 1.5, partial(sim.give, position)
        if scenario.until_s is not None:
            yield from ((0.7, partial(sim.advance_clock, *addresses)) for addresses in self._clocks_that_may_advance())

    def _faults(self) -> Iterator[tuple[float, Callable[[], None]]]:
        sim = self.sim
        for address in filter(sim.is_up, self.scenario.addresses):
            if self._may_crash(address):
                yield 0.1, partial(self._crash, address)
                yield 0.4, partial(self._arm, address)
            for held in sim.arrivals(address):
                if self.faults_left["loss"]:
                    yield 0.3, partial(self._spend, "loss", partial(sim.lose, held))
                if self._has_room(address) and (self.faults_left["duplication"] > 0 or self.scenario.network == "set"):
                    yield 0.4, partial(self._spend, "duplication", partial(sim.deliver, held, stays=True))

    def _clocks_that_may_advance(self) -> Iterator[list[str]]:
        """Yield the groups of nodes whose clocks may advance together, within `until_s`, `skew_s` and `delay_s`."""
        sim = self.sim
        scenario = self.scenario
        clocks_s = dict(zip(scenario.addresses, sim.clocks(), strict=True))
        for addresses in [[address] for address in clocks_s] if scenario.skew_s else [scenario.addresses]:
            later_s = [clock_s + scenario.step_s * (address in addresses) for address, clock_s in clocks_s.items()]
            if max(later_s) > scenario.until_s or max(later_s) - min(later_s) > scenario.skew_s or any(map(sim.has_work, addresses)):
                continue
            # A message in a mailbox has not been taken yet either, so it must not grow older.
            is_delivering = any(waiting.arrived for waiting in sim.waiting.values())
            ages_s = [min(later_s) - held.sent_s for held in sim.held if held.receiver in sim.hosts]
            if scenario.delay_s is None or (max(ages_s, default=0) <= scenario.delay_s and not is_delivering):
                yield addresses

    def _has_room(self, address: str) -> bool:
        return self.sim.is_up(address) and self.sim.waiting[address].stimuli < self.scenario.batch

    def _start(self, address: str) -> None:
        self.sim.start(address)
        self._tick(address)

    def _tick(self, address: str) -> None:
        sim = self.sim
        for _ in range(MAX_ATOMIC_TURNS if self.scenario.atomic else 1):
            sim.take_turn(address)
            if sim.has_failed or not sim.has_work(address):
                break

    def _spend(self, kind: str, fault: Callable[[], None]) -> None:
        self.faults_left[kind] -= 1
        fault()

    def _may_crash(self, address: str) -> bool:
        return address in self.scenario.crashing and self.faults_left["crash"] > 0 and self.armed is None

    def _crash(self, address: str) -> None:
        self._spend("crash", self.sim[address].crash)

    def _arm(self, address: str) -> None:
        self.armed = address
        self.sim.mishaps.arm(address, self._decide_crash)

    def _decide_crash(self, point: str, number: int) -> list | None:
        if self.random.random() > (0.5 if point == "send" else 0.15):
            return None
        self.armed = None
        self.faults_left["crash"] -= 1
        return [None, "crash"]


def steered_run(scenario: Scenario, random: Random, pool: EvaluatorPool) -> SimulatedRun:
    """Return a random run that tries to keep the assumptions of the model as it is written."""
    return _RandomSteering(scenario, random, pool).run()

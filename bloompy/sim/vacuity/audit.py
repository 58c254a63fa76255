"""Detect mistakes in a test itself: checks that never applied, code that never ran, and messages that no node can receive.

A test with such a mistake passes *vacuously*: it checks less than its author thinks. `VacuityAudit` looks for these mistakes.
They are not failures of the protocol, so the audit never interrupts a run. The audit reports only when the test has passed:

- A *search* (a series of runs) or the pytest fixture `sim` calls `finish`. A search then adds up the findings of all its runs
  (`evidence.py`).
- If a test or a script creates the simulation itself, the audit raises what it already knows whenever `run` returns. Whether a check
  ever ran is known only at the end, when the pytest plugin asks for it (`own_simulations.py`).
- A script has no such end, so it gets that finding when Python frees the simulation. An error could reach nobody then, so it is a warning.
"""

from __future__ import annotations

import warnings
import weakref
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from inspect import CORO_SUSPENDED, getcoroutinestate
from types import CoroutineType, FrameType
from typing import TYPE_CHECKING, Any, Protocol

from bloompy.base.human_readable_text import did_you_mean, printable
from bloompy.base.running_test import running_test
from bloompy.base.user_code.ownership import is_core_frame, is_users_file
from bloompy.errors import DoubtfulTest
from bloompy.program import Bloom
from bloompy.sim.argument_checks import allowed
from bloompy.sim.checks.refusing_invariants import REFUSING_INVARIANTS
from bloompy.sim.checks.replica_comparison import DIFFERENT_REPLICAS
from bloompy.sim.cluster_invariants import SHARING_HINT, blind_spots
from bloompy.sim.coroutines import unsimulated_io
from bloompy.sim.coroutines.asyncio_loop import error_of_task
from bloompy.sim.vacuity import unreached_code
from bloompy.sim.vacuity.evidence import Ledger, gathering, is_gathering, note_check, note_doubt
from bloompy.sim.vacuity.failure_comparison import failure_of
from bloompy.sim.vacuity.late_binding import CHANGED_VARIABLES
from bloompy.sim.vacuity.unreached_code import CodeProgress

if TYPE_CHECKING:
    import asyncio

ALLOWED = (
    "undeliverable",
    unreached_code.ALLOW,
    "no ticks",
    "unknown nodes",
    "separate classes",
    unsimulated_io.ALLOW,
    DIFFERENT_REPLICAS,
    REFUSING_INVARIANTS,
    CHANGED_VARIABLES,
)
"""The names that `Simulation(allow=…)` accepts. Each turns off one kind of report."""


class _AuditedSimulation(Protocol):
    """What the audit needs of its simulation."""

    def raise_unseen_errors(self) -> None: ...


class VacuityAudit:
    """Watches one simulation for signs that its test checks nothing, and reports them.

    The audit outlives the simulation, so that a test which loops over seeds need not keep all its simulations. It holds a strong reference
    only while the end of the test may have to look into the simulation. In a script, freeing the simulation triggers the final report.

    Args:
        simulation: the simulation to watch.
        allow: the argument `allow` of the simulation.

    Attributes:
        has_end: whether a search or a fixture runs the test and will call `finish`. False if the user has created the simulation.
        has_failed: whether the run has raised its error.
        reached: how often the condition of each `sometimes` has been true.
        addresses: the addresses of all nodes, as an ordered set.
        ticks: the total number of ticks of all nodes.
    """

    def __init__(self, simulation: _AuditedSimulation, allow: str | Iterable[str] | None) -> None:
        self._allow = allowed("Simulation", allow, ALLOWED)
        self._simulation = weakref.ref(simulation)
        self._finalizer: weakref.finalize[[], _AuditedSimulation] | None = None
        self.has_end = is_gathering()
        self._test = running_test()
        self._held: set[object] = set()  # the simulation if it has an error to raise, and the tasks that wait or have failed
        self.has_failed = False
        self.reached: Counter[str] = Counter()
        self.addresses: dict[str, None] = {}
        self.ticks = 0
        self._always: list[tuple[str, int]] = []  # for each `always`, its name and the number of ticks before it was added
        self._started: list[CodeProgress] = []  # the clients and callbacks of the test
        self._running_tasks: dict[CodeProgress, weakref.ref[asyncio.Task[Any]]] = {}  # those of them that are tasks
        self._test_frames: list[FrameType] = []  # the stack frames of the test; `finish` reads in which lines they returned
        self._early_links: dict[str, None] = {}  # the addresses that `sim.link` got before there was any node
        self._unknown_receivers: dict[str, tuple[str, tuple[str, ...]]] = {}  # by address, (sender, channels) of the first frame to it
        self._doubts: dict[str, str] = {}  # the message of each doubt, with its hint
        self._during_runs = Ledger()  # outside a search, collects what checkers note while the simulation runs
        self._reported: set[str] = set()  # the messages of the doubts that were reported already
        self._rejecting: set[str] = set()  # the nodes that have rejected a message
        self._classes: dict[type[Bloom], bool] = {}  # the program classes of all nodes, and whether a server runs each

    # -- what the test does

    def node_added(self, address: str, caller: FrameType | None) -> None:
        """Record a new node. For the first node, also remember the stack frames of the test, beginning at `caller`."""
        if not self.addresses and is_gathering():
            self._test_frames = _frames_of_test(caller)
        self.addresses[address] = None

    def always_added(self, name: str) -> None:
        """Record that the test has added a check with `always`."""
        self._always.append((name, self.ticks))
        self._ensure_final_report()

    def sometimes_asked(self, name: str, is_true: bool) -> None:
        """Record the value of a condition of `sometimes`."""
        # Adding False still creates the entry, so that a report can list the states that no run reached.
        self.reached[name] += is_true
        self._ensure_final_report()

    def code_started(self, progress: CodeProgress) -> None:
        """Record that the test has started a client or scheduled a callback."""
        if unreached_code.ALLOW not in self._allow:
            self._started.append(progress)
            self._ensure_final_report()

    def task_created(self, task: asyncio.Task[Any]) -> None:
        """Record that a coroutine of the test has started an asyncio task."""
        coroutine = task.get_coro()
        if not isinstance(coroutine, CoroutineType) or not is_users_file(coroutine.cr_code.co_filename):
            return
        progress = CodeProgress(coroutine.cr_code, role="the task")
        self.code_started(progress)
        self._running_tasks[progress] = weakref.ref(task)
        self._hold_until_end(task)
        task.add_done_callback(lambda task: self._task_ended(task, progress))

    def _task_ended(self, task: asyncio.Task[Any], progress: CodeProgress) -> None:
        progress.end()
        self._running_tasks.pop(progress, None)
        if error_of_task(task) is None:
            self._held.discard(task)

    def note_waiting_tasks(self) -> None:
        """Record the line in which each task waits. Call this when the test has ended, before the tasks are closed."""
        tasks, self._running_tasks = self._running_tasks, {}
        for progress, reference in tasks.items():
            task = reference()
            # A test can end before asyncio has called the done-callbacks of a task, or has delivered its cancellation.
            if task is None or task.done() or task.cancelling():
                progress.end()
                continue
            coroutine: Any = task.get_coro()
            if getcoroutinestate(coroutine) == CORO_SUSPENDED:
                progress.line = coroutine.cr_frame.f_lineno

    def link_named(self, address: str) -> None:
        """Record an address that the test gave to `sim.link` before it had added any node."""
        self._early_links[address] = None

    # -- what happens in the run

    def no_receiver(self, source: str, destination: str, channels: Collection[str]) -> None:
        """Record that a frame arrived at an address without a node."""
        self._unknown_receivers.setdefault(destination, (source, tuple(channels)))

    def rejected(self, source: str, destination: str, error: Exception) -> None:
        """Record that a node has rejected a message that was not corrupted. Usually the two nodes declare the channel differently."""
        if "undeliverable" not in self._allow and destination not in self._rejecting:
            self._rejecting.add(destination)
            why = printable(str(getattr(error, "message", error))[:500])
            hint = f"declare the same channel in both classes; {_allow_hint('undeliverable')}"
            self._doubts[f"{destination} rejected a message from {source}: {why}"] = hint

    def real_io_used(self, message: str, hint: str) -> None:
        """Record that the `main` of a node has used a real file, socket, database, thread or process, or a task a real clock."""
        if unsimulated_io.ALLOW not in self._allow:
            self._doubts[message] = f"{hint}; {_allow_hint(unsimulated_io.ALLOW)}"

    def allows(self, name: str) -> bool:
        """Return whether the test has given this name in `allow`."""
        return name in self._allow

    def class_started(self, program: type[Bloom], *, is_server: bool = False) -> None:
        """Record the class of a starting node.

        A cluster invariant sees only the nodes of one class. So record a doubt if an invariant seems meant to cover another class too.
        For a server of a `LocalCluster`, only the user's invariants count, because the test cannot change the others.
        """
        if program in self._classes:
            return
        if "separate classes" not in self._allow:
            for other, is_other_server in self._classes.items():
                # One doubt for each pair of classes is enough.
                messages = (*blind_spots(program, other, only_users=is_server), *blind_spots(other, program, only_users=is_other_server))
                if messages:
                    hint = f"{SHARING_HINT}, or check these nodes with sim.always; {_allow_hint('separate classes')}"
                    self._doubts[messages[0]] = hint
        self._classes[program] = is_server

    def error_stored(self) -> None:
        """Record that the simulation has an error, which it raises only when it runs again."""
        self._hold_until_end(self._simulation())

    def failed(self) -> None:
        """Cancel the final report. The run has failed, so nobody can mistake it for a pass."""
        self.has_failed = True
        self._held.clear()
        if self._finalizer is not None:
            self._finalizer.detach()

    def gathering_checks(self) -> AbstractContextManager[object]:
        """Return the context in which checkers add up their counts. A task keeps the context in which it was created."""
        return nullcontext() if is_gathering() else gathering(self._during_runs)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Wrap a block in which the simulation runs events. Without `has_end`, raise the doubts about the run afterwards.

        A client or an `always` may call a checker before there is anything to check. So we add up what the checkers examined over the whole
        test, and judge only the total. In a search, the search adds up these counts itself.
        """
        if is_gathering():
            yield
            return
        with gathering(self._during_runs):
            yield
        if self._during_runs.tallies:
            self._ensure_final_report()
        if not self.has_end:
            self._doubts |= self._during_runs.doubts
            self._during_runs.doubts.clear()
            self._note_doubts()
            self._note_links()

    # -- reports

    def finish(self, spare: Collection[str], any_node_is_up: bool) -> None:
        """After a test has passed, report the checks and code that had no effect.

        Args:
            spare: the addresses in `Faults.spare`. Each should belong to a node.
            any_node_is_up: whether there is a node that could have ticked.

        Raises:
            NothingChecked: a check applied to nothing. In a search, the search raises this instead, after its last run.
        """
        self._note_doubts()
        self._note_links()
        self._note_always()
        self._during_runs.raise_if_vacuous(runs=1)
        self.note_waiting_tasks()
        unreached_code.note_progress(self._started, only_checks=False)
        frames, self._test_frames = self._test_frames, []
        if unreached_code.ALLOW not in self._allow:
            for frame in frames:
                # A frame that has returned still knows the line of its `return`.
                unreached_code.note_return(frame.f_code, frame.f_lineno)
        if "unknown nodes" not in self._allow:
            for address in sorted(spare):
                name = f"Faults(spare={address!r})"
                hint = self._hint_for(address, "unknown nodes")
                note_check(name, applied=int(address in self.addresses), missing="there is no such node", hint=hint, may_be_intended=True)
        if is_gathering() and any_node_is_up and "no ticks" not in self._allow:
            hint = f"call sim.run(…) or sim.settle(); {_allow_hint('no ticks')}"
            note_check("the test", applied=self.ticks, missing="no node ever ticked", hint=hint)

    @property
    def ends_with_test(self) -> bool:
        """Whether a test has created the simulation itself and is still running, so that the plugin will make the final checks."""
        return not self.has_end and self._test is not None and not self._test.has_ended

    def raise_unseen_errors(self) -> None:
        """Raise an error of the user's code that has not reached the test. Only a simulation that we hold can have one."""
        __tracebackhide__ = True
        if self._held and (simulation := self._simulation()) is not None:
            simulation.raise_unseen_errors()

    def note_own_checks(self, ledger: Ledger) -> None:
        """Tell the active `gathering`, which has this ledger, how far the checks of a test's own simulation have come."""
        ledger.update(self._during_runs)
        self._note_always()
        self.note_waiting_tasks()
        unreached_code.note_progress(self._started, only_checks=True)
        self._held.clear()

    def _note_always(self) -> None:
        """Report how many ticks each check of `always` has seen."""
        if "no ticks" in self._allow:
            return
        for name, ticks_before in self._always:
            hint = f"call sim.always before you run the simulation; {_allow_hint('no ticks')}"
            note_check(f"sim.always({name})", applied=self.ticks - ticks_before, missing="no node ticked after it was added", hint=hint)

    def _note_links(self) -> None:
        """Report the addresses that `sim.link` got before any node existed, and that still have no node.

        Each address is reported only once.
        """
        addresses, self._early_links = self._early_links, {}
        if not self.addresses or "unknown nodes" in self._allow:
            return
        for address in addresses:
            name = f"sim.link with {address!r}"
            hint = self._hint_for(address, "unknown nodes")
            note_check(name, applied=int(address in self.addresses), missing="there is no such node", hint=hint)

    def _note_doubts(self) -> None:
        """Report each pending doubt once, including those about messages to addresses that still have no node."""
        for address, (source, channels) in self._unknown_receivers.items():
            if address not in self.addresses and "undeliverable" not in self._allow:
                message = f"{source} sent {' and '.join(channels) or 'a message'} to {address!r:.80}, but there is no such node"
                self._doubts[message] = self._hint_for(address, "undeliverable")
        for message, hint in self._doubts.items():
            if message not in self._reported:
                self._reported.add(message)
                note_doubt(message, hint=hint)

    def _hint_for(self, address: str, allow_name: str) -> str:
        """Return the hint for an address without a node: a similar address if there is one, and how to turn the report off."""
        same_but_case = [existing for existing in self.addresses if existing.casefold() == address.casefold()]
        remedy = (
            f"did you mean {same_but_case[0]}?"
            if same_but_case
            else did_you_mean(address, self.addresses, "add the node, or correct the address")
        )
        return f"{remedy} ({_allow_hint(allow_name)})"

    def _ensure_final_report(self) -> None:
        """Make sure that the final report runs when the test has passed, or in a script when Python frees the simulation or exits."""
        if self.has_end:
            return
        if self._test is not None and self.ends_with_test:
            self._test.audits[self] = None
        elif self._finalizer is None and not self.has_failed and (simulation := self._simulation()) is not None:
            self._finalizer = weakref.finalize(simulation, self._warn_of_checks_that_never_ran)

    def _hold_until_end(self, part: object) -> None:
        """Keep the simulation or one of its tasks alive, so that the verdict of the test doesn't depend on the garbage collector."""
        if self.ends_with_test and not self.has_failed:
            self._held.add(part)
            self._ensure_final_report()

    def _warn_of_checks_that_never_ran(self) -> None:
        """Give the final report of a script. It runs as a finalizer, whose errors Python ignores, so it can only warn."""
        # Python may have freed the tasks already, and then we do not know how far they came.
        started = [progress for progress in self._started if progress.role != "the task"]
        with gathering(self._during_runs) as ledger:
            self._note_always()
            unreached_code.note_progress(started, only_checks=True)
        try:
            ledger.raise_if_doubtful(runs=1)
        except DoubtfulTest as doubt:
            warnings.warn(f"{doubt.message}; {doubt.hint}", RuntimeWarning, stacklevel=1)


def _allow_hint(name: str) -> str:
    """Return the part of a hint that says how to turn a report off with `allow=name`."""
    return f"if you intend that, give allow={name!r} to the simulation or its decorator"


def _frames_of_test(frame: FrameType | None) -> list[FrameType]:
    """Return the stack frames of the test and its helpers, from `frame` up to `failure_of`. A search calls each test through `failure_of`.

    Frames of bloompy itself are left out. The result is empty if `failure_of` is not on the stack.
    """
    frames: list[FrameType] = []
    while frame is not None and frame.f_code is not failure_of.__code__:
        if not is_core_frame(frame):
            frames.append(frame)
        frame = frame.f_back
    return frames if frame is not None else []

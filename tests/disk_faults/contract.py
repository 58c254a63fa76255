"""The oracle: runs a server or a command on a failing disk, and lists how it breaks the contract in docs/recovery.md.

It judges only what a user can see: exit statuses, output, `/health`, and the data after a restart or a power failure.
Every run happens in the current directory, where only the folder `disk` fails. That folder also holds the temporary directory.
"""

from __future__ import annotations

import itertools
import os
import re
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import Protocol

from attrs import define, field, frozen

from tests.disk_faults.injection import CHANGES, Call, Fault, Journal
from tests.disk_faults.power_cut import DiskModel, Tree, differences, read_tree, write_tree
from tests.disk_faults.processes import Process, Work, must_run, run

_FALSE_BLAME = re.compile(
    r"dead.letter|RequestFailed|DataError|bad record|damaged|corrupt|malformed|hint: restore|new store|is missing|(writes|rows) are lost|is lost"
    r"|no live DataNode|is not a directory|is not the file|no such file|does not exist|doesn't exist|matches no|there is no",
    re.IGNORECASE,
)
"""Words that blame an input, or claim that sound data is damaged or missing."""
_SQLITE_REASONS = re.compile("disk I/O error|unable to open database file|readonly database|SQLite failed to read")
"""SQLite hides the errno. bloompy can find it again if the fault lasts, but otherwise has only these words."""
_ABOUT_THE_DISK = re.compile(r"disk|store|space")
_PATIENCE_S = 8.0
"""After a fault that doesn't last, a server gets this long to recover before it is enough that it reports itself unhealthy."""


@define
class Run:
    """One run of a workload, in which `fault` begins at the call with this `number`. With the number 0, the disk is sound.

    Attributes:
        breaches: how the run breaks the contract. Each text begins with the kind of breach, and details may follow a colon.
        printed: the output of the process whose disk failed.
    """

    fault: Fault
    number: int
    disk: Path = field(factory=lambda: Path.cwd() / "disk")
    breaches: list[str] = field(factory=list)
    printed: str = ""
    model: DiskModel = field(init=False)
    journal: Journal = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.model = DiskModel(self.disk)
        self.journal = Journal(self.disk)

    def start(self, work: Work, *, fails: bool = False) -> Process:
        """Start a process whose calls go into the journal and, if `fails`, meet the fault."""
        variables = self.journal.variables | {"TMPDIR": str(self.disk / "tmp")}
        if fails:
            variables["DISK_FAULT"] = self.fault.beginning_at(self.number)
        return Process(work, variables)

    def after_power_cut(self, journal_bytes: int | None = None) -> Tree:
        """Return what a power failure would leave, either now or when the journal had this size."""
        return self.model.after(self.journal.calls(journal_bytes), power_cut=True)

    def check_journal(self) -> None:
        """Check that the injector has seen every change, since the rest of the oracle depends on that."""
        if missed := differences(self.model.after(self.journal.calls(), power_cut=False), read_tree(self.disk)):
            self.breaches.append(f"the injector missed a call: {missed}")

    def check_message(self, printed: str) -> None:
        """Check the error with which a process has ended. Earlier lines of its log don't count."""
        error = re.search(r"^Error.*", printed, re.MULTILINE | re.DOTALL)
        self.breaches += self.gaps_in_message(error.group() if error else printed)

    def gaps_in_message(self, message: str) -> list[str]:
        """Return the breaches of a message, which must name a path on the failing disk, and the system's reason."""
        has_path = re.search(r"\bdisk/|/disk\b|(^|Error: |to |in |')disk(?=[:']|$)", message, re.MULTILINE)
        is_hidden = not self.fault.lasts and all(call.is_from_sqlite for call in self.journal.injected())
        has_reason = os.strerror(self.fault.error) in message or is_hidden and _SQLITE_REASONS.search(message)
        return ["no path"] * (not has_path) + ["no reason"] * (not has_reason)

    def check_output(self, printed: str) -> None:
        """Check what no output may contain, whether or not its process has failed."""
        if "Traceback (most recent call last)" in printed:
            self.breaches.append("traceback")
        if blame := next(filter(_FALSE_BLAME.search, printed.splitlines()), None):
            self.breaches.append(f"false blame: {blame[-300:]}")


class Workload(Protocol):
    can_be_killed: bool

    def prepared(self) -> AbstractContextManager[None]:
        """Fill the current directory with the files that each run begins with, and keep any servers running that the runs need."""

    def judge(self, trial: Run) -> None:
        """Run the workload, and add to the breaches of `trial`."""


class Session(Protocol):
    """A client's connection to the servers of a workload."""

    def write(self, number: int) -> None:
        """Store the value with this number, and return when the servers have acknowledged it."""

    def has(self, number: int) -> bool: ...


@frozen
class Servers:
    """Starts servers, writes through a client, and restarts them. Only the first server meets the fault.

    Attributes:
        commands: the command of each server. The first must serve `/health` at `web`.
        connect: opens a `Session`, whose calls have the given time limit in seconds.
        writes: how many values the client writes.
        earlier_writes: how many values are written before the run, by servers that are then killed.
        then: further steps of the preparation.
    """

    commands: Sequence[str]
    web: str
    connect: Callable[[float], AbstractContextManager[Session]]
    writes: int = 3
    earlier_writes: int = 0
    then: Sequence[Work] = ()
    can_be_killed = False

    @contextmanager
    def prepared(self) -> Iterator[None]:
        if self.earlier_writes:
            with running(*self.commands):
                must_run(lambda: self._write_all(range(self.earlier_writes)))
        must_run(*self.then)
        yield

    def judge(self, trial: Run) -> None:
        with ExitStack() as stack:
            others = [stack.enter_context(trial.start(command)) for command in self.commands[1:]]
            assert all(server.wait_until_listening() for server in others), [server.printed for server in others]
            server = stack.enter_context(trial.start(self.commands[0], fails=True))
            acknowledged = self._write_during_fault(trial, server) if server.wait_until_listening() else {}
            self._stop(trial, server)
            with trial.journal.paused():
                stack.close()
        if not trial.number:
            trial.check_journal()
        numbers = [*range(self.earlier_writes), *acknowledged]

        # Each run has one of three endings. The run on a sound disk has the first, which is the harshest.
        match trial.number % 3:
            case 0:
                event = "a power cut at the last acknowledgement"
                image = trial.after_power_cut(max(acknowledged.values(), default=0))
            case 1:
                event = "a power cut after the end"
                image = trial.after_power_cut()
            case _:
                if not self._restart(trial, "a restart", numbers, 900, trial.start):
                    return
                numbers.append(900)
                event = "a restart and a power cut"
                image = trial.after_power_cut()
        write_tree(trial.disk, image)
        self._restart(trial, event, numbers, 901, Process)

    def _write_during_fault(self, trial: Run, server: Process) -> dict[int, int]:
        """Write until the server has shown how it takes the fault. Return the size of the journal at each acknowledged write."""

        def cannot_store() -> bool:
            return trial.fault.lasts and any(call.kind in CHANGES for call in trial.journal.injected())

        def keep_writing() -> None:
            done = 0
            with self.connect(2.0) as session:
                for number in itertools.count(self.earlier_writes):
                    try:
                        session.write(number)
                    except Exception as error:
                        print(f"refused {number}: {type(error).__name__}: {error}")
                    else:
                        print(f"acknowledged {number} at {trial.journal.path.stat().st_size}")
                        done += 1
                    if done >= self.writes and not cannot_store():
                        return

        with Process(keep_writing) as client:

            def has_settled(accepts_unhealthy: bool) -> bool:
                return client.status is not None or accepts_unhealthy and bool(trial.journal.injected()) and self._reports_its_disk()

            is_settled = server.wait(lambda: has_settled(trial.fault.lasts), _PATIENCE_S) or server.wait(lambda: has_settled(True))
            assert client.status in (None, 0), client.printed
            if not is_settled:
                trial.breaches.append("healthy, but cannot store")
            elif server.status is None and client.status is None:
                # It is unhealthy, so its log must say why. The check may have overtaken the log, or the client's last write.
                is_explained = server.wait(lambda: client.status is not None or not trial.gaps_in_message(_logged_errors(server.printed)))
                trial.breaches += [] if is_explained else trial.gaps_in_message(_logged_errors(server.printed))
        # A client may say that it lacks a server, since that is true.
        trial.check_output(client.printed.replace("no live DataNode", "").replace("there is no", ""))
        trial.printed = "".join(f"client: {line}\n" for line in client.printed.splitlines() if line.startswith("refused"))[:1500]
        return {int(number): int(size) for number, size in re.findall(r"^acknowledged (\d+) at (\d+)\n", client.printed, re.MULTILINE)}

    def _reports_its_disk(self) -> bool:
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{self.web}/health", timeout=5).close()
        except urllib.error.HTTPError as answer:
            return bool(_ABOUT_THE_DISK.search(answer.read().decode()))
        except OSError:  # The server may be stopping.
            pass
        return False

    def _stop(self, trial: Run, server: Process) -> None:
        if server.status == 0:
            trial.breaches.append("stopped with status 0")
        server.terminate()
        if not server.wait():
            trial.breaches.append("hang")
        elif server.status > 0:
            trial.check_message(server.printed)
        trial.check_output(server.printed)
        trial.printed = server.printed + trial.printed

    def _restart(self, trial: Run, event: str, expected: Sequence[int], new: int, start: Callable[[Work], Process]) -> bool:
        """Check that the servers start on a sound disk, have the expected values, and store a new one."""
        with ExitStack() as stack:
            servers = [stack.enter_context(start(command)) for command in reversed(self.commands)]
            for server in servers:
                if not server.wait_until_listening():
                    trial.breaches.append(f"no start: after {event}: {server.printed[-600:]}")
                    return False
            status, printed = run(lambda: self._write_all([new], expected))
            if status != 0:
                trial.breaches.append(f"lost or stuck: after {event}: {printed[-400:]} {servers[-1].printed[-600:]}")
            with trial.journal.paused():
                stack.close()
        return status == 0

    def _write_all(self, numbers: Sequence[int], expected: Sequence[int] = ()) -> None:
        with self.connect(60.0) as session:
            for number in expected:
                assert session.has(number), f"value {number} is gone"
            for number in numbers:
                session.write(number)

    def check_values(self, *commands: str) -> None:
        """Assert that other servers, such as restored ones, have the values that the preparation has written."""
        with running(*commands):
            must_run(lambda: self._write_all((), range(self.earlier_writes)))


@frozen
class Command:
    """Runs a command, and runs it again on a sound disk if it fails. Then the power fails, and the result must be there.

    Attributes:
        check: fails unless the command's result is complete.
        source: the servers whose files the command needs.
        servers: the commands of servers that keep running, outside the failing disk.
        before: further steps of the preparation.
        before_each: restores what a run may have changed outside the current directory, such as the files of running servers.
        invariant: must hold after a power cut even if the command has failed. It gets the files that are left.
        can_be_killed: whether the manual says that the command can be run again after an interruption.
    """

    command: Work
    check: Work
    source: Servers | None = None
    servers: Sequence[str] = ()
    before: Sequence[Work] = ()
    before_each: Sequence[Work] = ()
    invariant: Callable[[Tree], None] | None = None
    can_be_killed: bool = False

    @contextmanager
    def prepared(self) -> Iterator[None]:
        with self.source.prepared() if self.source else ExitStack(), running(*self.servers):
            must_run(*self.before)
            yield

    def judge(self, trial: Run) -> None:
        must_run(*self.before_each)
        status, trial.printed = self._run(trial, fails=True)
        trial.check_output(trial.printed)
        if not trial.number:
            trial.check_journal()
        if self.invariant is not None:
            image = trial.after_power_cut()
            if (outcome := run(lambda: self.invariant(image)))[0] != 0:
                trial.breaches.append(f"lost: {outcome[1][-400:]}")
        if status is None:
            trial.breaches.append("hang")
        elif status > 0:
            trial.check_message(trial.printed)

        status, complaint = (0, "") if status == 0 else self._run(trial)
        if status == 0:
            write_tree(trial.disk, trial.after_power_cut())
        elif not _may_have_left_its_result(trial):
            trial.breaches.append(f"no second try: {complaint[-600:]}")
            return
        if (outcome := run(self.check))[0] != 0:
            kind = "wrong or unsynced result" if status == 0 else "no second try"
            trial.breaches.append(f"{kind}: {complaint[-600:]}{outcome[1][-400:]}")

    def _run(self, trial: Run, fails: bool = False) -> tuple[int | None, str]:
        with trial.start(self.command, fails=fails) as process:
            process.wait()
            status = process.status
            with trial.journal.paused():
                process.kill()
        return status, process.printed


def _logged_errors(printed: str) -> str:
    return "\n".join(line for line in printed.splitlines() if " ERROR " in line and "record" not in line)


def _may_have_left_its_result(trial: Run) -> bool:
    """Return whether a failed command had no way to take back a complete result, which a second try then refuses to overwrite."""

    def is_removal(call: Call) -> bool:
        return call.kind in ("unlink", "rename")

    return trial.fault.action == "kill" or trial.fault.lasts and any(map(is_removal, trial.journal.injected()))


@contextmanager
def running(*commands: str) -> Iterator[None]:
    """Keep servers running on a sound disk, and kill them at the end."""
    with ExitStack() as stack:
        for server in [stack.enter_context(Process(command)) for command in commands]:
            assert server.wait_until_listening(), server.printed
        yield

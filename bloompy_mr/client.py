"""`Client` submits MapReduce jobs to a JobTracker, and follows their progress.

To submit a job, the client checks the output directory, splits the input into map tasks, and sends the signed job to the JobTracker.
To wait for a job, it polls the job's status. Task logs come directly from the TaskTrackers.
"""

from __future__ import annotations

import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self
from weakref import WeakSet

import msgspec

from bloompy.base.human_readable_text import counted, short_repr
from bloompy.errors import WireError
from bloompy.runtime.clients.defaults import QUIET_S
from bloompy.runtime.groups.addresses import members_of
from bloompy.runtime.machine import machine_for, running_on
from bloompy.runtime.transports.addresses import check_listen_type, join_address, own_address, split_address
from bloompy_mr.credentials import cluster_secret_of, fs_secret_of, tls_in
from bloompy_mr.data.default_sizes import SPLIT_BYTES
from bloompy_mr.errors import CallFailed, FetchFailed, JobError, UnknownJob
from bloompy_mr.io.file_systems import check_reachable
from bloompy_mr.io.input_listing import check_unicode
from bloompy_mr.io.job_input import JobInput
from bloompy_mr.io.output_checks import absolute_output, check_output, cluster_mark_of, prepare_output, remove_superseded
from bloompy_mr.io.splits import PlacedSplit, Split
from bloompy_mr.jobs import jobfile, sidefiles, user_values
from bloompy_mr.jobs.job import Job, job_of
from bloompy_mr.jobs.listing_orders import LateInput
from bloompy_mr.jobs.status import OVER, JobStatus, ListedAttempt, ListedJob, ListedTracker, TaskLog
from bloompy_mr.jobs.work_interface import RenamedSideFile, Work
from bloompy_mr.tracker.tasklogs import LEFT_OUT_BYTES

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from bloompy.runtime.transports.credentials import GivenTLS, Secret
    from bloompy_mr.executor.call_dispatcher import CallDispatcher
    from bloompy_mr.jobs.rpc_client import JobTrackerRpc
    from bloompy_mr.online.early import EarlyOutput, EarlyOutputWatcher


__all__ = ["OVER", "Client", "JobStatus", "ListedAttempt", "ListedJob", "ListedTracker", "TaskLog", "prepare_output"]

_log = logging.getLogger("bloompy.client")
POLL_S = 0.01
"""The shortest pause between two polls of a job's status."""
MOST_POLL_S = 0.5
"""The longest pause between two polls."""
RESTART_S = 600.0
"""How long a client waits by default for a JobTracker that may be restarting."""
_MAX_OWN_OUTPUTS = 100
"""A client compares globs with the outputs of at most this many of its latest jobs."""
_CONNECTING = threading.Lock()
"""Keeps two threads from each creating the first connection of a client."""


class Client:
    """A connection to a JobTracker. It connects when it is first used. After `close` or its `with` block, its requests raise NodeStopped.

    Args:
        jobtracker: the address of the JobTracker, "host:port". With standbys, it is that of their group: "h1:9001,h2:9001,h3:9001".
        secret: the secret of the cluster. The client signs jobs with it. With TLS, you need no secret.
        listen: a port to receive replies at. By default, they come over the client's own connection.
        timeout_s: how long to wait for a reply, including retries.
        fs_secret: the secret of the file systems. The default is the secret of the cluster.
        quiet_s: after this time without an answer, the client logs a warning that names the server.
        user: the owner of the jobs, for fair sharing and queues. The default is the user in the certificate, or your login name.
        restart_s: how long `wait`, `run` and executors wait for a JobTracker that has stopped answering, in case it restarts.
        tls: a directory with the certificate of a user or a server, if the cluster uses TLS. The client also uses it for file systems.
        values: values that all jobs of this client carry, also those of its flows and executors. See `submit`.
    """

    def __init__(
        self,
        jobtracker: str,
        *,
        secret: Secret = None,
        listen: str | None = None,
        timeout_s: float = 10.0,
        fs_secret: Secret = None,
        quiet_s: float = QUIET_S,
        user: str | None = None,
        restart_s: float = RESTART_S,
        tls: GivenTLS = None,
        values: Mapping[str, Any] | None = None,
    ) -> None:
        self.user = user
        self.values = values
        self.secret = cluster_secret_of(secret, tls)
        self.fs_secret = fs_secret_of(fs_secret, self.secret)
        self.jobtracker = jobtracker
        self.timeout_s = timeout_s
        self.quiet_s = quiet_s
        self.restart_s = restart_s
        check_listen_type(listen or None)
        self._reply_port = listen
        self.listen = listen or own_address([jobtracker])  # An executor listens on its host.
        self._machine = machine_for(members_of(jobtracker))
        # The watchers that `wait` polls for partial results, by job number.
        self._watchers: dict[int, EarlyOutputWatcher] = {}
        # The output directories of this client's latest jobs by job number, until `wait` has seen their end.
        self._own_outputs: dict[int, str] = {}
        # The dispatchers of this client's executors. They cannot continue after the client is closed.
        self._dispatchers: WeakSet[CallDispatcher] = WeakSet()
        # The connection to the JobTracker, from its first use on.
        self._connection: JobTrackerRpc | None = None
        self._is_closed = False

    def __enter__(self) -> Self:
        if self._is_closed:
            self._connection = None
            self._is_closed = False
        self._rpc.check_open()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        dispatchers = list(self._dispatchers)
        # After an error or Ctrl-C, the calls stop at once. A cluster closes its client without passing on the error.
        is_orderly = error is None and sys.exception() is None
        try:
            if is_orderly:
                for dispatcher in dispatchers:
                    dispatcher.finish_background_calls()
        finally:
            stopped = sum(dispatcher.abandon() for dispatcher in dispatchers)
            self._is_closed = True
            self._rpc.close()
        if stopped and is_orderly:  # Nobody may ever look at their futures.
            hint = "to wait for calls, use the executor in `with`, or call its shutdown()"
            raise CallFailed(f"closing the client has stopped {counted(stopped, 'unfinished call')} of an executor", hint=hint)

    def close(self) -> None:
        """Close the connection, as the end of a `with` block does. Jobs go on."""
        self.__exit__(None, None, None)

    @property
    def _rpc(self) -> JobTrackerRpc:
        if self._connection is None:
            from bloompy_mr.jobs.rpc_client import AsyncJobTrackerRpc, JobTrackerRpc  # A small local job needs no transports.

            with running_on(self._machine):
                async_rpc = AsyncJobTrackerRpc(self.jobtracker, self.secret, self._reply_port, self.timeout_s, self.quiet_s)
            with _CONNECTING:
                self._connection = self._connection or JobTrackerRpc(async_rpc)
        return self._connection

    def _ask(self, question: str, *values: Any) -> Any:
        """Send a request to the JobTracker on the channel `question`, and return the reply."""
        self.check_running()
        return self._rpc.ask(question, *values)

    def check_running(self) -> None:
        """Raise NodeStopped if the client cannot send requests: it is closed, or its background thread is gone."""
        self._rpc.check_open()

    def submit(
        self,
        written: Any,
        inputs: Sequence[str | os.PathLike[str]] | str | os.PathLike[str],
        output: str | os.PathLike[str],
        *,
        priority: int = 0,
        user: str | None = None,
        split_bytes: int = SPLIT_BYTES,
        early: Callable[[EarlyOutput], object] | None = None,
        values: Mapping[str, Any] | None = None,
        **changes: Any,
    ) -> int:
        """Submit a job.

        Args:
            written: a `Job`, or a class or object with the methods `map`, `reduce` and so on.
            inputs: files, directories (read recursively) or globs. Each is a local path or `fs://host:port/path`.
                They must exist, unless they are the output of a job for which an `ExtensibleJobTracker` lets this one wait.
            output: the directory for the output. The output files appear together when the job has succeeded. The directory may contain
                other files, but not the output of another job.
            priority: jobs with a lower number run first.
            user: the owner of the job. The default is the user of the client.
            split_bytes: the size of the pieces into which large files are split. The default is 32 MiB, or less if slots would be idle.
            early: a function for partial results. `wait` calls it after 25, 50 and 75 % of the map tasks.
            values: your own values by name, such as {"deadline_s": 60}, for a subclass of `ExtensibleJobTracker` to read. They are added
                to those of the client. Any other JobTracker only stores them.
            changes: attributes of the job to change, such as reduces=4 or encoding="cp1252".

        Returns:
            the number of the job.

        Raises:
            JobError: something is wrong with the job, its input or its output, or the JobTracker rejects it.
            CallTimeout: the JobTracker does not answer.
        """
        job = job_of(written, **changes)
        self.check_running()
        output = absolute_output(os.fspath(output))
        input_paths = [os.fspath(inputs)] if isinstance(inputs, str | os.PathLike) else [os.fspath(path) for path in inputs]
        check_reachable([*input_paths, output], self._machine)
        with running_on(self._machine):
            old_workplaces = check_output(output, self.fs_secret)
        placed, settings = self._plan(JobInput(tuple(input_paths), split_bytes, job.input_format == "files", job.encoding), output)
        if early is not None and settings:
            raise JobError("partial results need all input now, but another job is still writing it", hint="wait for that job first")
        watcher = None
        if early is not None:
            from bloompy_mr.online.early import watcher_for

            watcher = watcher_for(job, placed, early)
        # A watcher puts the splits in random order, so that the first map tasks read a random sample of the input.
        jobid = self.submit_work(job, watcher.placed if watcher else placed, output, priority, watcher, user, values, **settings)
        with running_on(self._machine):
            remove_superseded(old_workplaces, self.jobtracker, output, self.fs_secret)
        return jobid

    def _plan(self, job_input: JobInput, output: str) -> tuple[list[PlacedSplit], dict[str, Any]]:
        """Return the splits of a job, and further settings for `submit_work`. If running jobs write some input, it is listed later."""
        slots = sum(tracker.map_slots for tracker in self.trackers())
        # Ask before listing. Otherwise a job could end between the two, and a glob would miss its output.
        pending = self._ask("ask_pending_outputs").outputs if self._takes_late_inputs() else ()
        writer_of = {output: jobid for jobid, output in pending}
        if not self._takes_late_inputs():
            self._refuse_unfinished_inputs(job_input)
        with running_on(self._machine):
            for pattern, output in job_input.outputs_at_other_addresses(list(writer_of), self.fs_secret):
                hint = "wait for that job first, or spell the address of the file system alike in both paths"
                raise JobError(f"{pattern} may include {output}, which job {writer_of[output]} is still writing", hint=hint)
            awaited = job_input.outputs_read(list(writer_of), self.fs_secret)
            if not awaited:
                placed = job_input.tasks(self.fs_secret, slots)
                job_input.refuse_earlier_results(placed, output, self.fs_secret)
                return placed, {}
            job_input.check_without(awaited, self.fs_secret)
        writers = {(writer_of[output], output) for outputs in awaited.values() for output in outputs}
        late_input = LateInput(tuple(sorted(writers)), msgspec.to_builtins(job_input.absolute()))
        # Without any map task, a JobTracker that has lost its class would let the job succeed with empty output. This one fails there.
        return [PlacedSplit(Split("", 0, 0))], {"late_input": late_input}

    def _takes_late_inputs(self) -> bool:
        return self._rpc.takes_late_inputs()

    def _refuse_unfinished_inputs(self, job_input: JobInput) -> None:
        """Raise JobError if a job of this client is still writing an input. A plain JobTracker doesn't tell the outputs of other jobs."""
        writer_of = {output: jobid for jobid, output in self._own_outputs.copy().items()}
        with running_on(self._machine):
            outputs_by_pattern = job_input.outputs_read(list(writer_of), self.fs_secret)
        running = {job.jobid for job in self.jobs() if job.status == "RUNNING"} if outputs_by_pattern else set()
        for pattern, outputs in outputs_by_pattern.items():
            for output in outputs:
                if (jobid := writer_of[output]) in running:
                    raise JobError(f"{pattern} includes {output}, which job {jobid} is still writing", hint="wait for that job first")

    def submit_work(
        self,
        job: Job | Work,
        placed: Sequence[PlacedSplit],
        output: str,
        priority: int = 0,
        watch: EarlyOutputWatcher | None = None,
        user: str | None = None,
        values: Mapping[str, Any] | None = None,
        **settings: Any,
    ) -> int:
        """Submit a job whose input is already split, and return the number of the job.

        Args:
            job: the functions to run.
            placed: the input of each map task, with the hosts that store it.
            output: the output directory, as `prepare_output` returns it; "" for a job without output.
            priority: jobs with a lower number run first.
            watch: a watcher for partial results, which `wait` then polls.
            user: the owner of the job. The default is the user of the client.
            values: your own values by name, in addition to those of the client.
            settings: further fields of `jobfile.JobSettings`.

        Raises:
            JobError: something is wrong with the job, or the JobTracker rejects it.
            CallTimeout: the JobTracker does not answer.
        """
        self.check_running()  # Otherwise the side files would stay behind.
        self._check_can_run(job, placed, output)
        identity = self.identity(user)
        settings |= self.value_settings(values)
        send_side_files = partial(sidefiles.sent, job.side_files, secret=self.fs_secret)
        early_after_maps = watch.after if watch else ()
        splits = tuple(placed_split.split for placed_split in placed)
        with running_on(self._machine):
            mark = self._workplace_mark(output)
            file = jobfile.make(job, splits, output, self.secret, send_side_files, mark, early=early_after_maps, **identity, **settings)
            try:
                hosts = tuple(placed_split.hosts for placed_split in placed)
                jobid = self.submit_file(job.name, file, hosts, job.reduce_tasks, priority, identity["user"])
            except JobError:
                # The job will never run, so remove the side files that are already in its working directory.
                with suppress(OSError):  # It must not hide why the job was rejected.
                    jobfile.output_of(file.settings, self.fs_secret).discard()
                raise
        if output:
            self._own_outputs[jobid] = output
            for old_jobid in list(self._own_outputs)[:-_MAX_OWN_OUTPUTS]:
                self._own_outputs.pop(old_jobid, None)
        if watch:
            watch.output = jobfile.output_of(file.settings, self.fs_secret)
            self._watchers[jobid] = watch
        return jobid

    def _workplace_mark(self, output: str) -> str:
        """Return the end of a workplace's name. It lets a later job for this output tell whether the workplace is still needed."""
        return cluster_mark_of(self.jobtracker, output)

    def _check_can_run(self, job: Job | Work, placed: Sequence[PlacedSplit], output: str) -> None:
        """Raise UsageError if a job mixes real and simulated things, and JobError for a path that it can't carry."""
        if isinstance(job, Work) and job.needs_real_process:
            hint = "write its steps as the functions of a Job, or run it on a LocalCluster without sim="
            self._machine.require_real(f"the job {job.name!r}, which runs shell commands or steps of mrjob,", hint)
        inputs = [piece.path for placed_split in placed for piece in placed_split.split.pieces]
        side_files = [file.path if isinstance(file, RenamedSideFile) else file for file in job.side_files]
        check_reachable([*inputs, *side_files, output], self._machine)
        for path in {*inputs, *side_files, output}:
            check_unicode(path)

    def identity(self, user: str | None = None) -> dict[str, Any]:
        """Return the owner of a job, as the fields `user` and `groups` of `jobfile.JobSettings`.

        If the client has a user's certificate, both come from that certificate. Otherwise, `groups` is None.

        Raises:
            JobError: the user is not a string, or is not the user in the certificate.
        """
        user = user or self.user
        if user and not isinstance(user, str):
            raise JobError(f"user={short_repr(user)} is not a name", hint='write user="ann"')
        tls = tls_in(self.secret)
        if tls is None or tls.user is None:
            return {"user": user or self._machine.user_name(), "groups": None}
        if user and user != tls.user.name:
            raise JobError(f"{tls.user} cannot submit a job as {user!r}", hint="name no user: the certificate says who you are")
        return {"user": tls.user.name, "groups": tls.user.groups}

    def value_settings(self, values: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Return the field `values` of `jobfile.JobSettings`, with the client's values and these. Without any values, return no field.

        Raises:
            JobError: a value cannot be sent.
        """
        plain = user_values.plain_job_values(self.values) | user_values.plain_job_values(values)
        return {"values": plain} if plain else {}

    def submit_file(
        self, name: str, file: jobfile.JobFile, hosts: tuple[tuple[str, ...], ...], reduces: int, priority: int, user: str = ""
    ) -> int:
        """Send a signed job to the JobTracker, and return the number of the job.

        `hosts` has one tuple for each map task, with the hosts that store its input.

        Raises:
            JobError: the job is too large for a message, or the JobTracker rejects it.
            CallTimeout: the JobTracker does not answer.
        """
        row = (name, self.identity(user)["user"], priority, len(hosts), reduces, hosts, file.code, file.settings, file.signature)
        try:
            reply = self._ask("submit", *row)
        except WireError as error:
            sizes = f"{len(file.code):,} bytes of code and data, {counted(len(hosts), 'map task')}"
            hint = "move large data from your functions to side_files, or use larger splits, which make fewer tasks"
            raise JobError(f"job {name!r} is too large to submit: {sizes}", hint=hint) from error
        if reply.error:
            raise JobError(f"the JobTracker rejected the job: {reply.error}")
        return int(reply.jobid)

    def executor(
        self, *, name: str = "calls", priority: int = 0, listen: str | None = None, speculate: bool = False, **unsupported: object
    ) -> Executor:
        """Return a `concurrent.futures.Executor` that runs calls on the cluster. Use it in a `with` statement.

            with client.executor() as executor:
                squares = list(executor.map(lambda x: x * x, range(100)))

        Calls that are submitted together share a job, and short ones share a map task. A call runs again only after a failure, such as
        the death of its worker. Workers fetch calls from this process, so they need no shared directory.

        A worker process serves all jobs of one executor, so it imports a library only once. It ends after 10 idle seconds. Both sides
        unpickle data only from a peer that has the secret or a certificate, either of which also encrypts the connection.

        A call runs in the working directory that your program had at `submit`, or on another machine in that with the same path. If the
        worker cannot enter it, the call runs in an empty temporary directory.

        A future can raise these errors:

        - The exception of its call, with the worker's traceback as `__cause__`. The call is not retried.
        - `JobFailed`, if the call crashes its process or exceeds a limit of tasks in four attempts. The other calls go on; those that were
          running start again. A call that takes longer than the task timeout (10 minutes) must call `alive()`.
        - `JobFailed`, if you kill the job, or if workers cannot connect to `listen`.
        - `CallFailed`, if a function, argument, result or exception cannot be pickled, or if the call leaves a file in its temporary
          working directory. If an error ends the executor's background thread, all unfinished futures raise it, too.

        You can end calls in these ways:

        - If you cancel a future, a call that has not begun never runs. A running call goes on.
        - `shutdown()`, the end of the `with` block, and the end of your program wait for all calls and their callbacks. Callbacks run one
          at a time.
        - After `shutdown(wait=False)`, the client waits for the calls when it closes, unless an exception is being raised or handled.
        - If you drop the executor without a shutdown, its calls finish, and then its threads end and its port closes.
        - If you close the client without a shutdown, it cancels waiting calls, fails running ones, and then raises `CallFailed`.

        These things differ from `ProcessPoolExecutor`:

        - Each call gets a new copy of the globals of your own modules. Installed packages keep their state. So instead of an `initializer`,
          do the setup in the function, or in an installed package under `functools.cache`.
        - The cluster's map slots set the number of workers.
        - Workers have the environment variables that the TaskTracker or `LocalCluster` had when it started.
        - Each call has the decimal context, locale and similar settings that you had at `submit`. Its changes to them end with it.
        - Workers lack your `sys.path`. Import your own modules at the top of the file, not inside the function.
        - `print` writes to the task's log, which `bloompy mr logs` shows.

        Args:
            name: the name that the executor's jobs have in the list of jobs.
            priority: jobs with a lower number run first.
            listen: the address to which workers connect, "host:port". The default is a free port of the client's own address.
            speculate: whether the JobTracker may start a slow call a second time, or move it to another machine. The first result counts.
            unsupported: arguments of `ProcessPoolExecutor`, such as `initializer`. Each raises an error that says what to do instead.

        Raises:
            ClusterError: the executor cannot listen at this address.
            ParameterError: an argument asks for a feature that only `ProcessPoolExecutor` has.
            UsageError: the cluster is simulated.
        """
        from bloompy_mr.executor.executor import ClusterExecutor
        from bloompy_mr.executor.process_pool_options import reject_process_pool_options

        reject_process_pool_options(unsupported)
        self._machine.require_real("an executor, whose futures block real threads,", "submit a Job, or use a LocalCluster without sim=")
        self.check_running()
        check_listen_type(listen or None)
        executor = ClusterExecutor(self, listen or join_address(split_address(self.listen)[0], 0), name, priority, speculate)
        self._dispatchers.add(executor.dispatcher)
        return executor

    def status(self, jobid: int) -> JobStatus:
        """Return the state of a job.

        Raises:
            UnknownJob: the JobTracker has no such job.
            CallTimeout: the JobTracker does not answer.
        """
        reply = self._ask("ask_status", jobid)
        if reply.status == "UNKNOWN":
            hint = "bloompy mr jobs lists all jobs; `bloompy mr jobtracker` without --store forgets them when it restarts"
            raise UnknownJob(f"the JobTracker has no job {jobid}", hint=hint)
        # The reply begins with client, jobtracker and reqid. Its other columns are the fields of `JobStatus`, in order.
        *columns, attempts, counters = tuple(reply)[3:]
        values: list[Any] = [*columns, dict(attempts), dict(counters)]
        return JobStatus(*values)

    def wait(self, jobid: int, progress: Callable[[JobStatus], object] | None = None, timeout_s: float | None = None) -> JobStatus:
        """Wait until a job has succeeded, and return its final status.

        If the job cannot continue, for example without a TaskTracker, the client logs a warning that says why.

        Args:
            jobid: the number of the job.
            progress: a function to call with the status, several times a second.
            timeout_s: how long to wait. The job continues after that.

        Raises:
            JobFailed: the job failed, or somebody killed it. The message has the traceback of your code.
            TimeoutError: the job has not finished in time.
            CallTimeout: the JobTracker has not answered for `restart_s`.
            UnknownJob: the JobTracker has restarted without a store.
        """
        with self.patiently(timeout_s):
            return self._wait(jobid, progress, timeout_s)

    def patiently(self, timeout_s: float | None = None) -> AbstractContextManager[None]:
        """Return a context manager that lets requests outlast a restart of the JobTracker.

        Inside the `with` block, this thread's requests wait up to `restart_s` for an answer.

        Args:
            timeout_s: after this many seconds in the `with` block, requests have their usual timeout again.
        """
        self.check_running()
        return self._rpc.patiently(self.restart_s, timeout_s)

    def _wait(self, jobid: int, progress: Callable[[JobStatus], object] | None, timeout_s: float | None) -> JobStatus:
        """Poll the status of a job until it ends. See `wait` for the result and the errors."""
        start_time = self._machine.monotonic()
        deadline = None if timeout_s is None else start_time + timeout_s
        next_obstacle_check = start_time + QUIET_S
        obstacle = ""
        watcher = self._watchers.get(jobid)
        submit_time = None
        while True:
            status = self.status(jobid)
            if submit_time not in (None, status.submit):
                raise UnknownJob(f"the JobTracker has lost job {jobid}, and has given its number to another job", hint="submit it again")
            submit_time = status.submit
            if watcher:
                with running_on(self._machine):
                    watcher.poll()
            if progress is not None:
                progress(status)
            if status.over:
                self._watchers.pop(jobid, None)
                self._own_outputs.pop(jobid, None)
            if status.status == "SUCCEEDED":
                if watcher:
                    watcher.end()
                return status
            if status.over:
                raise status.failure()
            if self._machine.monotonic() > next_obstacle_check:
                previous_obstacle = obstacle
                obstacle = self.obstacle(status)
                next_obstacle_check = self._machine.monotonic() + QUIET_S
                if obstacle and obstacle != previous_obstacle:
                    _log.warning("job %d is waiting: %s", jobid, obstacle)
            if deadline is not None and self._machine.monotonic() > deadline:
                reason = f": {obstacle}" if obstacle else ""
                raise TimeoutError(f"job {jobid} has not finished after {timeout_s:g} s{reason}")
            if deadline is None:
                self._machine.check_wait(start_time, f"job {jobid} ({obstacle})" if obstacle else f"job {jobid}")
            # The pause grows with the time waited so far. So a short job returns promptly, and a long one causes few requests.
            waited_s = self._machine.monotonic() - start_time
            self._wait_before_next_poll(jobid, min(MOST_POLL_S, POLL_S + waited_s / 10))

    def _wait_before_next_poll(self, jobid: int, pause_s: float) -> None:
        """Sleep between two polls of a job. A client in the JobTracker's process overrides this, to wake up when the job ends."""
        self._machine.sleep(pause_s)

    def obstacle(self, status: JobStatus) -> str:
        """Return why a job cannot run on the current TaskTrackers, or "" if it can.

        A job that only waits for other jobs to free their slots has no obstacle.
        """
        if status.over or status.attempts.get("RUNNING"):
            return ""
        trackers = self.trackers()
        if not trackers:
            return f"no TaskTracker is connected to the JobTracker at {self.jobtracker}"
        if status.maps_done < status.maps and not any(tracker.map_slots for tracker in trackers):
            return "no TaskTracker has a slot for map tasks"
        if status.reduces_done < status.reduces and not any(tracker.reduce_slots for tracker in trackers):
            return "no TaskTracker has a slot for reduce tasks"
        return ""

    def run(
        self,
        written: Any,
        inputs: Sequence[str | os.PathLike[str]] | str | os.PathLike[str],
        output: str | os.PathLike[str],
        *,
        progress: Callable[[JobStatus], object] | None = None,
        **options: Any,
    ) -> JobStatus:
        """Submit a job, wait until it has succeeded, and return its final status. Ctrl-C kills the job.

        `written` is the job, `inputs` are its input files, and `output` is its output directory. `options` are passed to `submit`.
        `progress` is called with the status several times a second. This method raises the same errors as `submit` and `wait`.
        """
        jobid = self.submit(written, inputs, output, **options)
        try:
            return self.wait(jobid, progress)
        except KeyboardInterrupt:
            self.kill(jobid)
            raise

    def kill(self, jobid: int) -> None:
        """Stop a job and all its tasks.

        Raises:
            UnknownJob: the JobTracker has no such job.
            JobError: a rule of your JobTracker has failed for this request, so the job goes on.
        """
        if not self._ask("kill_job", jobid).known:
            raise UnknownJob(f"the JobTracker has no job {jobid}", hint="bloompy mr jobs lists all jobs")

    def set_priority(self, jobid: int, priority: int) -> None:
        """Change the priority of a running job.

        Raises:
            UnknownJob: no job with this number is running.
            JobError: a rule of your JobTracker has failed for this request, so the priority stays.
        """
        if not self._ask("set_priority", jobid, priority).known:
            raise UnknownJob(f"job {jobid} is not running", hint="bloompy mr jobs lists all jobs")

    def call(self, name: str, argument: Any = None, *, returns: Any = Any) -> Any:
        """Call a request or query that your subclass of `ExtensibleJobTracker` declares, and return its result.

        For example, write `client.call("usage", "ann")`. A request takes effect once, even if the client has to resend it.

        Args:
            name: the name in the class keyword `requests` or `queries`.
            argument: a value of the type that the class declares there.
            returns: the type of the result, such as `Bill` or `tuple[Bill, ...]`. Without it, you get plain data: a data class
                becomes a mapping, a set or a row becomes a tuple, and an enum becomes its value.

        Raises:
            JobError: there is no such call, a value does not fit its type, you may not make the call, or a rule has filled `call_error`.
                Also if a rule has failed for the call, which has then changed nothing.
            CallTimeout: the JobTracker does not answer, or is not an `ExtensibleJobTracker`.
            WireError: the argument or the result does not fit into a message.
        """
        if not isinstance(name, str):
            raise JobError(f"{short_repr(name)} is not the name of a call", hint="give a name from requests= or queries= of your class")
        reply = self._ask("extension_call", name, user_values.encoded(argument))
        if reply.error:
            raise JobError(f"the call {name!r} failed at the JobTracker: {reply.error}")
        return user_values.call_result(name, reply.result, returns)

    def jobs(self) -> list[ListedJob]:
        """List the jobs of the JobTracker. A client with a user's certificate gets only the jobs of that user."""
        return [ListedJob(*row) for row in self._ask("ask_jobs").jobs]

    def attempts(self, jobid: int) -> list[ListedAttempt]:
        """List the attempts of a job: which task ran on which TaskTracker, and how it ended."""
        attempts = []
        for *columns, reason in self._ask("ask_attempts", jobid).attempts:
            attempt = ListedAttempt(*columns)
            attempt.reason = reason
            attempts.append(attempt)
        return attempts

    def logs(self, jobid: int, *, task: int | None = None, follow: bool = False) -> Iterator[TaskLog]:
        """Yield what the tasks of a job printed and logged. TaskTrackers keep only the end of a long log.

        Args:
            jobid: the number of the job.
            task: show only the attempts of this task.
            follow: continue until the job has finished.

        Raises:
            UnknownJob: the JobTracker has no such job.
        """
        # Import here, so that callers who never read logs do not have to load this module.
        from bloompy_mr.data.shuffle_transfer import ShuffleFetcher

        with running_on(self._machine):
            fetcher = ShuffleFetcher(self.secret)
        start_time = self._machine.monotonic()
        # For each attempt, by (taskid, n), how many bytes of its log have been yielded.
        offsets = dict[tuple[int, int], int]()
        # The attempts that have ended, and whose logs have been yielded in full.
        finished_attempts = set[tuple[int, int]]()
        # The data addresses not to ask again. The JobTracker gives "" for a TaskTracker that it has lost.
        unreachable_addresses = {""}
        try:
            while True:
                # Read the status before the logs, so that the last round includes everything up to the end of the job.
                is_over = self.status(jobid).over
                for taskid, n, kind, tracker, state, address in self._ask("ask_logs", jobid).logs:
                    if (taskid, n) in finished_attempts or task not in (None, taskid) or address in unreachable_addresses:
                        continue
                    try:
                        log_reply = fetcher.log(address, jobid, taskid, n)
                    except FetchFailed as error:
                        cause = error.__cause__ or error
                        _log.warning("cannot get logs from the TaskTracker at %s, whose data port must be reachable: %s", address, cause)
                        unreachable_addresses.add(address)
                        continue
                    text, offsets[taskid, n] = log_text_after(offsets.get((taskid, n), 0), log_reply)
                    if text:
                        yield TaskLog(taskid, n, kind, tracker, text)
                    if state != "RUNNING":
                        finished_attempts.add((taskid, n))
                if is_over or not follow:
                    return
                self._machine.check_wait(start_time, f"the end of the logs of job {jobid}")
                self._machine.sleep(MOST_POLL_S)
        finally:
            fetcher.close()

    def trackers(self) -> list[ListedTracker]:
        """List the live TaskTrackers."""
        return [ListedTracker(*row) for row in self._ask("ask_trackers").trackers]


def log_text_after(offset: int, log_reply: bytes) -> tuple[str, int]:
    """Return the text of an attempt's log after its first `offset` bytes, and the offset for the next call.

    A TaskTracker keeps only the end of a long log. So its `log_reply` begins with the number of bytes that it has dropped, followed by
    the rest of the log. If it has dropped bytes after `offset`, the text begins with a line that says how many.
    """
    dropped_bytes = int.from_bytes(log_reply[:LEFT_OUT_BYTES], "big")
    log_tail = log_reply[LEFT_OUT_BYTES:]
    text = log_tail[max(offset - dropped_bytes, 0) :].decode("utf-8", "replace")
    if dropped_bytes > offset:
        text = f"({dropped_bytes - offset} bytes omitted)\n{text}"
    return text, max(dropped_bytes + len(log_tail), offset)

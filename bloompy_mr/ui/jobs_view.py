"""Builds the data for the Jobs view of the cluster's web page: which attempt ran where and when, and why tasks got speculative attempts.

The data comes from the JobTracker's collections (see `bloompy_mr.rules`). `read(name)` returns a collection as a dict from key to row,
and rows are plain tuples.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache, lru_cache
from itertools import chain, count, islice
from math import inf, isfinite
from statistics import median
from typing import Any

import msgspec

from bloompy.inspection.ui.derivation_builder import rules_of
from bloompy.inspection.ui.query_params import number
from bloompy.runtime.explainer.page_data import Read
from bloompy_mr.io.splits import Split
from bloompy_mr.jobs.client_protocol import ANSWERED, WAITING
from bloompy_mr.jobs.failure_messages import shortened
from bloompy_mr.rules.short_jobs import LateForShortJobs
from bloompy_mr.ui.speculation_savings import saved_s

# Positions of columns. The first three columns of `attempt`, `ended` and `progress` are the key: (job, task, attempt number).
_JOBID = 0
_KIND = 3  # in `attempt`
_START = 6  # in `attempt`
_FINISH = 4  # in `ended`
_PHASE = 4  # in `progress`

WINDOW = 40
"""The maximum number of jobs in a list."""
BARS = 400
"""The maximum number of attempts shown. If there are more, we prefer the tasks that got a speculative attempt."""
LOOKED_AT = 5_000
"""To find a job's attempts, we first search only this many of the newest attempts."""
ERROR_CHARACTERS = 400_000
"""The errors of the shown attempts share this many characters equally. An error that exceeds its share loses its middle."""


def jobs(read: Read, given: Mapping[str, str]) -> dict[str, Any]:
    """Return the data of the Jobs view.

    Args:
        read: returns the rows of a collection, by key.
        given: the query parameters. "job" selects the job to show; the default is the newest. If "brief" is present, the result omits the
            details of the selected job.

    Returns:
        A dict with these keys. With "brief", it has only the first four.

        - "time": the JobTracker's current time.
        - "jobs": the newest jobs, newest first.
        - "total", "running": the numbers of all jobs and of running jobs.
        - "job": the selected job, or None if there are no jobs.
        - "trackers": the host of each TaskTracker, by name.
        - "attempts": the job's attempts, and other jobs' attempts that ran at the same time (see `_attempt`).
          Each attempt also has the key "early", which lists its partial results as (number of map tasks covered, time).
        - "of": the total number of the job's attempts, which may be more than are shown.
        - "input": the path, number of files and size of the job's input (see `input_of`).
        - "steps": a flow is a dataflow program that runs as several jobs. If the job is part of a flow, this lists all jobs of the same
          run. Each entry names the collections that its job computes.
        - "slower": the TaskTrackers that were slow in this job, and by what factor (see `_slow_trackers`).
        - "unaided": when the job would have ended without speculative attempts (see `_end_without_speculation`).
        - "rules": the rules that start speculative attempts, if a speculative attempt is shown.
    """
    # Cache the reads, because they are expensive when the page shows an earlier moment of a simulation.
    read = cache(read)
    listed = [_job(read, row) for row in islice(reversed(read("job").values()), WINDOW)]  # type: ignore[call-overload]  # it is a dict
    view: dict[str, Any] = {"time": _now(read), "jobs": listed, "total": len(read("job")), "running": len(read("active"))}
    if "brief" in given:
        return view
    job = listed[0] if listed else None
    if selected := read("job").get(number(given, "job")):
        job = _job(read, selected)
    hosts = {name: host for name, (_, _, host, *_) in read("tracker").items()}
    view |= {"job": job, "attempts": [], "trackers": hosts}
    if job is not None:
        view |= _job_details(read, job)
    return view


def small_jobs(read: Read, given: Mapping[str, str]) -> dict[str, Any]:
    """Return the data of `jobs` for a `BoomJobTracker`. The tables that it lacks count as empty."""
    return jobs(lambda name: {} if name in ("flow", "answered", "slowness", "waited", "silent") else read(name), given)


def _job_details(read: Read, job: Mapping[str, Any]) -> dict[str, Any]:
    """Return the entries of the view that describe the selected job."""
    jobid = job["id"]
    details: dict[str, Any] = {"input": None}
    if code_row := read("job_code").get(jobid):
        _, _, settings, _ = code_row
        details["input"] = input_of(settings)
    details["steps"] = _steps(read, jobid)
    partial_results = _partial_results(read, jobid)
    attempts = [_attempt(read, row) | {"early": partial_results.get(row[:3], [])} for row in _attempts_to_show(read, job)]
    attempts.sort(key=lambda attempt: (attempt["start"], attempt["job"], attempt["task"]))
    with_errors: list[dict[str, Any]] = [attempt for attempt in attempts if attempt["error"]]
    for attempt in with_errors:
        attempt["error"] = shortened(attempt["error"], ERROR_CHARACTERS // len(with_errors))
    details["attempts"] = attempts
    if len(attempts) == BARS:
        # The list may have been cut off, so use the JobTracker's own counts.
        state_rows = (read("states").get((jobid, state)) for state in ("RUNNING", "SUCCEEDED", "FAILED", "KILLED"))
        details["of"] = sum(attempt_count for _, _, attempt_count in filter(None, state_rows))
    else:
        details["of"] = sum(attempt["job"] == jobid for attempt in attempts)
    details["slower"] = _slow_trackers(attempts, jobid)
    details["unaided"] = _end_without_speculation(read, job)
    details["rules"] = rules_of(LateForShortJobs, "slow") if any(attempt["slow"] for attempt in attempts) else ()
    return details


def _now(read: Read) -> float:
    """Return the time on the JobTracker's clock.

    This is the arrival time of the last heartbeat. If there are no TaskTrackers, it is the time when the last job ended.
    """
    last_heartbeat = max((time for _, time in read("last_seen").values()), default=0.0)
    return last_heartbeat or max((finish for _, _, finish, _ in read("over").values()), default=0.0)


def _job(read: Read, row: tuple[Any, ...]) -> dict[str, Any]:
    """Describe a row of the table `job` for the page. "done" is the number of finished map and reduce tasks."""
    jobid, name, user, _, submit, maps, reduces = row
    _, status, finish, error = read("over").get(jobid) or (jobid, "RUNNING", None, "")
    finished_rows = (read("finished").get((jobid, kind)) for kind in ("map", "reduce"))
    done = sum(tasks for _, _, tasks in filter(None, finished_rows))
    return {
        "id": jobid, "name": name, "user": user, "status": status, "start": submit, "end": finish, "error": error,
        "maps": maps, "reduces": reduces, "done": done,
    }  # fmt: skip


def _end_without_speculation(read: Read, job: Mapping[str, Any]) -> dict[str, float | None] | None:
    """Estimate when a successful job would have ended without its speculative attempts, and return {"end": time}.

    The time is None if a slow attempt made no progress at all. The whole result is None if there is no estimate.
    """
    saved = saved_s(read, job["id"], job["maps"], job["reduces"]) if job["status"] == "SUCCEEDED" else None
    if saved is None:
        return None
    return {"end": job["end"] + saved if isfinite(saved) else None}


def _steps(read: Read, jobid: int) -> list[dict[str, Any]]:
    """Return the jobs that belong to the same run of a flow as this job, oldest first.

    Only the last `WINDOW` jobs are returned. Return [] if the job is not part of a flow.
    """
    flows = read("flow")
    if jobid not in flows:
        return []
    _, job_run, _ = flows[jobid]
    newest_first = reversed(flows.values())  # type: ignore[call-overload]  # it is a dict
    steps = ((step_id, fills) for step_id, run, fills in newest_first if run == job_run)
    return [_job(read, read("job")[step_id]) | {"fills": fills} for step_id, fills in islice(steps, WINDOW)][::-1]


def _partial_results(read: Read, jobid: int) -> dict[tuple[Any, ...], list[tuple[int, float]]]:
    """Return the partial results of a job by attempt, each as (number of map tasks covered, time)."""
    by_attempt: dict[tuple[Any, ...], list[tuple[int, float]]] = {}
    for job, taskid, n, phase, time in read("answered").values():
        if job == jobid:
            by_attempt.setdefault((job, taskid, n), []).append((int(phase.removeprefix(ANSWERED)), time))
    return {attempt: sorted(results) for attempt, results in by_attempt.items()}


def _attempts_to_show(read: Read, job: Mapping[str, Any]) -> Iterator[tuple[Any, ...]]:
    """Return at most `BARS` rows of the table `attempt`, leaving out commit tasks and attempts that have not started.

    First come all attempts of the tasks that got a speculative attempt. Then come the job's other attempts.
    Last come the attempts of other jobs that ran at the same time.
    """
    attempts = read("attempt")
    jobid = job["id"]
    latest = list(islice(reversed(attempts.values()), LOOKED_AT))  # type: ignore[call-overload]  # it is a dict
    # The attempts of an old job are not among the newest attempts, so we must scan the whole table.
    if len(attempts) > len(latest) and not any(row[_JOBID] == jobid for row in latest):
        latest = [row for row in attempts.values() if row[_JOBID] == jobid]
    ended = read("ended")
    job_end = job["end"] or inf

    def overlaps_job(row: tuple[Any, ...]) -> bool:
        key = row[:3]
        return bool(row[_START] <= job_end and (key not in ended or ended[key][_FINISH] > job["start"]))

    speculated = _attempts_of_speculated_tasks(read, jobid)
    of_job = (row for row in latest if row[_JOBID] == jobid)
    of_other_jobs = (row for row in latest if row[_JOBID] != jobid and overlaps_job(row))
    candidates = chain(speculated, of_job, of_other_jobs)
    distinct = dict.fromkeys(row for row in candidates if row[_KIND] != "commit" and not _is_waiting(read, row))
    return islice(distinct, BARS)


def _attempts_of_speculated_tasks(read: Read, jobid: int) -> Iterator[tuple[Any, ...]]:
    """Find the job's tasks that got a speculative attempt for being slow, and yield all their attempts."""
    attempts = read("attempt")
    for taskid in dict.fromkeys(task for job, task, *_ in read("slowness").values() if job == jobid):
        for n in count():
            if (row := attempts.get((jobid, taskid, n))) is None:
                break
            yield row


def _is_waiting(read: Read, row: tuple[Any, ...]) -> bool:
    """Return whether an attempt has not started, because its TaskTracker has had no free slot for it."""
    progress = read("progress").get(row[:3])
    return progress is not None and progress[_PHASE] == WAITING


def _attempt(read: Read, row: tuple[Any, ...]) -> dict[str, Any]:
    """Describe a row of the table `attempt` for the page.

    "asked" is when the JobTracker assigned the attempt, and "start" is when the attempt got a slot.
    "number" is the task's number among the map or reduce tasks. "second" says whether the attempt is speculative.
    For a speculative attempt, "slow" describes the attempt that was too slow: [its number, its progress, its estimated seconds left].
    """
    jobid, taskid, n, kind, tracker, _, assigned_at, is_speculative = row
    key = jobid, taskid, n
    _, _, _, state, end, error = read("ended").get(key) or (*key, "RUNNING", None, "")
    _, _, _, partition = read("task")[jobid, taskid]
    progress = 0.0
    if progress_row := read("progress").get(key):
        *_, progress = progress_row
    start = assigned_at
    if waited_row := read("waited").get(key):
        *_, waited_until = waited_row
        start = max(assigned_at, waited_until)
    slow = None
    if is_speculative and (slowness_row := read("slowness").get((jobid, taskid, assigned_at))):
        *_, slow_n, slow_progress, time_left = slowness_row
        slow = [slow_n, slow_progress, time_left if isfinite(time_left) else None]
    return {
        "job": jobid, "task": taskid, "n": n, "kind": kind, "number": partition, "tracker": tracker,
        "asked": assigned_at, "start": start, "end": end, "state": state, "error": error,
        "second": is_speculative, "progress": progress, "slow": slow,
    }  # fmt: skip


def _slow_trackers(attempts: list[dict[str, Any]], jobid: int) -> list[tuple[str, float]]:
    """Return (name, slowdown) for each TaskTracker that was slow in this job.

    A TaskTracker counts as slow if one of its attempts caused a speculative attempt.

    The slowdown is the projected duration of a slow attempt, divided by the median duration of successful attempts of its kind.
    With several slow attempts on one TaskTracker, the median slowdown is returned.
    """
    of_job = {(attempt["task"], attempt["n"]): attempt for attempt in attempts if attempt["job"] == jobid}
    durations_by_kind: dict[str, list[float]] = {}
    for attempt in of_job.values():
        if attempt["state"] == "SUCCEEDED":
            durations_by_kind.setdefault(attempt["kind"], []).append(attempt["end"] - attempt["start"])
    maps_end = max((attempt["end"] or inf for attempt in of_job.values() if attempt["kind"] == "map"), default=0.0)
    slowdowns_by_tracker: dict[str, list[float]] = {}
    for attempt in of_job.values():
        if not attempt["slow"] or attempt["kind"] not in durations_by_kind:
            continue
        slow_n, slow_progress, _ = attempt["slow"]
        slow = of_job.get((attempt["task"], slow_n))
        # A reduce attempt that started before the maps ended had to wait for them. So its duration says nothing about its TaskTracker.
        if slow is not None and slow_progress > 0 and (attempt["kind"] == "map" or slow["start"] >= maps_end):
            projected_s = (attempt["start"] - slow["start"]) / slow_progress
            usual_s = max(median(durations_by_kind[attempt["kind"]]), 1e-9)
            slowdowns_by_tracker.setdefault(slow["tracker"], []).append(projected_s / usual_s)
    return [(tracker, median(slowdowns)) for tracker, slowdowns in sorted(slowdowns_by_tracker.items())]


class _InputSettings(msgspec.Struct):
    """The part of `jobfile.JobSettings` that names the input files."""

    splits: tuple[Split, ...] = ()


# The result is cached because the web page requests it twice a second, and a job may have 100,000 splits.
@lru_cache(maxsize=4)
def input_of(settings: bytes) -> dict[str, Any] | None:
    """Return the input of a job as {path, files, bytes}, or None if the job's settings name no files.

    "path" is the only input file, or the directory that contains all input files. It is "" if the files are in several file systems.
    """
    try:
        splits = msgspec.json.decode(settings, type=_InputSettings).splits
    except msgspec.MsgspecError:  # Simulated jobs have no splits, and newer clients may encode them differently.
        return None
    pieces = [piece for split in splits for piece in split.pieces if piece.path]
    paths = list({piece.path for piece in pieces})
    return {"path": _common(paths), "files": len(paths), "bytes": sum(piece.length for piece in pieces)} if paths else None


def _common(paths: list[str]) -> str:
    """Return the only path, or else the deepest directory that contains all paths, or "" if there is none."""
    if len(paths) == 1:
        return paths[0]
    directory = ""
    for names in zip(*(path.split("/")[:-1] for path in paths), strict=False):
        if len(set(names)) > 1:
            break
        directory += f"{names[0]}/"
    return "" if directory.endswith("://") else directory

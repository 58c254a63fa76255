"""The messages between clients, the JobTracker and the TaskTrackers ("trackers" for short).

A job consists of tasks. Its map tasks have the numbers 0 to maps - 1, and its reduce tasks have the numbers that follow.
An attempt is one run of a task. It is identified by (jobid, taskid, n), where n counts the attempts of the task from 0.
"""

from __future__ import annotations

from bloompy import Bloom, channel
from bloompy_mr.jobs.client_protocol import QUESTIONS


class Messages(Bloom):
    """The channels of MapReduce. The column marked @ is the receiver.

    Any message may get lost. Clients resend a request after a timeout, and trackers repeat their reports with each heartbeat.
    """

    __batch__ = "all"

    # --- Clients and the JobTracker. `QUESTIONS` has the columns. A reply repeats the `client` and `reqid` of its request.

    # A client submits a job: its signed code and settings, its numbers of map and reduce tasks, and the hosts that store each map's input.
    submit = channel(QUESTIONS["submit"])
    # The number of the new job, or the reason why the JobTracker has rejected it.
    submitted = channel(QUESTIONS["submitted"])
    # A client asks to kill a job.
    kill_job = channel(QUESTIONS["kill_job"])
    # The reply to `kill_job`. `known` is False if there is no such job.
    job_killed = channel(QUESTIONS["job_killed"])
    # A client changes the priority of a job.
    set_priority = channel(QUESTIONS["set_priority"])
    # The reply to `set_priority`. `known` is False if no such job is running.
    priority_set = channel(QUESTIONS["priority_set"])
    # A client asks for the status of a job.
    ask_status = channel(QUESTIONS["ask_status"])
    # The status, progress and counters of a job.
    job_status = channel(QUESTIONS["job_status"])
    # A client asks for the list of jobs.
    ask_jobs = channel(QUESTIONS["ask_jobs"])
    # All jobs that the client may see.
    job_list = channel(QUESTIONS["job_list"])
    # A client asks for the attempts of a job.
    ask_attempts = channel(QUESTIONS["ask_attempts"])
    # All attempts of the job, each with its tracker and its state.
    attempt_list = channel(QUESTIONS["attempt_list"])
    # A client asks where the logs of a job are.
    ask_logs = channel(QUESTIONS["ask_logs"])
    # For each attempt of the job, the address at which its tracker serves the log. The logs themselves stay at the trackers.
    log_list = channel(QUESTIONS["log_list"])
    # A client asks for the list of trackers.
    ask_trackers = channel(QUESTIONS["ask_trackers"])
    # All live trackers, with their hosts and slots.
    tracker_list = channel(QUESTIONS["tracker_list"])

    # --- From a tracker to the JobTracker. `seq` numbers the messages, so that the JobTracker can tell which one is newest.

    # The tracker is alive. `incarnation` changes each time it starts. It serves map output and logs at `data_address`.
    heartbeat = channel(
        "@jobtracker: str, tracker: str, seq: int -> incarnation: str, host: str, data_address: str, map_slots: int, reduce_slots: int"
    )
    # The state of an attempt: RUNNING, DONE (its work is finished), COMMITTED (its output is in place) or FAILED.
    # `phase` says what the attempt is doing, and `progress` goes from 0 to 1.
    report = channel(
        "@jobtracker: str, tracker: str, jobid: int, taskid: int, n: int, seq: int -> "
        "state: str, phase: str, progress: float, counters: tuple, error: str"
    )
    # The reduce attempt (`reduce_taskid`, `reduce_n`) could not fetch the output of the map attempt (`taskid`, `n`).
    fetch_failure = channel("@jobtracker: str, tracker: str, jobid: int, taskid: int, n: int, reduce_taskid: int, reduce_n: int, seq: int")
    # The tracker has an attempt of this job, but lacks the job's code.
    ask_job_file = channel("@jobtracker: str, tracker: str, jobid: int")
    # A request for the locations of all finished maps' output. No tracker sends it, but the input logs of 0.2.0 may contain it.
    ask_map_outputs = channel("@jobtracker: str, tracker: str, jobid: int")
    # The tracker runs a reduce task of this job, and asks for the locations of the output of the maps in the bitmap (`task_bitmaps.py`).
    ask_missing_outputs = channel("@jobtracker: str, tracker: str, jobid: int, bitmap: tuple[tuple[int, int], ...]")

    # --- From the JobTracker to a tracker

    # Run this attempt. `partition` is the task's number among the tasks of its `kind`, and `maps` is the job's number of map tasks.
    launch = channel("@tracker: str, jobid: int, taskid: int, n: int -> kind: str, partition: int, maps: int")
    # The code and the settings of a job, with their signature. Private columns are hidden in recordings.
    job_file = channel("@tracker: str, jobid: int -> code: bytes = private, settings: bytes, signature: bytes = private")
    # The output of this map attempt can be fetched at `data_address`.
    map_output = channel("@tracker: str, jobid: int, taskid: int, n: int -> data_address: str")
    # This attempt may commit its output.
    commit = channel("@tracker: str, jobid: int, taskid: int, n: int")
    # This attempt has ended in `state`, so stop reporting it. Unless it has SUCCEEDED, kill it and delete its output.
    release = channel("@tracker: str, jobid: int, taskid: int, n: int -> state: str")
    # This job has ended, so delete its code and its files.
    forget_job = channel("@tracker: str, jobid: int")

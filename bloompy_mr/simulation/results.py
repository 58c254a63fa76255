"""The results of a simulation, for each job and each attempt."""

from __future__ import annotations

from attrs import field, frozen

from bloompy_mr.simulation.simulation_inputs import SimulatedJob


@frozen
class AttemptResult:
    """An attempt that got a slot.

    Attributes:
        task: the number of the task in its job; maps come first.
        n: counts the attempts of a task from 0.
        kind: "map" or "reduce".
        tracker: the name of the TaskTracker.
        start_s, end_s: seconds since the job was submitted.
        succeeded: whether the attempt finished first. If not, it was killed or died with its tracker.
        speculative: whether the JobTracker started it while another attempt of the task was running.
        near: whether a map ran on a tracker that has its input; None if the input has no location.
    """

    task: int
    n: int
    kind: str
    tracker: str
    start_s: float
    end_s: float
    succeeded: bool
    speculative: bool
    near: bool | None


@frozen
class JobResult:
    """A job that has ended.

    Attributes:
        job: the job as it was given.
        jobid: its number at the JobTracker.
        status: SUCCEEDED, unless a policy ended it as FAILED or KILLED. A job that a subclass did not admit is REJECTED, with number 0.
        took_s: seconds from its submission to its end.
        attempts: the job's attempts, in the order in which they started.
        error: why the job did not succeed, or "".
    """

    job: SimulatedJob
    jobid: int
    status: str
    took_s: float
    attempts: tuple[AttemptResult, ...] = field(repr=False)
    error: str = field(default="", repr=False)

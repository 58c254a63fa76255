"""Runs the one job of `bloompy mr run` on this machine, and starts a cluster only if the job needs one.

Loading a JobTracker takes several times as long as a small job. But as long as no attempt fails, a JobTracker has nothing to decide on
one machine: each task runs once, with the maps before the reduces. So a small job begins in a plain worker pool, which enforces the limits
and keeps the logs just as it does for a TaskTracker. At the first failure, a cluster takes over that pool with all that has happened in
it, and the JobTracker's rules decide about retries as they always do.

- `client` chooses between the two ways. Begin here.
- `first_attempts` has the pool.
- `takeover` has the cluster that adopts it.
"""

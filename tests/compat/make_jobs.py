"""Saves a job of each kind, as the client of an earlier release submits it. `test_kept_jobs.py` runs them again.

    PYTHONPATH=RELEASE:. python -P tests/compat/make_jobs.py tests/compat/jobs/COMMIT.tar.xz

`RELEASE` has the packages from `git archive COMMIT`. A second argument can name other sources for the client alone.
Run it with the version of Python that CI uses, because the jobs contain bytecode.

The archive has a folder for each job: the three parts of its `JobFile`, the files `before` it began, and its `output`.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Any

from bloompy_mr import TaskTracker
from bloompy_mr.jobs.jobfile import settings_of
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker

SECRET = b"a secret of the tests"
WORK = Path("/tmp/kept-jobs-00000000")
"""The jobs contain this path. A test replaces it with another one of the same length."""


def save_jobs(saved: Path, client_sources: list[str]) -> None:
    program = make_jobtracker(secret=SECRET)

    def save_job(job: Any) -> None:
        folder = saved / f"{job.jobid:02}"
        # Another process may be creating the lock file of a temporary directory, whose draft `owners.*` vanishes at once.
        shutil.copytree(WORK, folder / "before", ignore=shutil.ignore_patterns("__pycache__", "owners.*"))
        for part in ("code", "settings", "signature"):
            (folder / part).write_bytes(getattr(job, part))

    def save_output(ending: Any) -> None:
        folder = saved / f"{ending.jobid:02}"
        if output := settings_of((folder / "settings").read_bytes()).output:
            shutil.copytree(output, folder / "output")

    # The JobTracker answers nobody during a callback, so the files stand still.
    program.job_code.on_insert(save_job)
    program.over.on_insert(save_output)
    paths = os.pathsep.join([*client_sources, *(os.path.abspath(path) for path in os.environ["PYTHONPATH"].split(os.pathsep))])
    environment = {**os.environ, "PYTHONPATH": paths, "TMPDIR": str(WORK), "USER": "ann", "LOGNAME": "ann"}
    with jobtracker_node(program, "127.0.0.1:0", secret=SECRET) as node, TaskTracker(node.address, secret=SECRET):
        subprocess.run([sys.executable, "-m", "tests.compat.jobs_of_each_kind", node.address], check=True, cwd=WORK, env=environment)
    assert not node.counters.callback_errors


def main(target: Path, *client_sources: str) -> None:
    WORK.mkdir()
    try:
        with tempfile.TemporaryDirectory() as saved:
            save_jobs(Path(saved), list(client_sources))
            with tarfile.open(target, "w:xz") as archive:
                for folder in sorted(Path(saved).iterdir()):
                    archive.add(folder, folder.name)
    finally:
        shutil.rmtree(WORK)


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])

"""Today's workers run the jobs that earlier releases have submitted. `make_jobs.py` adds the jobs of a release."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from io import BytesIO
from pathlib import Path

import pytest

from bloompy.base.version import version
from bloompy_mr import Client, Job, TaskTracker
from bloompy_mr.errors import JobError
from bloompy_mr.examples import wordcount
from bloompy_mr.flows.formats.intermediate_rows import read_rows
from bloompy_mr.jobs import jobfile
from bloompy_mr.jobs.job_signing import python_mismatch, sign
from bloompy_mr.jobs.work_interface import Work
from bloompy_mr.node import jobtracker_node
from bloompy_mr.policies import make_jobtracker
from tests.compat.kept_places import SECRET as KEPT_SECRET
from tests.compat.kept_places import STORES, extracted, unpacked
from tests.compat.make_jobs import WORK
from tests.compat.releases import ROOT, previous_sources, running

SECRET = b"a secret of the tests"
JOBS = Path(__file__).with_name("jobs")



def jobtracker():
    return jobtracker_node(make_jobtracker(secret=SECRET), "127.0.0.1:0", secret=SECRET)


def test_a_job_of_a_later_version_is_not_loaded(monkeypatch):
    with monkeypatch.context() as later:
        later.setattr(jobfile, "version", lambda: "99.0.0")
        file = jobfile.make(wordcount.make(), (), "/out", SECRET)
    with pytest.raises(JobError, match=f"submitted with bloompy 99.0.0, but the TaskTracker on .* has bloompy {version()}"):
        jobfile.load(file, SECRET)


@pytest.mark.slow
@pytest.mark.parametrize("release", sorted(path.parent.name for path in STORES.glob("*/jobtracker.tar.xz")))
def test_workers_load_the_jobs_of_a_kept_store(release, tmp_path):
    secret, store = KEPT_SECRET.encode(), unpacked(release, "jobtracker", tmp_path) / "jobs.db"
    with jobtracker_node(make_jobtracker(secret=secret), "127.0.0.1:0", secret=secret, store=store) as node:
        kept = max(node.program.job_code, key=lambda row: row.jobid)
    job, settings = jobfile.load(jobfile.JobFile(kept.code, kept.settings, kept.signature), secret)
    assert (job.name, list(job.map(0, "a b")), settings.reduces) == ("wordcount", [("a", 1), ("b", 1)], 1)


def test_a_job_of_the_first_release_is_loaded_unless_it_is_another_kind_of_work(monkeypatch):
    with monkeypatch.context() as first:
        first.setattr(jobfile, "version", lambda: "0.1.0")
        plain = jobfile.make(wordcount.make(), (), "/out", SECRET)
        other = jobfile.without_output(OtherWork(), (), "", SECRET)
    assert isinstance(jobfile.load(plain, SECRET)[0], Job)
    with pytest.raises(JobError, match=f"submitted with bloompy 0.1.0, but the TaskTracker on .* has bloompy {version()}"):
        jobfile.load(other, SECRET)


class OtherWork:
    """Stands for a flow, or for the calls of an executor."""


def moved_job(folder: Path, directory: Path) -> jobfile.JobFile:
    """Put the files that a kept job has found into a directory, and return the job with that directory in place of `WORK`."""
    assert len(str(directory)) == len(str(WORK)), "a pickle states the length of each text"

    def moved(path: Path) -> bytes:
        return path.read_bytes().replace(bytes(WORK), bytes(directory))

    for path in sorted((folder / "before").rglob("*")):
        target = directory / path.relative_to(folder / "before")
        if path.is_dir():
            target.mkdir()
        else:
            target.write_bytes(moved(path))
    code = moved(folder / "code")
    settings = moved(folder / "settings")
    return jobfile.JobFile(code, settings, sign(SECRET, code, settings))


def parts_in(output: Path, is_step: bool) -> dict[str, object]:
    """Return the content of each part. The rows that a step of a flow writes have no fixed order."""
    parts = {part.name: part.read_bytes() for part in output.glob("part-*")}
    if not is_step:
        return parts
    return {name: Counter(row for block in read_rows(BytesIO(data), name) for row in block) for name, data in parts.items()}


def check_kept_jobs(kept: Path) -> None:
    """Run each job in a directory of its own, and compare its output with the one that its client has accepted."""
    if mismatch := python_mismatch(jobfile.settings_of((kept / "01" / "settings").read_bytes()).python, "this test"):
        pytest.skip(mismatch)
    with ExitStack() as directories, jobtracker() as node, TaskTracker(node.address, secret=SECRET), Client(node.address, secret=SECRET) as client:
        for folder in sorted(kept.iterdir()):
            directory = directories.enter_context(tempfile.TemporaryDirectory(prefix=WORK.name.rstrip("0"), dir=WORK.parent))
            file = moved_job(folder, Path(directory))
            settings = jobfile.settings_of(file.settings)
            if not settings.output:  # The tasks of an executor would call their client.
                assert isinstance(jobfile.load(file, SECRET)[0], Work)
                continue
            client.wait(client.submit_file(folder.name, file, ((),) * len(settings.splits), settings.reduces, 0, settings.user), timeout_s=120)
            is_step = bool(settings.run)
            assert parts_in(Path(settings.output), is_step) == parts_in(folder / "output", is_step) != {}, folder.name


@pytest.mark.slow
@pytest.mark.campaign(size=1)
def test_all_kinds_of_kept_jobs_run(tmp_path_factory, seeds):
    """Workers run all jobs from 0.2.0 on, also flows. These name moved modules, and lack later fields. CI runs the oldest."""
    oldest = JOBS / "b20e3aa.tar.xz"
    for archive in seeds.cases([oldest, *sorted(set(JOBS.iterdir()) - {oldest})]):
        check_kept_jobs(extracted(archive, tmp_path_factory.mktemp("jobs")))


@pytest.mark.slow
def test_a_client_of_the_previous_release_runs_all_kinds_of_jobs(tmp_path, tmp_path_factory):
    options = running(previous_sources(tmp_path_factory), tmp_path)
    options["env"]["PYTHONPATH"] += f"{os.pathsep}{ROOT}"
    with jobtracker() as node, TaskTracker(node.address, secret=SECRET):
        subprocess.run([sys.executable, "-m", "tests.compat.jobs_of_each_kind", node.address], check=True, **options)
        assert {"streaming", "Count"} <= {job.name.split(",")[0].split()[0] for job in node.program.job}

"""The processes of a run get each test once, and keep to their folders."""

from __future__ import annotations

import pytest

from tests.campaigns.small_project import HEADER, project, run, tried
from tests.scheduling import FolderQueues


def test_a_process_finishes_its_folder_then_begins_a_vacant_one_and_then_helps():
    times_s = {"tests/fs/a.py": 20, "tests/fs/rules/b.py": 30, "tests/mr/c.py": 25, "tests/mr/d.py": 5, "tests/inspection/ui/e.py": 4}
    queues = FolderQueues(times_s, times_s)
    assert queues.take("first") == "tests/fs/rules/b.py"
    assert [queues.take("second") for _ in range(4)] == ["tests/mr/c.py", "tests/mr/d.py", "tests/inspection/ui/e.py", "tests/fs/a.py"]
    assert not queues


@pytest.mark.slow
def test_each_test_runs_once_though_a_process_crashes(tmp_path):
    folder = project(tmp_path, """
def test_crash():
    if not os.path.exists("crashed"):
        os.mkdir("crashed")
        os._exit(1)
def test_after_the_crash(): note(40)
""")
    for first in range(0, 40, 5):
        tests = "".join(f"def test_{number}(): note({number})\n" for number in range(first, first + 5))
        (folder / f"test_from_{first}.py").write_text(HEADER + tests)
    code, output = run(folder, "python -m pytest -p xdist.plugin -p tests.scheduling -n 2")
    assert (code, sorted(tried(folder))) == (1, list(range(41))), output

"""Directories of data: who can look into them."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import bloompy
from bloompy.commands.serving.private_directories import is_private, private_directory, with_privacy_warning
from bloompy.runtime.observing.health import HEALTHY, Health

OPEN = Path("/usr")


def mode(path: Path) -> int:
    return path.stat().st_mode & 0o777


def test_a_new_directory_is_for_its_owner_alone_and_an_old_one_stays(tmp_path: Path) -> None:
    private_directory(tmp_path / "above" / "data")
    assert mode(tmp_path / "above" / "data") == 0o700
    (tmp_path / "above" / "data").chmod(0o755)
    private_directory(tmp_path / "above" / "data")
    assert mode(tmp_path / "above" / "data") == 0o755


ELSEWHERE = {
    "bloompy/engine/rule_codegen/cache_files.py": "compiled rules; tests/engine/test_user_cache.py checks the modes",
    "bloompy/runtime/recording/file_ring.py": "below the commands; tests/runtime/recording/test_files.py checks its mode",
    "bloompy/runtime/recording/crash_copies.py": "below the commands; tests/runtime/recording/test_crash_copies.py checks its mode",
    "bloompy/runtime/transports/user_secret.py": "below the commands; tests/runtime/transports/test_own_account.py checks its mode",
    "bloompy/testing/fault_search/continuation.py": "the plans of simulated runs, without any row",
    "bloompy/commands/tour/command.py": "files to edit",
    "bloompy/inspection/notebook/example_notebooks.py": "files to edit",
    "bloompy_mr/io/temp_directories.py": "beside the output of a job",
    "bloompy/base/directory_syncs.py": "the output of a job, and copies for users",
    "bloompy_mr/data/private_files.py": "in the directory of a TaskTracker; tests/mr/test_private_files.py checks the modes",
    "bloompy_fs/filesystem.py": "copies for users",
}


@pytest.mark.slow
def test_whoever_makes_a_directory_for_data_makes_it_so() -> None:
    root = Path(bloompy.__file__).parents[1]
    files = [path for package in ("bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos") for path in (root / package).rglob("*.py")]
    found = {str(path.relative_to(root)) for path in files if re.search(r"\.(mkdir|makedirs)\(.*exist_ok", path.read_text())}
    assert found == set(ELSEWHERE)  # All others call `private_directory`, or `ensure_directory` of their machine's files.


def test_health_has_a_word_where_every_user_can_read_the_data(tmp_path: Path) -> None:
    (tmp_path / "data").mkdir(mode=0o755)
    tmp_path.chmod(0o700)
    assert is_private(tmp_path / "data"), "nobody gets there"
    assert not is_private(OPEN)
    assert with_privacy_warning(HEALTHY, tmp_path / "data") == HEALTHY
    assert with_privacy_warning(HEALTHY, OPEN).healthy
    assert "all users of its machine can read its data" in with_privacy_warning(HEALTHY, OPEN).why
    assert with_privacy_warning(Health(False, "it is down"), OPEN).why == "it is down"

"""Our matcher finds what Python's `glob` finds, in random trees with hidden files, links, and loops of links."""

from __future__ import annotations

import glob
import os
import random
from pathlib import Path

import pytest

from bloompy_mr.errors import JobError
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.local_globs import matching_paths
from tests.campaigns.seeds import Seeds

NAMES = ("a", "b", "ab", ".a", "_b", "a.csv", "[a]", "*")
PARTS = (*NAMES, "*", "*", "**", "**", "?", "a*", ".*", "*.csv", "[ab]", "[!a]*", "[", "a**", ".", "..", "", "missing")


def fill_randomly(root: Path, chance: random.Random, directory_links: int) -> None:
    """Create directories, files and links. With two loops through directories, `glob` would take exponential time."""
    directories = [root]
    files = [root / "missing" if chance.random() < 0.3 else Path(__file__)]
    for _ in range(25):
        path = chance.choice(directories) / chance.choice(NAMES)
        kind = chance.choice(["directory", "directory", "file", "file", "link to a file", "link to itself", "link to a directory"])
        if os.path.lexists(path):
            continue
        if kind == "directory":
            path.mkdir()
            directories.append(path)
        elif kind == "file":
            path.touch()
            files.append(path)
        elif kind == "link to a directory" and directory_links:
            path.symlink_to(chance.choice(directories))
            directory_links -= 1
        else:
            path.symlink_to(path if kind == "link to itself" else chance.choice(files))


@pytest.mark.slow
@pytest.mark.campaign(size=10)
def test_the_matches_are_those_of_glob(tmp_path: Path, seeds: Seeds, monkeypatch: pytest.MonkeyPatch) -> None:
    for seed in seeds:
        chance = random.Random(seed)
        root = tmp_path / str(seed) / "tree"
        root.mkdir(parents=True)
        monkeypatch.chdir(root)
        directory_links = seed % 2
        fill_randomly(root, chance, directory_links)
        for _ in range(100):
            parts = chance.choices(PARTS, k=chance.randint(1, 4))
            # A pattern must stay near the tree, and each `**` multiplies the paths through a loop by forty.
            if parts[0] == "" or parts.count("..") > 1 or parts.count("**") > 2 - directory_links:
                continue
            pattern = chance.choice(["", "./", f"{glob.escape(str(root))}/"]) + "/".join(parts)
            expected = set(glob.glob(pattern, recursive=True))
            try:
                found = set(matching_paths(pattern))
            except FileNotFoundError as error:  # `glob` passes over a broken link, although a directory may be missing there.
                assert Path(error.filename).is_symlink(), pattern
                assert not Path(error.filename).exists(), pattern
                continue
            if directory_links:  # Only `glob` goes round a loop again and again, which gives it more paths to the same files.
                assert found <= expected, pattern
                assert set(map(os.path.realpath, found)) == set(map(os.path.realpath, expected)), pattern
            else:
                assert found == expected, pattern


@pytest.mark.parametrize("pattern", ["", "x" * 300 + "*", "missing/**", "file/**", "file/*", "loop/*", "loop/x", "a\0b"])
def test_a_pattern_that_leads_nowhere_has_no_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, pattern: str) -> None:
    monkeypatch.chdir(tmp_path)
    Path("file").touch()
    Path("loop").symlink_to("loop")
    with pytest.raises(JobError, match="there is no file at"):
        LocalFiles().expand(pattern)

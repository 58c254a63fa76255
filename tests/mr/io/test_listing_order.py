"""Which files a job reads depends neither on the order in which a disk lists a directory, nor on which of several links sorts first."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from itertools import combinations, permutations
from pathlib import Path

import pytest

from bloompy_mr.errors import InputError
from bloompy_mr.io.file_systems import LocalFiles
from bloompy_mr.io.input_patterns import paths_matching

PARTS = {
    "a directory": ["day/plain"],
    "a link to a directory": ["day/plain", "LINK -> day"],
    "a link to a file": ["day/plain", "LINK -> day/plain"],
    "a link to a hidden directory": ["_store/stored", "LINK -> _store"],
    "a link into a hidden directory": ["_store/inner/deep", "LINK -> _store/inner"],
    "a hidden link to a directory": ["day/plain", "_alias -> day"],
    "a hidden directory": ["_old/old"],
    "a link to the top": ["day/plain", "day/LINK -> .."],
    "a link to itself": ["day/plain", "LINK -> LINK"],
    "a link to nothing": ["LINK -> nowhere"],
    "a link to an output": ["out/_SUCCESS", "out/part", "LINK -> out"],
    "a link to a named output": ["out/_SUCCESS", "out/part", "out/rejected/_SUCCESS", "out/rejected/bad", "LINK -> out/rejected"],
    "a link to a partition's output": ["out/_SUCCESS", "out/k=1/_SUCCESS", "out/k=1/keyed", "LINK -> out/k=1"],
    "a link to an incomplete output": ["moved/_moving/late", "LINK -> moved"],
}
"""What a tree can contain. Each LINK gets a name that sorts before or after its target."""
LINK_NAMES = [("A", "B"), ("A", "z"), ("z", "A"), ("z", "y")]


def build(root: Path, parts: tuple[str, ...], link_names: tuple[str, str]) -> None:
    for part, link_name in zip(parts, link_names, strict=False):
        for entry in PARTS[part]:
            name, _, target = entry.replace("LINK", link_name).partition(" -> ")
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            if target:
                (root / name).symlink_to(target)
            else:
                (root / name).touch()


def expected_of(root: Path) -> set[str] | None:
    """Return the files that visible names lead to, or None if a job must refuse the tree. This oracle is a plain closure."""
    reached = [root]
    for directory in reached:
        if not directory.is_dir():
            continue
        if (directory / "_moving").exists() or (directory / "rejected").exists():
            return None
        for path in directory.iterdir():
            if path.is_symlink() and os.readlink(path) == "nowhere":
                return None
            if not path.name.startswith("_") and path.exists() and path.resolve() not in reached:
                reached.append(path.resolve())
    return {str(path) for path in reached if path.is_file()}


@pytest.fixture
def each_order(monkeypatch: pytest.MonkeyPatch) -> Callable[[Path], Iterator[None]]:
    """A generator that makes the disk list a directory in each possible order in turn, and all others forwards and backwards."""
    listdir, scandir = os.listdir, os.scandir

    def orders(root: Path) -> Iterator[None]:
        for number, order in enumerate(permutations(listdir(root))):

            def arranged(entries, name_of, order=order, is_reversed=number % 2):
                by_name = sorted(entries, key=name_of, reverse=is_reversed)
                return sorted(by_name, key=lambda entry: order.index(name_of(entry)) if name_of(entry) in order else -1)

            with monkeypatch.context() as patch:
                patch.setattr(os, "listdir", lambda path: arranged(listdir(path), str))
                patch.setattr(os, "scandir", lambda path: nullcontext(arranged(scandir(path), lambda entry: entry.name)))
                yield

    return orders


def outcome_of(pattern: str, reader: str) -> list[tuple[str, str]] | str:
    """Return the files that a pattern stands for, each with the path that led to it, or else the text of the error."""
    try:
        inputs = paths_matching(pattern, b"") if reader == "streaming" else [pattern]
        return [(file.path, file.listed_path) for path in inputs for file in LocalFiles().expand(path, as_table=reader == "flow")]
    except (InputError, OSError) as error:
        return str(error)


def check_trees(trees: list[tuple[str, ...]], tmp_path: Path, each_order: Callable[[Path], Iterator[None]]) -> None:
    for number, parts in enumerate(trees):
        for link_names in LINK_NAMES:
            root = tmp_path.resolve() / f"{number}{''.join(link_names)}" / "logs"
            build(root, parts, link_names)
            (root / "day").mkdir(exist_ok=True)
            (root / "day" / "plain").touch()
            expected = expected_of(root)
            # `**` also matches what lies in hidden directories, so only its independence of the order is checked.
            cases = [("", "job"), ("", "flow"), ("/*", "job"), ("/*", "flow"), ("/*", "streaming"), ("/**", "job")]
            first, *others = [[outcome_of(f"{root}{glob}", reader) for glob, reader in cases] for _ in each_order(root)]
            assert others == [first] * len(others), (parts, link_names)
            for case, outcome in zip(cases[:-1], first, strict=False):
                found = None if isinstance(outcome, str) else {path for path, _ in outcome}
                # A streaming job makes an input of each match, and a loop is refused if it is an input of its own.
                is_loop_named = case[1] == "streaming" and "a link to itself" in parts
                assert found == (None if is_loop_named else expected), (parts, link_names, case, outcome)
                if found is not None and case[1] == "job":
                    assert len(outcome) == len(found), (parts, link_names, case, outcome)


def test_each_kind_of_entry_in_every_order(tmp_path: Path, each_order: Callable[[Path], Iterator[None]]) -> None:
    check_trees(list(combinations(PARTS, 1)), tmp_path, each_order)


@pytest.mark.slow
@pytest.mark.campaign(size=91)
def test_pairs_of_entries_in_every_order(tmp_path: Path, each_order: Callable[[Path], Iterator[None]], seeds) -> None:
    check_trees(list(seeds.cases(list(combinations(PARTS, 2)))), tmp_path, each_order)


def test_a_glob_of_any_depth_ends_in_a_tree_with_several_loops(tmp_path: Path) -> None:
    build(tmp_path, ("a link to the top", "a link to the top"), ("up", "back"))
    assert [Path(file.path).name for file in LocalFiles().expand(f"{tmp_path}/**/plain")] == ["plain"]


def test_a_hidden_directory_that_a_link_leads_to_is_not_reported_as_skipped(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO", "bloompy_mr.input")
    build(tmp_path, ("a link to a hidden directory", "a hidden directory"), ("link", ""))
    LocalFiles().expand(str(tmp_path))
    assert caplog.messages == [f"{tmp_path.resolve()}/_old: skipped, because the name begins with . or _"]

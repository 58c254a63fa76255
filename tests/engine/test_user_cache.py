"""The user's cache folder, which has the compiled rules if they cannot be stored beside the bytecode."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from bloompy.engine.rule_codegen import cache_files, installed_sources
from bloompy.engine.rule_codegen.disk_cache import DiskCacheEntry
from tests.engine.test_disk_cache import MAIN, STEPS

ROOT = Path(__file__).parents[2]
needs_modes = pytest.mark.skipif(sys.platform == "win32", reason="Windows has no owners and modes")


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The user's cache folder, in a process that may not write bytecode."""
    installed_sources.sources_hash()  # This may save a file of its own.
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.setenv("BLOOMPY_CACHE_DIR", str(tmp_path / "cache"))
    return tmp_path / "cache"


def entry(cache: Path, name: str = "a") -> DiskCacheEntry:
    return DiskCacheEntry(cache.parent / "bytecode" / name, b"k" * 32, ())


def files_in(folder: Path) -> list[Path]:
    return sorted(path for path in folder.rglob("*") if path.is_file())


@pytest.mark.slow
def test_the_second_start_compiles_nothing(tmp_path: Path) -> None:
    (tmp_path / "steps.py").write_text(STEPS)
    (tmp_path / "main.py").write_text(MAIN)
    # Python finds the bytecode of our modules as usual, but bloompy looks for its own files in an empty folder.
    (tmp_path / "start.py").write_text(
        "from bloompy.engine.rule_codegen import disk_cache\n"
        "disk_cache.cache_from_source = lambda source: 'empty/' + disk_cache.hash_of(source.encode()).hex() + '.pyc'\n"
        "import main\n"
    )
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": "1", "PYTHONPATH": str(ROOT), "BLOOMPY_CACHE_DIR": "cache"}

    def start() -> list[str]:
        return subprocess.check_output([sys.executable, "start.py"], cwd=tmp_path, env=environment, text=True).split("made")

    output, made = start()
    assert made.split() == ["compile_method", "_prepare", "template"]
    assert start() == [output, "\n"]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["cache", "main.py", "start.py", "steps.py"]


@pytest.mark.parametrize("obstacle", ["none", "variable", "file", "read-only"])
def test_a_file_goes_to_the_user_only_if_it_cannot_go_beside_the_bytecode(cache: Path, monkeypatch: pytest.MonkeyPatch, obstacle: str) -> None:
    monkeypatch.delenv("BLOOMPY_CACHE_DIR")
    monkeypatch.setenv("XDG_CACHE_HOME", str(cache))
    monkeypatch.setattr(sys, "dont_write_bytecode", obstacle == "variable")
    if obstacle == "file":
        (cache.parent / "bytecode").touch()
    if obstacle == "read-only":
        monkeypatch.setattr(os, "access", lambda path, mode: False)  # A mode would not stop the superuser.
    assert entry(cache).save("kept")
    assert entry(cache).load() == "kept"
    assert (cache.exists(), (cache.parent / "bytecode").is_dir()) == (obstacle != "none", obstacle == "none")


@pytest.mark.parametrize("is_usable", [True, False])
def test_a_chosen_folder_comes_before_the_bytecode(cache: Path, monkeypatch: pytest.MonkeyPatch, is_usable: bool) -> None:
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    if not is_usable:
        cache.touch()
    assert entry(cache).save("kept")
    assert entry(cache).load() == "kept"
    assert (cache.parent / "bytecode").exists() != is_usable


def test_the_files_of_an_installation_serve_until_the_user_has_newer_ones(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(sys, "dont_write_bytecode", False)
        patch.setenv("BLOOMPY_CACHE_DIR", "off")
        entry(cache).save("installed")
    assert entry(cache).load() == "installed"
    entry(cache).save("newer")
    assert entry(cache).load() == "newer"
    [path] = files_in(cache)
    path.write_bytes(path.read_bytes()[:-1])
    assert entry(cache).load() == "installed"


@needs_modes
def test_the_variables_choose_the_folder(cache: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("XDG_CACHE_HOME", "relative paths are invalid")
    monkeypatch.setenv("BLOOMPY_CACHE_DIR", "off")
    assert not entry(cache).save("kept")
    assert not list(tmp_path.iterdir())
    monkeypatch.delenv("BLOOMPY_CACHE_DIR")
    entry(cache).save("kept")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "xdg"))
    entry(cache).save("kept")
    default = "home/Library/Caches/bloompy" if sys.platform == "darwin" else "home/.cache/bloompy"
    assert [path.parents[1] for path in files_in(tmp_path)] == [tmp_path / default, tmp_path / "xdg/bloompy"]


@needs_modes
@pytest.mark.parametrize("existing_mode", [None, 0o755])
@pytest.mark.parametrize("xdg_path", [None, "xdg", "new/parents/xdg"])
def test_a_missing_cache_home_is_created_private(
    cache: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, xdg_path: str | None, existing_mode: int | None
) -> None:
    monkeypatch.delenv("BLOOMPY_CACHE_DIR")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / xdg_path) if xdg_path else "")
    cache_home = tmp_path / (xdg_path or ("Library/Caches" if sys.platform == "darwin" else ".cache"))
    umask = os.umask(0o022)
    try:
        if existing_mode:
            cache_home.mkdir(existing_mode, parents=True)
        assert entry(cache).save("kept")
    finally:
        os.umask(umask)
    assert cache_home.stat().st_mode & 0o777 == (existing_mode or 0o700)


def replace_by_link(path: Path) -> None:
    path.symlink_to(path.rename(path.with_name("moved")))


def replace_by_pipe(path: Path) -> None:
    path.rename(path.with_name("moved"))
    os.mkfifo(path, 0o600)


def give_away(path: Path) -> None:
    if os.geteuid() != 0:
        pytest.skip("only the superuser can give a file away")
    os.chown(path, 12345, -1)


@pytest.mark.slow
@needs_modes
@pytest.mark.parametrize("part", ["file", "folder"])
@pytest.mark.parametrize("change", [lambda path: path.chmod(0o720), lambda path: path.chmod(0o702), replace_by_link, replace_by_pipe, give_away])
def test_what_others_could_have_written_is_not_loaded(cache: Path, part: str, change: Callable[[Path], None]) -> None:
    umask = os.umask(0)
    try:
        entry(cache).save("kept")
    finally:
        os.umask(umask)
    [path] = files_in(cache)
    assert [one.stat().st_mode & 0o777 for one in (path, path.parent)] == [0o600, 0o700]
    change(path if part == "file" else path.parent)
    assert entry(cache).load() is None
    assert entry(cache).save("again") == (part == "file")


def test_trimming_deletes_the_least_recently_used_of_our_files(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cache_files, "_MAX_FOLDER_BYTES", 3_500)
    monkeypatch.setattr(cache_files, "_TRIM_INTERVAL_BYTES", 0)
    monkeypatch.setattr(cache_files, "_bytes_until_trim", 0)
    for name in "abc":
        entry(cache, name).save(bytes(1_000))
        for path in files_in(cache):
            os.utime(path, (0, path.stat().st_mtime - 200_000))
    notes = files_in(cache)[0].with_name("notes.txt")
    notes.write_bytes(bytes(9_000))
    entry(cache, "a").load()
    entry(cache, "d").save(bytes(1_000))
    assert [name for name in "abcd" if entry(cache, name).found] == ["a", "c", "d"]
    assert notes.exists()


@pytest.mark.slow
@needs_modes
def test_concurrent_writers_never_show_a_partial_file(cache: Path) -> None:
    values = [bytes([number]) * 200_000 for number in range(4)] * 10
    with ThreadPoolExecutor(4) as threads:
        assert set(threads.map(lambda value: entry(cache).save(value) and entry(cache).load(), values)) <= set(values)
    assert len(files_in(cache)) == 1


def test_a_worker_of_a_campaign_changes_no_file(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    entry(cache).save("kept")
    [path] = files_in(cache)
    os.utime(path, (0, 0))
    monkeypatch.setattr(cache_files, "_may_write", True)  # This undoes the next line after the test.
    cache_files.stop_writing()
    assert not entry(cache).save("other")
    assert (entry(cache).load(), path.stat().st_mtime) == ("kept", 0)


# --- which code has compiled a file


@pytest.fixture
def source(cache: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The only source file of an installation."""
    path = tmp_path / "installed" / "bloompy" / "engine.py"
    path.parent.mkdir(parents=True)
    path.write_text("version = 1")
    monkeypatch.setattr(installed_sources, "ROOT", path.parents[1])
    yield path
    installed_sources.sources_hash.cache_clear()


def restart(monkeypatch: pytest.MonkeyPatch) -> None:
    """Forget what this process knows about the sources. The pauses outlast a tick of the file system's clock."""
    time.sleep(0.02)
    monkeypatch.setattr(installed_sources, "_IMPORTED_AT_NS", time.time_ns())
    monkeypatch.setattr(installed_sources, "_checked_modules", set())
    installed_sources.sources_hash.cache_clear()
    time.sleep(0.02)


@needs_modes
def test_only_the_content_of_the_sources_counts(cache: Path, source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    restart(monkeypatch)
    entry(cache).save("of version 1")
    status = source.stat()
    source.write_text("version = 2")
    os.utime(source, ns=(status.st_atime_ns, status.st_mtime_ns))
    restart(monkeypatch)
    assert entry(cache).load() is None
    entry(cache).save("of version 2")
    shutil.rmtree(source.parent)
    source.parent.mkdir()
    source.write_text("version = 1")
    restart(monkeypatch)
    assert entry(cache).load() == "of version 1"


def test_a_process_saves_nothing_if_an_upgrade_has_changed_its_modules(cache: Path, source: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    restart(monkeypatch)
    assert entry(cache).save("kept")
    source.write_text("version = 2")
    module = type(sys)("bloompy.imported_late")
    module.__file__ = str(source)
    monkeypatch.setitem(sys.modules, module.__name__, module)
    assert not entry(cache).save("compiled by a mixture of versions")

"""A store has one owner, whatever else that owner's process does."""

from __future__ import annotations

import os
import shutil
import sqlite3
import subprocess
import sys
import textwrap
from contextlib import closing, suppress
from pathlib import Path

import pytest

from bloompy.errors import StoreError
from bloompy.runtime.stores import store_lock
from bloompy.runtime.stores.backup import check
from tests.runtime.stores.files import commit, opened, rows_in


def start(path, code, **options):
    prelude = f"import os, sys\npath = {str(path)!r}\n"
    return subprocess.Popen([sys.executable, "-c", prelude + textwrap.dedent(code)], cwd=Path(__file__).parents[3], text=True, **options)


def query(path):
    with suppress(sqlite3.OperationalError), closing(sqlite3.connect(path, timeout=0)) as connection:
        connection.execute("SELECT * FROM rows")


def archive(path):
    shutil.make_archive(str(path), "zip", path.parent, path.name)


@pytest.mark.slow
@pytest.mark.parametrize("touch", [Path.read_bytes, archive, query, check])
def test_the_lock_outlasts_other_uses_of_the_file(tmp_path, touch):
    path = tmp_path / "state.db"
    with closing(opened(path)) as store:
        commit(store, data=[(1, "a")])
        touch(path)
        # An earlier release meets the lock as any other user of SQLite does.
        other = start(path, "import sqlite3; sqlite3.connect(path, timeout=0).execute('SELECT * FROM rows')", stderr=subprocess.PIPE)
        assert "database is locked" in other.communicate()[1]
        with pytest.raises(StoreError, match="in use by another node"):
            opened(path)
        commit(store, data=[(2, "b")])
    assert len(rows_in(path)) == 2


@pytest.mark.usefixtures("no_leaked_descriptors")
def test_a_lock_ends_even_if_a_starting_subprocess_has_its_descriptor(tmp_path, monkeypatch):
    monkeypatch.setattr(store_lock, "WAIT_S", 0)
    path = tmp_path / "state.db"
    with closing(opened(path)) as store:
        inherited = os.dup(store._main.lock._file.fileno())
        with pytest.raises(StoreError, match="in use by another node"):
            opened(path)
    with open(inherited, "rb"):
        assert rows_in(path) == []


@pytest.mark.parametrize("link", [os.link, os.symlink])
def test_another_name_has_the_same_lock(tmp_path, link):
    with closing(opened(tmp_path / "state.db")):
        link(tmp_path / "state.db", tmp_path / "other.db")
        with pytest.raises(StoreError, match="in use by another node"):
            opened(tmp_path / "other.db")


def test_a_store_that_was_inherited_changes_no_file(tmp_path, monkeypatch):
    with closing(opened(tmp_path / "state.db")) as store, monkeypatch.context() as patch:
        commit(store, data=[(1, "a")])
        before = {file: file.read_bytes() for file in tmp_path.iterdir()}
        patch.setattr(store._main.lock, "is_inherited", True)
        with pytest.raises(StoreError, match="has forked this one"):
            store.load()
        store.upkeep()
        store.close()
        with pytest.raises(StoreError, match="has forked this one"):
            commit(store, data=[(2, "b")])
        assert {file: file.read_bytes() for file in tmp_path.iterdir()} == before


@pytest.mark.slow
@pytest.mark.parametrize("in_child", ["pass", "store.close()", "commit(store, data=[(3, 'c')])"])
def test_a_forked_child_leaves_the_store_alone(tmp_path, in_child):
    code = f"""
        from tests.runtime.stores.files import commit, opened
        store = opened(path)
        commit(store, data=[(1, "a")])
        if not os.fork():
            {in_child}
            sys.exit()
        os.wait()
        commit(store, data=[(2, "b")])
        os._exit(0)
    """
    process = start(tmp_path / "state.db", code, stderr=subprocess.PIPE)
    assert ("has forked this one" in process.communicate()[1]) == ("commit" in in_child)
    assert process.returncode == 0
    assert sorted(rows_in(tmp_path / "state.db")) == [(1, "a"), (2, "b")]


@pytest.mark.slow
def test_a_child_that_outlives_the_owner_does_not_keep_the_lock(tmp_path):
    code = """
        from tests.runtime.stores.files import commit, opened
        commit(store := opened(path), data=[(1, "a")])
        if not os.fork():
            print(flush=True)
            sys.stdin.read()
        os._exit(0)
    """
    with start(tmp_path / "state.db", code, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        process.wait()
        assert rows_in(tmp_path / "state.db") == [(1, "a")]


def test_no_file_of_a_store_gets_a_closed_standard_descriptor(tmp_path):
    rows_in(tmp_path / "state.db")  # While SQLite creates a file, it would fill the descriptor itself.
    standard_input = os.dup(0)
    os.close(0)
    try:
        with closing(opened(tmp_path / "state.db")):
            assert os.path.samestat(os.fstat(0), os.stat(os.devnull))
    finally:
        os.dup2(standard_input, 0)
        os.close(standard_input)


@pytest.mark.slow
def test_output_to_a_closed_descriptor_does_not_reach_the_store(tmp_path):
    rows_in(tmp_path / "state.db")
    code = """
        from tests.runtime.stores.files import commit, opened
        os.closerange(0, 3)
        commit(store := opened(path), data=[(1, "a")])
        for number in range(3):
            os.write(number, b"a warning" * 1000)
        os._exit(0)
    """
    assert start(tmp_path / "state.db", code).wait() == 0
    assert rows_in(tmp_path / "state.db") == [(1, "a")]

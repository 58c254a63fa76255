"""A module's former path gives the same objects as its current one, however it is imported."""

from __future__ import annotations

import ast
import pickle
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from unittest import mock

import pytest

from bloompy.base.moved_modules import MOVED, current_path, has_moved
from bloompy.runtime.transports.named_tuples import TupleDescription, class_for
from tests.compat.test_earlier_docs import git

ROOT = Path(__file__).parents[2]
LAST_RELEASE = "79486389"
"""This release has every path that an earlier manual has shown, and the last internal paths before the move."""


def python(*arguments, cwd=ROOT):
    return subprocess.run([sys.executable, *arguments], cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("former", MOVED)
def test_each_row_leads_from_a_vacant_path_to_an_existing_one(former):
    def has_file(module):
        stem = ROOT.joinpath(*module.split("."))
        return stem.with_suffix(".py").exists() or (stem / "__init__.py").exists()

    assert has_file(MOVED[former])
    assert not has_moved(MOVED[former])
    assert not has_file(former)


def test_a_former_module_is_the_current_one():
    import bloompy.stores.memory
    from bloompy.sim.exploring import Model
    from bloompy.sim.search import campaign

    assert bloompy.stores.memory is import_module("bloompy.runtime.stores.memory")
    assert campaign is import_module("bloompy.testing.fault_search.campaign")
    assert campaign.__spec__.name == "bloompy.testing.fault_search.campaign"
    assert Model is import_module("bloompy.testing.model_checker").Model


def test_a_former_package_forwards_its_names():
    names = {}
    exec("from bloompy.sim.exploring import *", names)
    assert {"Model", "explore"} <= names.keys()
    assert {"Model", "view"} <= set(dir(import_module("bloompy.sim.exploring")))
    assert not hasattr(import_module("bloompy.stores"), "nothing")


def test_a_former_package_lists_its_modules_before_their_first_use():
    assert "'campaign'" in python("-c", "import bloompy.sim.search; print(dir(bloompy.sim.search))").stdout


@pytest.mark.parametrize(("former", "name"), [("bloompy.stores", "MemoryStore"), ("bloompy.stores.memory", "MemoryStore")])
def test_a_patch_of_a_former_path_reaches_the_current_one(former, name):
    current = import_module(current_path(former))
    original = getattr(current, name)
    with mock.patch(f"{former}.{name}") as replacement:
        assert getattr(current, name) is replacement
    assert getattr(current, name) is original


def test_pickles_and_messages_find_a_class_by_its_former_path():
    from bloompy.runtime.groups.program_version import ProgramVersion

    assert pickle.loads(b"cbloompy.groups.program_version\nProgramVersion\n.") is ProgramVersion
    assert class_for(TupleDescription("bloompy.groups.program_version", "ProgramVersion", ProgramVersion._fields)) is ProgramVersion


@pytest.mark.parametrize("path", ["bloompy.stores.nothing", "bloompy.stores.nothing.at_all", "bloompy.sim.travel.nothing"])
def test_a_missing_module_is_reported_under_the_path_that_was_asked_for(path):
    with pytest.raises(ModuleNotFoundError, match=f"No module named '{path.removesuffix('.at_all')}'"):
        import_module(path)


@pytest.mark.slow
def test_a_folder_that_git_has_left_behind_does_not_hide_a_former_path(tmp_path):
    (tmp_path / "stores" / "__pycache__").mkdir(parents=True)
    done = python("-c", f"import bloompy; bloompy.__path__.append({str(tmp_path)!r}); from bloompy.stores import MemoryStore")
    assert done.stderr == ""


@pytest.mark.slow
@pytest.mark.parametrize("former", ["bloompy.explainer", "bloompy.explainer.incident_autosave_process"])
def test_python_runs_a_former_path_as_a_script(former):
    expected = python("-m", current_path(former))
    assert "bloompy/runtime/explainer/" in expected.stderr  # The script fails, because it lacks its arguments.
    assert python("-m", former).stderr == expected.stderr


@pytest.mark.slow
def test_pytest_loads_a_former_path_as_a_plugin_and_runs_no_file_twice(tmp_path):
    (tmp_path / "test_paths.py").write_text(
        "import bloompy.checker.model, bloompy.testing.model_checker.model\n"
        "def test_is_one_class():\n"
        "    assert bloompy.checker.model.Model is bloompy.testing.model_checker.model.Model\n"
    )
    done = python("-m", "pytest", "-q", "-p", "bloompy.checker.model", "-p", "bloompy.search", "-p", "no:cacheprovider", cwd=tmp_path)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


@pytest.mark.slow
def test_every_module_of_the_last_release_can_be_imported_with_what_it_exported():
    files = git("ls-tree", "-r", "--name-only", LAST_RELEASE, "bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos")
    if files is None:
        pytest.skip(f"git does not have the commit {LAST_RELEASE} here")
    exporting = {line.partition(":")[2] for line in git("grep", "-l", "^__all__ =", LAST_RELEASE, "--", "bloompy*.py").split()}
    # An import of `__main__` would run a command, and only Windows can import its own modules.
    sources = [file for file in files.split() if file.endswith(".py") and not file.endswith("__main__.py") and "/windows/" not in file]
    sources.remove("bloompy/base/thread_safe_parse.py")  # It worked around a bug of Python 3.11, and no page showed it.
    assert len(sources) > 2000
    missing = []
    for file in sources:
        module = import_module(file.removesuffix(".py").removesuffix("/__init__").replace("/", "."))
        for statement in ast.parse(git("show", f"{LAST_RELEASE}:{file}")).body if file in exporting else ():
            if isinstance(statement, ast.Assign) and ast.unparse(statement.targets[0]) == "__all__":
                missing += [f"{file}: {name}" for name in ast.literal_eval(statement.value) if not hasattr(module, name)]
    assert missing == []

"""Some guards run one of today's scripts with an earlier release, so that script may import only from the paths of that release.

Most of these guards are too expensive for CI, which would otherwise not notice an import that was updated after a module had moved.
"""

from __future__ import annotations

import ast

import pytest

from benchmarks import baseline, instructions, restart, small_files, whole_processes
from benchmarks.measure import ROOT
from tests.compat.releases import sources_of

SCRIPTS = [
    (baseline.EARLIER_COMMIT, ["data_path_trials.py"]),
    (instructions.LAST_RELEASE, ["commit_bytecodes.py", "tick_instructions.py"]),
    (restart.RELEASE, ["large_namespace.py", "prepared_cluster.py"]),
    (small_files.RELEASE, ["large_namespace.py", "prepared_cluster.py", "small_file_writer.py"]),
    (whole_processes.RELEASE, whole_processes._SCRIPTS),
]


def our_modules_imported_by(script: str) -> set[str]:
    """Return the modules of our packages that a script imports, including those that it imports inside a function."""
    modules = set()
    for node in ast.walk(ast.parse((ROOT / "benchmarks" / script).read_text(encoding="utf-8"))):
        if isinstance(node, ast.ImportFrom):
            modules.add(node.module)
        elif isinstance(node, ast.Import):
            modules.update(alias.name for alias in node.names)
    return {module for module in modules if module.startswith("bloompy")}


@pytest.mark.slow
@pytest.mark.parametrize(("release", "scripts"), SCRIPTS)
def test_a_script_imports_only_modules_that_its_release_has(release, scripts, tmp_path_factory):
    sources = sources_of(release, tmp_path_factory)
    paths = {(script, module): sources / module.replace(".", "/") for script in scripts for module in our_modules_imported_by(script)}
    assert paths
    assert [names for names, path in paths.items() if not (path.is_dir() or path.with_suffix(".py").is_file())] == []

"""bloompy works in a compiled or frozen application, which has no sources."""

from __future__ import annotations

import marshal
import subprocess
import sys
from importlib.util import MAGIC_NUMBER
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def python(code: str, folder: Path) -> str:
    """Run code in a new Python that imports from `folder` first, and return what it prints."""
    done = subprocess.run([sys.executable, "-c", code], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def compile_without_sources(paths: list[Path], folder: Path) -> None:
    """Write only the bytecode of these files into `folder`. As in a frozen application, it names files that do not exist."""
    for path in paths:
        relative = path.relative_to(ROOT)
        code = compile(path.read_text(encoding="utf-8"), f"/where/it/was/built/{relative}", "exec", dont_inherit=True)
        target = folder / relative.with_suffix(".pyc")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(MAGIC_NUMBER + bytes(12) + marshal.dumps(code))


def test_lazy_names_are_imported_without_sources(tmp_path: Path) -> None:
    package = ROOT / "bloompy"
    compile_without_sources([package / "__init__.py", *package.glob("base/*.py"), *package.glob("user_code/*.py"), *package.glob("errors/*.py")], tmp_path)
    code = "import bloompy; print(bloompy.__file__.endswith('.pyc'), bloompy.BloomError.code, hasattr(bloompy, 'nothing'))"
    assert python(code, tmp_path) == "True BLM000 False\n"


def test_a_report_without_sources_leaves_out_our_own_frames(tmp_path: Path) -> None:
    compile_without_sources(list(ROOT.glob("bloompy/**/*.py")), tmp_path)
    code = """
import traceback
from bloompy.testing import random_faults

@random_faults(runs=1)
def test(sim):
    assert False

try:
    test()
except AssertionError as error:
    print([frame.name for frame in traceback.extract_tb(error.__traceback__) if "/search/" in frame.filename])
"""
    assert python(code, tmp_path) == "[]\n"

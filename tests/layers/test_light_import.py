"""Importing the language loads no package that only some users need."""

import subprocess
import sys

OPTIONAL = {"IPython", "ipykernel", "nbclient", "hypothesis", "pytest", "duckdb", "psutil", "mypy", "numpy", "click", "bloompy_fs"}


def test_importing_the_language_loads_nothing_optional() -> None:
    loaded = subprocess.check_output([sys.executable, "-c", "import sys; from bloompy import Bloom; print(*sys.modules)"], text=True)
    assert OPTIONAL & set(loaded.split()) == set()

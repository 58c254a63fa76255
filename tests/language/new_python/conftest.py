"""A file such as `test_py315_values.py` needs Python 3.15. Older Pythons cannot parse it, so they do not collect it."""

import re
import sys
from pathlib import Path


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    needed = re.match(r"test_py3(\d+)_", collection_path.name)
    if needed and sys.version_info < (3, int(needed[1])):
        return True
    return None  # False would overrule pytest's own options, such as --ignore.

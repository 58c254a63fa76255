"""The layers within MapReduce: a module loads only modules of its own layer, and of the lower ones."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

import pytest

import bloompy_mr

HERE = Path(bloompy_mr.__file__).parent
FLOORS = ["errors", "credentials", "text", "data", "io", "flows.formats", "flows.columns", "jobs", "rules", "supervision", "online.early online.partial_result_writer worker", "tracker executor", "jobtracker boom boom_options extending policies node", "examples ready ui simulation client", "cluster", "hosted flows local_runs", "streaming online early", "commands", "mrjob"]
"""The lowest first. What a function imports when it is called does not count, nor what only types name."""
READ_BY_RULES = {"jobs.boom_limits", "jobs.cleanup_orders", "jobs.listing_orders", "jobs.client_protocol", "jobs.job_signing", "jobs.authorization", "jobs.user_values"}


def floor(module: str) -> int:
    return next(number for number, names in enumerate(FLOORS) if any(f"{module}.".startswith(f"{name}.") for name in names.split()))


@cache
def loaded() -> list[tuple[str, str]]:
    """Each module with those that it loads."""
    found = []
    for path in HERE.rglob("*.py"):
        module = ".".join(path.relative_to(HERE).with_suffix("").parts).removesuffix(".__init__")
        if module != "__init__":
            found += [(module, name) for name in re.findall(r"^from bloompy_mr\.(\S+) import", path.read_text(), re.MULTILINE)]
    return found


@pytest.mark.slow
def test_imports_go_down() -> None:
    assert [pair for pair in loaded() if floor(pair[1]) > floor(pair[0])] == []


def test_rules_need_nothing_else() -> None:
    others = {other for module, other in loaded() if module.startswith("rules.") and not other.startswith("rules.")}
    assert others == READ_BY_RULES


def test_the_folders_of_columns_import_in_the_order_that_their_package_lists() -> None:
    """Here, imports inside functions and for types count, too."""
    columns = HERE / "flows" / "columns"
    folders = re.findall(r"^- `(\w+)/`", (columns / "__init__.py").read_text(encoding="utf-8"), re.MULTILINE)
    for path in set(columns.rglob("*.py")) - {columns / "__init__.py"}:
        imported = re.findall(r"(?:from|import) bloompy_mr\.flows\.columns(?:\.| import )(\w+)", path.read_text(encoding="utf-8"))
        assert set(imported) <= set(folders[folders.index(path.parent.name) :]), path

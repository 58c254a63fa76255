"""Finds all `Bloom` classes of our packages."""

import re
from functools import cache
from importlib import import_module
from pathlib import Path

from bloompy import Bloom

ROOT = Path(__file__).parents[2]
PACKAGES = ("bloompy", "bloompy_fs", "bloompy_mr", "bloompy_paxos")
_DIRECT_SUBCLASS = re.compile(r"^class \w+\(.*\bBloom\b", re.MULTILINE)


@cache
def our_programs(root=ROOT):
    """Import each module with rules or with a subclass of `Bloom`, and return the programs that these modules define."""
    programs = {}
    for file in sorted(file for package in PACKAGES for file in (root / package).rglob("*.py")):
        parts = file.relative_to(root).with_suffix("").parts
        if {"rules", "std"} & {*parts[:-1]} or _DIRECT_SUBCLASS.search(file.read_text(encoding="utf-8")):
            module = import_module(".".join(parts).removesuffix(".__init__"))
            classes = [value for value in vars(module).values() if isinstance(value, type) and issubclass(value, Bloom)]
            programs |= dict.fromkeys(base for cls in classes for base in cls.__mro__ if issubclass(base, Bloom))
    return list(programs)

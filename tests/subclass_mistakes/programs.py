"""Builds a user's subclass of a system from the parts in `subclasses.txt`, with a mistake from `mistakes.txt`."""

from __future__ import annotations

import linecache
import re
from pathlib import Path
from random import Random
from textwrap import indent
from typing import Any, NamedTuple
from zlib import crc32

from bloompy import Bloom, channel

FAILING_EXPRESSIONS = (
    "1000 // {n}",
    "(1,)[{n} == 0]",
    "int(str({n} or 'none'))",
    "({n} or None).real",
    "(({n} or 'none') + 1)",
    "checked({n})",
    "asserted({n})",
    "first_of({n})",
)


class Messages(Bloom):
    """The channels of a user's own service."""

    request = channel("@server, client, verb, name")
    reply = channel("@client, verb, name -> value")


def _sections(file: str) -> dict[str, str]:
    _, *sections = Path(__file__).with_name(file).read_text().split("\n== ")
    return dict(section.split("\n", 1) for section in sections)


PARTS = _sections("subclasses.txt")
MISTAKES = _sections("mistakes.txt")


class Mistake(NamedTuple):
    """Rules that fail for the requests whose names begin with "bad"."""

    title: str
    fails: str  # "writes", "later writes" or "reads"
    rules: str
    reads_built_in_writes: bool  # whether the class also counts puts, new directories or submitted jobs

    @classmethod
    def draw(cls, random: Random) -> Mistake:
        heading, rules = random.choice(list(MISTAKES.items()))
        expression = random.choice(FAILING_EXPRESSIONS)
        rules = re.sub(r"FAILING\((.+?)\)", lambda call: expression.format(n=call[1]), rules)
        title, fails = heading.split(": ")
        # A NameNode derives the outcomes of writes from their results, so no result may depend on an outcome.
        return cls(title, fails, rules, reads_built_in_writes=random.random() < 0.5 and title != "the result of a write")

    def source(self, base: str, is_mended: bool = False) -> str:
        """Return the user's module. The repair changes only a helper function, so the text of the rules does not reveal it."""
        rules = f"{PARTS['counting']}\n{self.rules}"
        lines = [line for line in PARTS[base].splitlines() if self.reads_built_in_writes or not line.endswith("# built-in")]
        text = "\n".join([PARTS["module"], *lines, "", indent(rules, "    ")])
        durable_tables = tuple(re.findall(r"(\w+) = table\(.*durable=True", rules))
        amount = "int(name[-3:])" if is_mended else '0 if "bad" in name else int(name[-3:])'
        return text.replace("DURABLE", repr(durable_tables)).replace("AMOUNT", amount)

    def subclass(self, base: str, is_mended: bool = False) -> Any:
        """Return the class, as a notebook's cell would define it."""
        source = self.source(base, is_mended)
        file = f"mine_{crc32(source.encode()):08x}.py"
        linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
        namespace: dict[str, Any] = {"__name__": "mine"}
        exec(compile(source, file, "exec"), namespace)
        return namespace["Mine"]

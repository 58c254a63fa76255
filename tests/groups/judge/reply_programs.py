"""Random servers whose requests have no number. A request passes some random *stages*, and then a random *ending* answers it.

Each request has a `token`, which is a power of two. So a result shows exactly which requests it is made of.
`reply_parts.txt` has the stages and endings, and explains their notation.
"""

from __future__ import annotations

import re
import warnings
from pathlib import Path
from random import Random
from typing import NamedTuple

from bloompy import exec_source
from tests.misleading import misleading_rules_accepted

TOKENS = (2, 4, 8)
"""The tokens of the requests of one round."""
IGNORED = 16
REFUSED = 32
"""A server may ignore the one of these tokens, and answer the other at once."""

_TEXT = """
from bloompy import *

class Wire(Bloom):
{wire}

class Server(Wire):
    beat = periodic({beat_s})
{server}

    @rule
    def serving(self):
{rule}

class Worker(Wire):
    beat = periodic(0.35)
{worker_has}

    @rule
    def working(self):
        idle = (1 for b in self.beat)
{worker}

def set_up(sim, server, tasks):
    seen = []
{python}
"""
_INDENTS = {"wire": 4, "server": 4, "rule": 8, "worker_has": 4, "worker": 8, "python": 4}


class Part(NamedTuple):
    kind: str
    name: str
    traits: frozenset[str]
    text: str


def _read_parts():
    text = Path(__file__).with_name("reply_parts.txt").read_text(encoding="utf-8")
    for block in text.split("\n== ")[1:]:
        title, _, lines = block.partition("\n")
        kind, name, traits = re.fullmatch(r"(\w+): ([^;]+);?(.*)", title).groups()
        yield Part(kind, name, frozenset(traits.split()), lines)


PARTS = list(_read_parts())


class ReplyProgram(NamedTuple):
    """A random server. `names` has its classes and `set_up`, and `traits` those of all its parts."""

    text: str
    names: dict
    parts: tuple[str, ...]
    traits: frozenset[str]


def _draw_parts(random, traits):
    def draw(kind, needed=frozenset()):
        unfit = {"remote"} if "inserted" in traits else set()
        unfit |= {"single"} if "replicated" in traits else set()
        return random.choice([part for part in PARTS if part.kind == kind and needed <= part.traits and not part.traits & unfit])

    family = random.choice(["own", "own", "own", "stateful", "barrier", "barrier", "round"])
    if family == "own":
        entries = [draw("entry")] if random.random() < 0.6 else []
        return [*entries, *(draw("stage") for _ in range(random.choice([0, 0, 1, 1, 1, 2, 3]))), draw("own")]
    stages = [draw("stage", {"quick"}) for _ in range(random.choice([0, 0, 1, 2]))]
    return [*stages, draw(family)] if family == "stateful" else [*stages, draw("store"), draw(family), draw("result")]


def random_program(seed):
    random = Random(f"reply program {seed}")
    traits = {trait for trait, share in [("inserted", 0.2), ("replicated", 0.2)] if random.random() < share}
    parts = _draw_parts(random, traits)
    traits = traits.union(*(part.traits for part in parts))
    request = "client, topic -> token" if "shared" not in traits and random.random() < 0.2 else "client, topic, token"
    reply = "client, topic" if "bare" in traits else "client, topic, result"
    lines = {section: [] for section in _INDENTS}
    if "inserted" in traits:
        lines["wire"] += [f'request = interface.input("{request}")', f'reply = interface.output("{reply}")']
    else:
        lines["wire"] += [f'request = channel("@to, {request}")', f'reply = channel("@{reply}")']
    traits |= {"keyed"} if "->" in request else set()
    source = "request"
    for number, part in enumerate(parts):
        text = re.sub(r"«(.*?)»", lambda choices: random.choice(choices[1].split("¦")), part.text)
        text = text.replace("REPLY", "self.reply <=" if "inserted" in traits else "self.reply <~").replace("IN", source)
        text = text.replace("COLUMNS", "client, topic, token").replace("ROW", "r.client, r.topic, r.token")
        if "OUT" in text:
            source = f"stage{number}"
            lines["server"] += [] if "OUT =" in text else [f'{source} = scratch("client, topic, token")']
        for line in filter(None, text.replace("OUT", source).replace("$", str(number)).splitlines()):
            section, _, code = line.partition(": ")
            lines[section].append(code)
    sections = {section: "\n".join(" " * indent + line for line in lines[section]) for section, indent in _INDENTS.items()}
    text = _TEXT.format(beat_s=random.choice([0.3, 0.45]), **sections)
    with warnings.catch_warnings(), misleading_rules_accepted():
        warnings.simplefilter("ignore", SyntaxWarning)
        names = exec_source(text, name="<random server>")
    return ReplyProgram(text, names, tuple(part.name for part in parts), frozenset(traits))

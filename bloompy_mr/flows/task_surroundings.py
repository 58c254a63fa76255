"""Finds out how a flow's functions depend on the process that runs them. A job runs them in several other processes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from io import IOBase
from random import Random, SystemRandom

from bloompy.base.user_code.bytecode import with_nested
from bloompy.base.user_code.impure_calls import ImpurityWalk
from bloompy.base.user_code.impure_functions import CLOCK, MACHINE
from bloompy.base.user_code.kept_state import state_in
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.engine.names.references import add_rule, named_by_query
from bloompy.engine.rows.tick_types import Environment
from bloompy.errors import MisleadingRule
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.ir.nodes import Python
from bloompy_mr.flows.work import RuleWork

_FILE_ACCESS = re.compile(r"\w*open|connect|load|loadtxt|(read|scan|load)_\w+|\w*from_?(file|txt)|exists|is_(file|dir)|stat|r?glob|iterdir")
"""The names with which libraries usually read files, as in `gzip.open` and `pandas.read_csv`. A false match only repeats a step."""


def walk_of(work: RuleWork, environment: Environment) -> ImpurityWalk:
    """Return a walk that begins at the rules of a job."""
    walk = ImpurityWalk(max_items=QUICK_ITEMS)
    for job_rule in work.rules:
        add_rule(walk, job_rule.rule.scope, named_by_query(job_rule.rule.query), environment)
    return walk


def has_unseen_inputs(work: RuleWork, walk: ImpurityWalk) -> bool:
    """Return whether the functions of a job may read the clock or a file. Its fingerprint covers neither."""
    if walk.new_calls((CLOCK, MACHINE)):
        return True
    templates = [node.template for job_rule in work.rules for node in expressions(job_rule.rule.query) if isinstance(node, Python)]
    names = re.findall(r"\.(\w+)", " ".join(templates))
    names += [name for function, _ in walk.code for code in with_nested(function.value.__code__) for name in code.co_names]
    names += [reached.name.rpartition(".")[2] for reached in walk.reached if callable(reached.value) and not reached.is_internal]
    return any(map(_FILE_ACCESS.fullmatch, names))


def check_no_state(work: RuleWork, walk: Walk) -> None:
    """Raise MisleadingRule if the functions of a job keep state from call to call, since each process would have its own copy."""
    used_up = (reached.name for reached in walk.run().reached if not reached.is_internal and _changes_with_use(type(reached.value)))
    if state := state_in(walk) or next(used_up, ""):
        message = f"a function of {work.name} keeps state in {state}, but each process of a job would have its own copy"
        hint = "to count or remove duplicates, use an aggregate or a key; to cache or load something, use functools.cache"
        raise MisleadingRule(message, work.rules[0].rule.span, hint=f"{hint}; or stay in one process with a larger small=")


def _changes_with_use(kind: type) -> bool:
    """Return whether a class is an iterator, such as `itertools.count`, or a generator of random numbers."""
    is_generator = issubclass(kind, Random) or (kind.__module__.startswith("numpy.random") and hasattr(kind, "random"))
    return (is_generator or issubclass(kind, Iterator)) and not issubclass(kind, IOBase | SystemRandom)

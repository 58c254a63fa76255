"""Tells the rules that a user has written from bloompy's own."""

from __future__ import annotations

from bloompy.base.user_code.ownership import is_core_file, is_our_file
from bloompy.language.ir.nodes import Rule

INPUT_GUARD = "one_input_in_each_tick"
"""The name of the invariants that `bloompy/program/losing_inputs.py` adds to a module."""

SERVED = "served"
"""The last entry in `Rule.made` of each rule that bloompy adds to serve the clients of a class (`bloompy/runtime/services`)."""
READING = "reading"
"""The entry before it, if such a rule only serves reads and watches. No row of the user can make it fail in a tick without input."""


def is_served(rule: Rule) -> bool:
    """Return whether bloompy has added a rule to serve the clients of a class."""
    return SERVED in rule.made


def is_written_by_user(rule: Rule) -> bool:
    """Return whether a user has written a rule. A generated rule may point at the user's declaration, but it has no method's scope."""
    return bool(rule.scope) and not is_our_file(rule.span.file)


def is_servers_file(file: str) -> bool:
    """Return whether a source file belongs to the replicated log, the file system or MapReduce."""
    return is_our_file(file) and not is_core_file(file)


def is_users_rule(rule: Rule) -> bool:
    """Return whether a user has written a rule, and it applies in every tick."""
    return rule.kind != "bootstrap" and is_written_by_user(rule)


def is_input_guard(rule: Rule) -> bool:
    """Return whether a rule is an invariant that we have added to a module, to limit its input in each tick."""
    return rule.label.endswith(f".{INPUT_GUARD}")

"""Explains why a node cannot start with its store: a view or an invariant of the user fails on a stored row.

Release 0.3.0 committed such rows. Today, a store has one only if the rule has changed since the row was written.
"""

from __future__ import annotations

from bloompy.base.user_code.ownership import is_our_file
from bloompy.errors import InvariantViolation, KeyConflict
from bloompy.errors.rule_notes import rule_lines, rule_note
from bloompy.language.analysis.guarded_rules import guarded_rules
from bloompy.language.ir.nodes import Program

_HINT = (
    "hint: this rule fails on the rows in the store, so the node cannot start. No rows have been lost. "
    "Change your rules so that they accept or skip the row, and restart with the same store. You can then correct or delete the row"
)


def add_stored_row_hint(error: BaseException, program: Program) -> None:
    """Add the remedy to the error of a node's first tick after it has loaded rows, if a user's rule has raised it."""
    places = [rule_note(error).removeprefix("in rule ")]
    if isinstance(error, KeyConflict):
        places += error.rules
    elif isinstance(error, InvariantViolation):
        places.append(error.rule)
    rules = [rule for rule in program.rules if rule.place in places]
    # A failed migration has another remedy, and our own invariants stop a server on purpose. Our views may read those of the user.
    guarded = guarded_rules(program)
    near_user = () if guarded is None else guarded.program.rules
    is_users_mistake = any(not is_our_file(rule.span.file) or rule in near_user for rule in rules)
    if is_users_mistake and all(rule.kind != "bootstrap" for rule in rules):
        # The usual hint of an invariant points to the tick's input, but this tick has none.
        hint = getattr(error, "hint", None) if isinstance(error, InvariantViolation) else None
        error.__notes__ = [*(note for note in getattr(error, "__notes__", ()) if note not in (_HINT, f"hint: {hint}")), _HINT]


def stored_row_lines(error: BaseException) -> list[str]:
    """Return the lines for the log that show the rows and the remedy, or no lines if the error does not have this remedy."""
    return [*(f"{line:.1000}" for line in rule_lines(error)[1:]), _HINT] if _HINT in getattr(error, "__notes__", ()) else []

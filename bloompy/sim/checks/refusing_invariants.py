"""Decides whether a user's invariant fails a simulation, or only rejects the request that would violate it, as on a real node.

An invariant has two uses: it is a property that a test checks, and a constraint on what clients may write. A test that allows dead letters
must not lose its properties by that. So it must say that its invariants are constraints.
"""

from __future__ import annotations

from bloompy.base.user_code.ownership import is_our_file
from bloompy.language.ir.nodes import Program

REFUSING_INVARIANTS = "refusing invariants"
"""The name for `allow`, in simulations and models."""


def users_invariants(program: Program) -> frozenset[str]:
    """Return the places of the user's invariants, as `InvariantViolation.rule` has them."""
    return frozenset(rule.place for rule in program.rules if rule.kind == "invariant" and not is_our_file(rule.span.file))

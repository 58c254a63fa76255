"""The slowest rules of a running program, read from its profile. This is cheaper than `explain()`, which also builds all plans."""

from __future__ import annotations

from collections import defaultdict

from bloompy.engine.explain.explanation import Counts
from bloompy.engine.explain.explanation_builder import EvaluatorInternals, place_of
from bloompy.engine.explain.profile import Identity, rule_identity
from bloompy.language.compiler.quoting.one_line_source import rule_source_text
from bloompy.language.ir.nodes import Rule

type Hot = tuple[Rule, str, str, Counts]
"""A rule, its file and line, its source text, and the profiler's measurements for it."""


def hottest(internals: EvaluatorInternals, limit: int) -> list[Hot] | None:
    """Return up to `limit` rules that have taken the most time, slowest first. Return None if the program is not being profiled."""
    if internals.profile is None:
        return None
    # The compiler may have split one rule into several rules (`derivations`), so add up their measurements.
    counts: defaultdict[Identity, Counts] = defaultdict(Counts)
    for component in internals.lowered.components:
        for derivation in component.derivations:
            counts[rule_identity(derivation.rule)] += sum(internals.profile.of(derivation).values(), Counts())
    # Report the rules as the user wrote them, because the planner may have rewritten `derivation.rule`.
    rules = {rule_identity(rule): rule for rule in internals.program.rules}
    timed = [identity for identity in counts if identity in rules and counts[identity].seconds]
    timed.sort(key=lambda identity: -counts[identity].seconds)
    slowest: list[Hot] = []
    for identity in timed[:limit]:
        rule = rules[identity]
        slowest.append((rule, place_of(rule), rule_source_text(rule, internals.program), counts[identity]))
    return slowest

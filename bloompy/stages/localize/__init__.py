"""Localization: turns rules that span many nodes into rules that each node runs, and messages between the nodes.

A table or view with an `@` column is *placed*: each row is stored at the node that this column names. That node is the row's *place*. A
*global* rule reads and fills only placed collections, as if all rows were in one database. Any other rule is *local*: it sees only the rows
of the node that runs it. The code calls a local rule an "own" rule.

The classic method splits a global rule so that each body reads one node, and forwards the intermediate results (Loo, Condie and others,
"Declarative Networking", CACM 2009, section 3). bloompy uses another method: a node subscribes to the remote rows that it needs, and keeps
copies of them. The node then runs the rule as it was written.

`localized`, below, is the entry point. It uses these modules, in this order:

- `rule_classification` decides which rules are global, and collects all rules in a `PlacedRules` (`program_builder`).
- `subquery_placement` chooses the node that computes a value such as `len(…)`.
- `rule_placement` chooses the node at which each global rule runs, finds its remote reads, and rejects rules that no node can run.
- `key_conflicts` rejects views that could have two values for a key while messages are in flight.
- `remote_divisors` refuses a division by a count that has not arrived yet.
- `cross_node_recursion` finds the views that depend on themselves through other nodes.
- `subscription_rules` generates the rules that the nodes run.

The generated rules call two more modules: `cyclic_derivation_guard` keeps a row from depending on itself, and `sent_row_schema_checks`
validates received rows.
"""

from __future__ import annotations

from bloompy.language.analysis.stratification import strata
from bloompy.language.ir.nodes import Program
from bloompy.stages.localize.key_conflicts import check_key_conflicts
from bloompy.stages.localize.remote_divisors import check_remote_divisors
from bloompy.stages.localize.rule_classification import place_rules
from bloompy.stages.localize.subscription_rules import with_message_rules


def localized(program: Program) -> Program:
    """Return the program that each node runs. If no rule needs another node, return `program` itself.

    Args:
        program: a program whose tables and views have `@` columns, and whose rules treat the rows of all nodes as one database.

    Raises:
        Unstratifiable: the program negates or aggregates within a recursion. This is an error on a single node too.
        Misplaced: a rule cannot be turned into messages. The hint says what to write instead.
    """
    # If the program cannot be stratified as it was written, report that, and not an error about generated rules.
    strata(program)
    placement = place_rules(program)
    check_key_conflicts(placement.program, placement.plans)
    if not any(plan.crosses for plan in placement.plans.values()):
        return program
    check_remote_divisors(placement.program, placement.plans.values())
    return with_message_rules(placement.program, placement.plans, placement.location_columns)

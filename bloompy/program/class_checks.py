"""Looks for the misleading rules that only a whole class shows. The functions import the compiler late, as in `rule_methods.py`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bloompy.base.source_span import Span, without_calls
from bloompy.base.user_code.ownership import is_our_file
from bloompy.errors import MisleadingRule, RuleError
from bloompy.errors.base import raise_all
from bloompy.language.compiler.operations import Operation
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.language.ir import nodes
from bloompy.program.batching import is_server, takes_one_row, users_choice, users_requests
from bloompy.program.class_cache import cached_per_class, modules_of
from bloompy.program.rule_methods import compiled_method

if TYPE_CHECKING:
    from bloompy.program.class_protocol import ProgramClass

_COMBINE = "combine the rows outside the loop, with len, sum, min or max"


def check_partial_blocks(cls: type[ProgramClass]) -> None:
    """Raise an error if a missing row could silently cost a block some of its statements, while others apply.

    This covers inherited methods too, because a subclass that fills a scratch from a timer makes its readers need no request.
    """
    rules = cls.program_ir.rules
    failing = {(rule.scope, rule.statement, lookup) for rule in rules if rule.requirement for lookup in rule.requirement.in_values}
    errors = []
    for name, declaration in cls._declared.items():
        if isinstance(declaration, RuleMethod) and not is_our_file(declaration.function.__code__.co_filename):
            method = compiled_method(cls, name)
            for block in method.partial_blocks:
                if not (block.statements and all((method.rules[0].scope, number, block.lookup) in failing for number in block.statements)):
                    errors.append(MisleadingRule(block.message, block.span, hint=block.hint))
    raise_all(errors)


def check_whole_program(cls: type[ProgramClass], program: nodes.Program) -> None:
    """Raise MisleadingRule for the mistakes that only the whole program shows. The stages have not run yet."""
    from bloompy.language.compiler.mistakes.endless_sends import endless_sends
    from bloompy.language.compiler.mistakes.flags import flags_tested_for_rows
    from bloompy.language.compiler.mistakes.misleading_operations import inserts_seen_too_early, missing_returns

    # Only multiple inheritance brings unrelated classes together.
    if len(cls.__bases__) > 1:
        from bloompy.program.table_clashes import check_table_clashes

        check_table_clashes(cls)
    own_rules = [rule for method in cls._own_rules.values() for rule in method.rules]
    modules = modules_of(cls).items()
    event_inputs = {f"{prefix}.{name}" for prefix, module in modules for name in getattr(module.program, "__event_inputs__", ())}
    errors: list[RuleError] = []
    for name, declaration in cls._declared.items():
        if isinstance(declaration, RuleMethod) and declaration.scope == "node":
            method = compiled_method(cls, name)
            is_own = cls._owners[name] is cls
            errors += flags_tested_for_rows(program, method, program.rules if is_own else own_rules, checks_defaults=is_own)
            if is_own:
                errors += endless_sends(program, method.rules, event_inputs)
            if isinstance(declaration, Operation):
                errors += inserts_seen_too_early(program, method)
                errors += missing_returns(program, name, declaration, method) if is_own else ()
    raise_all(errors)


@cached_per_class
def _reported_lost_updates(cls: type) -> set[Span]:
    """Return the place where a class keeps the statements for which it has had a warning of a lost update."""
    return set()


def check_lost_updates(cls: type[ProgramClass], program: nodes.Program) -> None:
    """Report the rules in which two rows of one tick would lose an update. The stages have not run yet.

    A user who has asked for shared ticks gets a warning, which a subclass doesn't repeat. If a server shares them, the class is refused.
    """
    is_chosen = users_choice(cls) == "all"
    if takes_one_row(cls) or not (is_chosen or is_server(cls)):
        return
    from bloompy.language.compiler.mistakes.lost_updates import TickSharing, lost_updates
    from bloompy.language.compiler.mistakes.suspicious_code import issue_warning

    sharing = TickSharing.of(cls)
    if is_chosen:
        remedy = sharing.hint or ("" if sharing.single_rows else 'remove __batch__ = "all" from the class')
    else:
        remedy = sharing.hint
        sharing = sharing._replace(single_rows=(*sharing.single_rows, *users_requests(cls, program)))
    reported = {span for base in cls.__mro__[1:] if hasattr(base, "_declared") for span in _reported_lost_updates(base)}
    errors = []
    for name, declaration in cls._declared.items():
        if not isinstance(declaration, RuleMethod) or declaration.scope != "node":
            continue
        # A subclass can make an inherited rule lose updates: it may fill that rule's scratch from messages, or let them share ticks.
        if cls._owners[name] is not cls and is_our_file(declaration.function.__code__.co_filename):
            continue
        for statement, problem in lost_updates(program, compiled_method(cls, name), sharing):
            span = without_calls(statement)  # One report is enough for all calls of a helper.
            if not (is_chosen or remedy):
                errors.append(MisleadingRule(problem, span, hint=f'{_COMBINE}, or write __batch__ = "all" if the rule is right as it is'))
            elif span not in reported:
                _reported_lost_updates(cls).add(span)
                issue_warning(declaration.function, span, f"{problem}; {remedy}, or {_COMBINE}" if remedy else f"{problem}; {_COMBINE}")
    raise_all(errors)

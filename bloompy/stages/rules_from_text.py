"""Lets a stage (a function that rewrites a program) add statements that are given as source text.

The text is wrapped in a method, and compiled like any rule method. The resulting rules are then attributed to a line of the user's source,
so that errors and reports can point there.
"""

from __future__ import annotations

import builtins
import itertools
import re
import textwrap
from collections.abc import Mapping
from typing import Any

from attrs import evolve

from bloompy import agg
from bloompy.base.human_readable_text import did_you_mean
from bloompy.base.source_span import Span
from bloompy.errors import RuleError, StageError, UsageError
from bloompy.language.analysis.dependencies import expressions
from bloompy.language.compiler.borrowed_names import current_value
from bloompy.language.compiler.class_scope import ClassScope
from bloompy.language.compiler.compile import compile_method
from bloompy.language.compiler.rule_decorators import MethodKind, RuleMethod
from bloompy.language.compiler.source_lookup import exec_source
from bloompy.language.ir.nodes import Collection, Global, Program, Rule
from bloompy.language.ir.rewrite import rebuild
from bloompy.stages.generated_rule_helper_calls import calling

_KINDS: dict[str, MethodKind] = {"rule": "rule", "bootstrap": "bootstrap", "invariant": "invariant"}


def stated(program: Program, kind: str, text: str, near: str = "") -> Program:
    """Add a statement to a program. Write the statement as text, as you would in a rule method.

        program = stated(program, "invariant", "(x for x in self.link if x.cost < 0)", near="link")

    Args:
        program: the program that the stage got.
        kind: "rule", "bootstrap" or "invariant".
        text: one statement or several. The statements can use params, `agg`, Python's builtins and all collections, including the private
            collections of inner modules. They cannot call methods of the class.
        near: the name of a collection, or of a rule method as "Class.method". Errors and reports point at the line where it is defined.
            By default, they point at the line of this call.

    Raises:
        StageError: the text has a mistake, or there is no such `kind` or `near`. The error shows the text and the line of `near`.
        UsageError: the first argument is not a program.
    """
    if not isinstance(program, Program):
        raise UsageError(f"stated({program!r:.200}, …): this is not a program", hint="call it in a stage, with the program that it got")
    return stated_at(program, kind, text, near, Span.of_caller(1))


def stated_at(program: Program, kind: str, text: str, near: str, caller: Span) -> Program:
    """Add a statement to a program, like `stated`. Errors point at `caller` if `near` does not provide a line."""
    span = _span_near(program, near, caller)
    if not isinstance(kind, str) or kind not in _KINDS:
        raise StageError(f"{kind!r:.200} is not a kind of statement", caller, hint='write "rule", "bootstrap" or "invariant"')
    if not isinstance(text, str) or not text.strip():
        raise StageError(f"{text!r:.200} is not the text of a statement", caller, hint='pass a string such as "self.path <= self.link"')
    label = _unused_label(program, near or kind)
    try:
        rules, temporaries = compile_text(program, _KINDS[kind], text, label.rpartition(".")[2], {})
    except SyntaxError as error:
        if isinstance(error, RuleError):
            message = error.message
            hint = error.hint
        else:
            message = error.msg
            hint = "write it as in a rule method"
        raise StageError(f"{message}, in this text that a stage adds: {text.strip()}", span, hint=hint) from None
    # A rule with the scope "" can use no global names except Python's builtins.
    new_rules = _with_span(tuple(evolve(rule, label=label, scope="") for rule in rules), span)
    new_collections = _with_span(tuple(temporaries), span)
    return evolve(program, collections=(*program.collections, *new_collections), rules=(*program.rules, *new_rules))


def _span_near(program: Program, near: str, caller: Span) -> Span:
    """Return the source span of the collection or rule method `near`, or `caller` if `near` is empty or has no line.

    Raises:
        StageError: the program has no collection or rule method of that name.
    """
    spans = {"": caller}
    spans |= {rule.label: rule.span for rule in reversed(program.rules)}  # reversed, so that the first statement of a method wins
    spans |= {collection.name: collection.span for collection in program.collections}
    if not isinstance(near, str) or near not in spans:
        names = [*(rule.label for rule in program.rules), *program.suggestible_names]
        hint = did_you_mean(str(near), names, 'name a collection, or a rule method as "Class.method"')
        raise StageError(f"near={near!r:.200}: {program.name} has no such collection or rule", caller, hint=hint)
    return spans[near] if spans[near].line else caller


def _unused_label(program: Program, near: str) -> str:
    """Return a label such as "Routes.for_link", with a method name that no rule of the program uses yet.

    The name must be unique, because rule counts are kept by label, and temporaries are named "method:name".
    """
    base_label = program.name.rpartition(".")[2] + ".for_" + re.sub(r"\W", "_", near)
    used_names = {rule.label.rpartition(".")[2] for rule in program.rules} | {name.partition(":")[0] for name in program.by_name}
    labels = itertools.chain([base_label], (f"{base_label}_{number}" for number in itertools.count(2)))
    return next(label for label in labels if label.rpartition(".")[2] not in used_names)


def compile_text(
    program: Program, kind: MethodKind, text: str, method_name: str, names: Mapping[str, Any]
) -> tuple[list[Rule], list[Collection]]:
    """Compile `text` as the body of a rule method of the program. Return the rules, and the temporaries that they need.

    The text may also use the globals in `names`, which the caller must then replace in the rules.

    Raises:
        SyntaxError: the text is not valid Python, is not a valid rule, or uses a global name that is not a builtin.
    """
    source = f"def {method_name}(self):\n{textwrap.indent(textwrap.dedent(text), '    ')}\n"
    function = exec_source(source, {"__name__": __name__, "agg": agg, **names})[method_name]
    # The program is flat, so recover its inner modules from the dotted names: "a.b.put" implies the modules "a" and "a.b".
    paths = (name.split(".") for name in (*program.by_name, *program.parameters) if ":" not in name)
    modules = frozenset(".".join(path[:end]) for path in paths for end in range(1, len(path)))
    scope = ClassScope(program.name, program.by_name, dict.fromkeys(program.parameters), modules, {}, encapsulated=False)
    method = compile_method(RuleMethod(function, kind), scope)

    def by_full_name(node: Any) -> Any:
        """Name a support function with its module, because these rules have no scope that could hold it."""
        function = current_value(method.borrowed[node.name]) if isinstance(node, Global) and node.name in method.borrowed else None
        return node if function is None else calling(function, span=node.span).parts[0]

    rules = [rebuild(rule, by_full_name) for rule in method.rules]
    for node in (node for rule in rules for node in expressions(rule.query)):
        if isinstance(node, Global) and not hasattr(builtins, node.name) and node.name not in names:
            raise StageError(f"{node.name} is not defined", hint="use only `self`, `agg` and Python's builtins; write values into the text")
    return rules, method.temporaries


def _with_span(nodes: tuple[Any, ...], span: Span) -> tuple[Any, ...]:
    """Return copies of IR nodes in which every part points at `span`. The added text is not in any file, so its own spans are useless."""
    return rebuild(nodes, lambda node: evolve(node, span=span))

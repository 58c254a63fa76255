"""Shows the parts of a compiled rule without the names that the compiler has generated. `WrittenForms` is the entry point.

The compiler turns `max(self.kv, key=lambda e: e.value)` into `max_by(keyed(some_kv.value, some_kv) for some_kv in self.kv)`. It turns
`high, low = split(x)` into a loop with one round, whose variable is `some_low`. A reader has written none of these names.
"""

from __future__ import annotations

import ast
import re
from contextlib import suppress
from functools import cached_property

from bloompy.base.source_span import Span, calls_of, written_span
from bloompy.base.syntax_trees import all_nodes
from bloompy.language.compiler.quoting.enclosing_lines import contains
from bloompy.language.compiler.quoting.method_source import in_one_line, method_around, text_at
from bloompy.language.ir.nodes import Iterate, Rule
from bloompy.language.ir.rules import TEMPLATE_CLASS
from bloompy.language.ir.walk import target_names

_GENERATED_VARIABLE = re.compile(r"some_([^\W\d]\w*?)\d*")
_GENERATED_WORD = re.compile(r"\b(?:some_\w+|keyed|unpacked|is_sequence|rows?_in|key_in|hashable|with_state|tie_winner|Interpolation)\b")


class WrittenForms:
    """Translates the variables and the printed expressions of one rule for a reader."""

    def __init__(self, rule: Rule) -> None:
        self._rule = rule
        self._variables = [name for clause in rule.query.body for name in target_names(getattr(clause, "target", "_"))]
        self._assignments: dict[str, ast.Assign] = {}  # by the generated variable that holds the result of their call
        self._assignment_spans: dict[str, Span] = {}
        for clause in rule.query.body:
            if isinstance(clause, Iterate) and isinstance(clause.target, str) and _is_single_item(clause) and self._original(clause.target):
                span = written_span(clause.span)
                for node in all_nodes(*filter(None, [method_around(span)])):
                    if isinstance(node, ast.Assign) and contains(node, span):
                        self._assignments[clause.target] = node
                        self._assignment_spans[clause.target] = Span.of(node, span.file)

    @cached_property
    def _syntax(self) -> list[ast.AST]:
        """All nodes of the methods that lead to the rule. Most rules have no generated names, and never need them."""
        spans = [*calls_of(self._rule.span), self._rule.span] if self._rule.scope else []
        return [node for method in map(method_around, spans) if method for node in ast.walk(method)]

    @cached_property
    def _written_names(self) -> set[str]:
        return {node.id for node in self._syntax if isinstance(node, ast.Name)}

    def assignment(self, variable: str) -> str | None:
        """Return the assignment for which the compiler has generated a variable, or None for any other variable."""
        span = self._assignment_spans.get(variable)
        return None if span is None else in_one_line(text_at(span))

    def variable(self, name: str) -> str:
        """Return the written name of a variable of the rule, unless another variable has that name too."""
        if name in self._assignments:
            return ast.unparse(self._assignments[name].targets[0])
        return self._renamed(name, {*self._variables})

    def expression(self, text: str, renames: bool = True) -> str:
        """Translate an expression that `ir.printer` has printed. Without `renames`, the variables of loops keep their generated names."""
        if _GENERATED_WORD.search(text):
            with suppress(SyntaxError):  # A stage has put a constant into the rule that has no literal.
                tree = _SupportCallRemover(self._written_names, self._assignments).visit(ast.parse(text))
                names = {*self._variables, *(node.id for node in ast.walk(tree) if isinstance(node, ast.Name))}
                for node in ast.walk(tree):
                    if isinstance(node, ast.Name) and (renames or node.id in self._assignments):
                        node.id = self.variable(node.id) if node.id in self._variables else self._renamed(node.id, names)
                    elif isinstance(node, ast.arg) and renames:
                        node.arg = self._renamed(node.arg, names)
                return ast.unparse(tree.body[0].value)
        return text

    def _original(self, name: str) -> str | None:
        """Return the name from which the compiler has made this one, or None if the user wrote it."""
        generated = _GENERATED_VARIABLE.fullmatch(name)
        return generated[1] if generated and self._written_names and name not in self._written_names else None

    def _renamed(self, name: str, names_in_use: set[str]) -> str:
        original = self._original(name)
        if original is None:
            return name
        is_ambiguous = any(original in (other, self._original(other)) for other in names_in_use - {name})
        return name if is_ambiguous else original


def _is_single_item(loop: Iterate) -> bool:
    """Return whether a loop has the form `for variable in (call,)`, whose parts all have the position of the call."""
    return loop.source.span == loop.span and getattr(loop.source, "template", "").endswith(",)")


class _SupportCallRemover(ast.NodeTransformer):
    """Replaces the calls of `support_functions` by ordinary Python, and the items of an unpacked result by their names."""

    def __init__(self, written_names: set[str], assignments: dict[str, ast.Assign]) -> None:
        self._written_names = written_names
        self._assignments = assignments

    def visit_Subscript(self, node: ast.Subscript) -> ast.AST:
        match node:
            case ast.Subscript(ast.Name(variable), ast.Constant(int(index))) if variable in self._assignments:
                targets = getattr(self._assignments[variable].targets[0], "elts", [])
                if index < len(targets):
                    return ast.Name(ast.unparse(targets[index]).removeprefix("*"), ast.Load())
            case ast.Subscript(ast.Call(ast.Name("unpacked"), [value, *numbers]), position) if "unpacked" not in self._written_names:
                match (*numbers, position):
                    case (ast.Constant(int(count)), ast.Constant(int(star)), ast.Constant(int(index))):
                        return ast.Subscript(self.visit(value), _position_of_target(index, count, star), ast.Load())
        return self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.expr:
        self.generic_visit(node)
        if not isinstance(node.func, ast.Name) or node.func.id in self._written_names - {"dict"}:
            return node
        function = node.func.id.removeprefix("some_")
        match function, node.args:
            case ("keyed", [_, _]):
                return ast.Tuple(node.args, ast.Load())
            case ("unpacked" | "row_in" | "key_in", [value, _]) | ("rows_in", [value, _, _]) | ("hashable" | "with_state", [value]):
                return value
            case ("dict", [ast.DictComp() as value]) if not node.keywords:
                return value
            case ("dict_of", [ast.SetComp(ast.Tuple([key, value]), loops)]):
                return ast.DictComp(key, value, loops)
            case ("tie_winner", [_, items]):
                return ast.Call(ast.Name("min", ast.Load()), [items], [])
            case (called, parts) if called == TEMPLATE_CLASS and any(isinstance(part, ast.Interpolation) for part in parts):
                return ast.TemplateStr(parts)
            case ("Interpolation", [value, ast.Constant(), ast.Constant(str() | None as conversion), format_spec]):
                written_spec = format_spec if isinstance(format_spec, ast.JoinedStr) else None
                return ast.Interpolation(value, ast.unparse(value), ord(conversion) if conversion else -1, written_spec)
            case ("numbered", [_]):
                return ast.Call(ast.Name("enumerate", ast.Load()), node.args, [])
            case ("items_of", [ast.SetComp(ast.Tuple([_, item]), loops)]):
                return ast.ListComp(item, loops)
            case ("is_sequence", [value, ast.Constant(int(length))]):
                patterns = ["_"] * length + ["*_"] * len(node.keywords)
                return ast.Name(f"({ast.unparse(value)} matches [{', '.join(patterns)}])", ast.Load())
            case ("min_by" | "max_by" | "sorted_by", [ast.Call(ast.Name("sorted" | "ranked"), [pairs]) | pairs]):
                return _call_with_key(function.removesuffix("_by"), pairs, node.keywords) or node
        return node


def _position_of_target(index: int, count: int, star: int) -> ast.expr:
    """Return the index or slice that one of `count` targets gets, if the target at the index `star` takes the rest."""
    if index != star:
        return ast.Constant(index if index < star else index - count)
    return ast.Slice(ast.Constant(star), ast.Constant(star + 1 - count) if star + 1 < count else None)


def _call_with_key(function: str, pairs: ast.expr, options: list[ast.keyword]) -> ast.expr | None:
    """Return `function(items, key=lambda …)` for a comprehension of pairs `(key, item)`."""
    match pairs:
        case ast.GeneratorExp(ast.Tuple([key, item]), loops) | ast.ListComp(ast.Tuple([key, item]), loops):
            is_plain = len(loops) == 1 and not loops[0].ifs and ast.unparse(loops[0].target) == ast.unparse(item)
            items = loops[0].iter if is_plain else ast.GeneratorExp(item, loops)
            # If the item is not a variable, the key is written in terms of the comprehension's variables.
            parameter = ast.arg(item.id if isinstance(item, ast.Name) else "…")
            key_function = ast.Lambda(ast.arguments([], [parameter], None, [], [], None, []), key)
            return ast.Call(ast.Name(function, ast.Load()), [items], [ast.keyword("key", key_function), *options])
    return None

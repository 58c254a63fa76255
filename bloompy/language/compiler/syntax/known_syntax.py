"""Lists the syntax of Python on which the compiler has decided, and refuses any other.

Most of the compiler passes over nodes and fields that it does not know. So syntax from a later Python could silently get a wrong meaning.
Before you add to the table, make the new form work in rules, or give it an error of its own.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from functools import cache

from bloompy.errors import UnsupportedStatement
from bloompy.language.compiler.symbol_table import MethodNames

KNOWN_FIELDS = {
    # Statements. `desugaring/blocks` compiles some, and `mistakes/statement_errors` refuses the others.
    "AnnAssign": "target annotation value? simple",
    "Assert": "test msg?",
    "Assign": "targets value type_comment?",
    "AsyncFor": "target iter body orelse type_comment?",
    "AsyncFunctionDef": "name args body decorator_list returns? type_comment? type_params",
    "AsyncWith": "items body type_comment?",
    "AugAssign": "target op value",
    "Break": "",
    "ClassDef": "name bases keywords body decorator_list type_params",
    "Continue": "",
    "Delete": "targets",
    "Expr": "value",
    "For": "target iter body orelse type_comment?",
    "FunctionDef": "name args body decorator_list returns? type_comment? type_params",
    "Global": "names",
    "If": "test body orelse",
    "Import": "names is_lazy?",
    "ImportFrom": "module? names level? is_lazy?",
    "Match": "subject cases",
    "Nonlocal": "names",
    "Pass": "",
    "Raise": "exc? cause?",
    "Return": "value?",
    "Try": "body handlers orelse finalbody",
    "TryStar": "body handlers orelse finalbody",
    "TypeAlias": "name type_params value",
    "While": "test body orelse",
    "With": "items body type_comment?",
    # Expressions. `expression_compiler` compiles or refuses those that `desugaring` has not rewritten.
    "Attribute": "value attr ctx",
    "Await": "value",
    "BinOp": "left op right",
    "BoolOp": "op values",
    "Call": "func args keywords",
    "Compare": "left ops comparators",
    "Constant": "value? kind?",
    "Dict": "keys values",
    "DictComp": "key value? generators",
    "FormattedValue": "value conversion format_spec?",
    "GeneratorExp": "elt generators",
    "IfExp": "test body orelse",
    "Interpolation": "value str conversion format_spec?",
    "JoinedStr": "values",
    "Lambda": "args body",
    "List": "elts ctx",
    "ListComp": "elt generators",
    "Name": "id ctx",
    "NamedExpr": "target value",
    "Set": "elts",
    "SetComp": "elt generators",
    "Slice": "lower? upper? step?",
    "Starred": "value ctx",
    "Subscript": "value slice ctx",
    "TemplateStr": "values",
    "Tuple": "elts ctx",
    "UnaryOp": "op operand",
    "Yield": "value?",
    "YieldFrom": "value",
    # The patterns of `match`, for `desugaring/branches`.
    "MatchAs": "pattern? name?",
    "MatchClass": "cls patterns kwd_attrs kwd_patterns",
    "MatchMapping": "keys patterns rest?",
    "MatchOr": "patterns",
    "MatchSequence": "patterns",
    "MatchSingleton": "value?",
    "MatchStar": "name?",
    "MatchValue": "value",
    # Parts of other nodes.
    "ExceptHandler": "type? name? body",
    "ParamSpec": "name default_value?",
    "TypeVar": "name bound? default_value?",
    "TypeVarTuple": "name default_value?",
    "alias": "name asname?",
    "arg": "arg annotation? type_comment?",
    "arguments": "posonlyargs args vararg? kwonlyargs kw_defaults kwarg? defaults",
    "comprehension": "target iter ifs is_async",
    "keyword": "arg? value",
    "match_case": "pattern guard? body",
    "withitem": "context_expr optional_vars?",
    # Operators, and what happens to a name.
    **dict.fromkeys(("Add", "Sub", "Mult", "MatMult", "Div", "FloorDiv", "Mod", "Pow", "UAdd", "USub"), ""),
    **dict.fromkeys(("LShift", "RShift", "BitOr", "BitXor", "BitAnd", "Invert", "And", "Or", "Not"), ""),
    **dict.fromkeys(("Eq", "NotEq", "Lt", "LtE", "Gt", "GtE", "Is", "IsNot", "In", "NotIn"), ""),
    **dict.fromkeys(("Load", "Store", "Del"), ""),
}
"""The fields of each class of `ast` that can occur in a function. A field with a question mark may be None."""

_NEED_NO_CHECK = frozenset({str, type(None), *(cls for cls in (ast.Load, ast.Store) if not cls._fields)})
"""The most frequent values of fields that have nothing below them."""


def check_syntax_is_known(names: MethodNames, statements: Iterable[ast.stmt]) -> None:
    """Raise UnsupportedStatement if the statements use a class or a field of `ast` that is not in `KNOWN_FIELDS`."""
    # Some nodes, such as operators, have no position. So each node comes with the nearest one that has.
    queue: list[tuple[ast.AST, ast.AST]] = [(statement, statement) for statement in statements]
    for node, outer in queue:
        place = node if node._attributes else outer
        kind = type(node).__name__
        if kind not in KNOWN_FIELDS:
            raise _unknown_syntax_error(names, kind, place)
        may_be_none = _parsed_fields(KNOWN_FIELDS[kind])
        for field in node._fields:
            value = getattr(node, field, None)
            # A new field is empty in all code that does not use the new syntax.
            is_new = value is None and not may_be_none[field] if field in may_be_none else bool(value)
            if is_new:
                raise _unknown_syntax_error(names, f"{kind}.{field}", place)
            if type(value) in _NEED_NO_CHECK:
                continue
            if isinstance(value, ast.AST):
                queue.append((value, place))
            elif isinstance(value, list):
                queue += [(item, place) for item in value if isinstance(item, ast.AST)]


@cache
def _parsed_fields(fields: str) -> dict[str, bool]:
    """Return for each field in a value of `KNOWN_FIELDS` whether it may be None."""
    return {field.removesuffix("?"): field.endswith("?") for field in fields.split()}


def _unknown_syntax_error(names: MethodNames, syntax: str, place: ast.AST) -> UnsupportedStatement:
    message = f"this version of bloompy does not know this syntax of Python (ast.{syntax})"
    return UnsupportedStatement(message, names.span(place), hint="put it into a function of the module, and call that in the rule")

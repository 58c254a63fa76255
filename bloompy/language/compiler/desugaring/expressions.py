"""`Rewriter`, which rewrites expressions: it replaces names and helper methods, and then each idiom, from the leaves up."""

from __future__ import annotations

import ast
from typing import Any

from bloompy.base.syntax_trees import LEAVES, all_nodes, changed, children
from bloompy.errors import UnknownName, UnsupportedStatement
from bloompy.language import declarations
from bloompy.language.compiler.condition_origins import rewritten_from
from bloompy.language.compiler.desugaring import row_idioms
from bloompy.language.compiler.desugaring.builtin_calls import FOLDS, BuiltinCalls
from bloompy.language.compiler.desugaring.evaluations import with_evaluated_items
from bloompy.language.compiler.desugaring.inlining import Inliner
from bloompy.language.compiler.desugaring.known_arguments import as_test_for_none, literal_truth, without_stars
from bloompy.language.compiler.desugaring.local_names import FAILED, Definition, FollowUpError, LocalNames, Unset, is_pattern, unpack
from bloompy.language.compiler.desugaring.query_lists import as_items
from bloompy.language.compiler.desugaring.shapes import (
    Shape,
    aggregate_in,
    calls,
    direct_row,
    has_star,
    holds_queries,
    is_choice,
    is_query,
    is_row,
    item_at,
    item_shape_of,
    may_be_row,
)
from bloompy.language.compiler.desugaring.table_accesses import Read
from bloompy.language.compiler.desugaring.template_strings import as_constructor_call
from bloompy.language.compiler.desugaring.templates import Clause, built, loops_of, opened, placed, tuple_of
from bloompy.language.compiler.desugaring.values_as_collections import check_loop, check_membership
from bloompy.language.compiler.helper_methods import mangled
from bloompy.language.compiler.subquery_variable_renaming import Comprehension, rename_apart
from bloompy.language.compiler.support_functions import with_state
from bloompy.language.compiler.symbol_table import AsRow, AsVariable, Generated, MayBeRow, MethodNames, UnpackedItem
from bloompy.language.ir.nodes import Collection


class Rewriter:
    """Rewrites the expressions of one rule method. Call `begin` before each statement.

    Attributes:
        names: the names of the rule method.
        inliner: replaces helper methods.
        is_in_block: whether the statement is inside a block, or in a helper with statements.
        has_changed: whether the statement has a form that the compiler does not take as written.
        has_names: whether the statement has a name that stands for an expression.
        reads: the collections that the statement reads, also in helper methods. Those behind a local name do not count.
    """

    def __init__(self, names: MethodNames) -> None:
        self.names = names
        self._builtins = BuiltinCalls(names, self._applied)
        self.inliner = Inliner(self)
        self.is_in_block = False
        self._certain_assignment: ast.expr | None = None
        self._read_marks: set[ast.expr_context] = set()
        self._optional_row_marks: set[ast.expr_context] = set()
        self.begin()

    def begin(self) -> None:
        """Forget what is known about the previous statement."""
        self.has_changed = False
        self.has_names = False
        self.reads: list[Read] = []

    def value(self, node: ast.expr, local: LocalNames) -> ast.expr:
        """Return the rewritten expression.

        Raises:
            RuleError: the expression has a mistake.
            FollowUpError: it uses a name whose assignment has a mistake.
        """
        match node:
            case ast.Name():
                return self._name(node, local)
            case ast.Constant():
                return node
            case ast.Attribute():
                return self._attribute(node, local)
            case ast.Call(ast.Attribute(owner, "_replace") as function, []):
                row = self.value(owner, local)
                call = self._spread(changed(node, func=changed(function, value=row), keywords=self._child(node.keywords, local)))
                if not is_row(self.names, row) and not is_choice(self.names, row):
                    return call
                name = placed(ast.Name(self.names.name_for_value("row", declarations.row), ast.Load()), function)
                return self._noted(call, self._idiom(changed(call, func=name, args=[row])))
            case ast.Call():
                call = self._spread(self._children(node, local))
                if isinstance(call.func, ast.Lambda) and not call.keywords:
                    return self._noted(node, self._applied(call.func, *call.args))
                if node.args and isinstance(node.args[0], ast.Name) and calls(self.names, call, *FOLDS):
                    call.args[0] = self.items(node.args[0], local)
                if self.names.is_operation and calls(self.names, call, len):
                    call.args = [with_evaluated_items(self.names, argument) for argument in call.args]
                return self._idiom(self._keep_tuple_key(node, call), self.inliner.call(call, local))
            case ast.GeneratorExp() | ast.ListComp() | ast.SetComp() | ast.DictComp():
                source = self.value(node.generators[0].iter, local)
                if isinstance(source, ast.IfExp) and holds_queries(self.names, source):
                    self.has_changed = True
                    return row_idioms.in_each_branch(self.names, source, lambda chosen: self._comprehension(node, chosen, local.copy()))
                return self._comprehension(node, source, local.copy())
            case ast.Lambda():
                return self._lambda(node, local.copy())
            case ast.NamedExpr(ast.Name(name), right_side):
                value = self.value(right_side, local)
                if node is self._certain_assignment:
                    local.check_assignable(name, node)
                else:
                    local.check_is_new(name, node)  # Python may skip it, and the name would then keep its old value.
                local.define(name, value)
                self.has_changed = True
                return value
            case ast.IfExp(test, then, otherwise):
                test = self.condition(test, local)
                if (truth := self.decided_by_call(test)) is not None:
                    chosen, other = (then, otherwise) if truth else (otherwise, then)
                    value = self.value(chosen, local)
                    return self._as_optional_row(value) if isinstance(other, ast.Constant) and other.value is None else value
                return changed(node, test=test, body=self.value(then, local), orelse=self.value(otherwise, local))
            case ast.Compare(left, [ast.Is() | ast.IsNot() as operator], [ast.Constant(None)]):
                value = self.value(left, local)
                # Of `row if wanted else None`, only the row is left once the arguments of a call have decided the condition.
                is_chosen_row = isinstance(left, ast.IfExp | ast.NamedExpr | ast.Call) and direct_row(self.names, value) is not None
                depends_on_call = isinstance(left, ast.Name) or is_chosen_row
                if self.names.active_calls and depends_on_call and (answer := as_test_for_none(self.names, node, value)):
                    return answer
                is_from_helper = (local.helper is not None and depends_on_call) or isinstance(left, ast.Call)
                if is_from_helper and isinstance(value, ast.Name) and direct_row(self.names, value) is not None:
                    # Another call may pass or return None, so this test is no mistake.
                    return placed(ast.Constant(isinstance(operator, ast.IsNot)), node)
                return self._idiom(changed(node, left=value))
            case ast.Compare(_, [ast.In() | ast.NotIn()], [ast.Name()]) if self._is_outside_blocks(local):
                test = self._children(node, local)
                if self.named_value(node.comparators[0], local) is not None:
                    check_membership(self.names, node, test.left, test.comparators[0])
                return self._idiom(self._keep_tuple_key(node, test))
            case ast.UnaryOp(ast.Not(), operand):
                return changed(node, operand=self.condition(operand, local))
            case ast.TemplateStr() | ast.Interpolation():
                return self._noted(node, self._idiom(as_constructor_call(self.names, self._children(node, local))))
        return self._idiom(self._keep_tuple_key(node, self._children(node, local)))

    def condition(self, node: ast.expr, local: LocalNames) -> ast.expr:
        """Return a rewritten expression of which only the truth counts."""
        value = self.value(node, local)
        if getattr(value, "ctx", None) in self._optional_row_marks:
            # Such a row is always true, but another call may choose None, so this test is no mistake.
            return rewritten_from(self._noted(value, built(self.names, "bool(tuple(_0))", node, value)), node)
        return rewritten_from(self._noted(value, row_idioms.as_condition(self.names, value)), node)

    def _as_optional_row(self, value: ast.expr) -> ast.expr:
        """Mark a lookup into a collection with a default, which the arguments of a call have chosen in place of None."""
        collection = direct_row(self.names, value)
        if not isinstance(value, ast.Subscript) or collection is None or collection.default is None:
            return value
        mark = ast.Load()
        self._optional_row_marks.add(mark)
        return changed(value, ctx=mark)

    def head_of_if(self, test: ast.expr, local: LocalNames) -> ast.expr:
        """Return the rewritten condition of an `if` statement. Python always runs a `:=` at its start, so that can assign a name again."""
        first = test
        while True:
            match first:
                case ast.Compare(operand) | ast.UnaryOp(_, operand) | ast.BoolOp(_, [operand, *_]):
                    first = operand
                case _:
                    self._certain_assignment = first
                    return self.condition(test, local)

    def items(self, node: ast.expr, local: LocalNames) -> ast.expr:
        """Return a rewritten expression over which Python iterates. The name of a generator then gives its values, and not rows."""
        if isinstance(node, ast.Name) and isinstance(meaning := local.meanings.get(node.id), Definition) and meaning.items is not None:
            self.names.read_as_items.add(ast.unparse(meaning.value))
            return self._noted(node, meaning.items)
        return self.value(node, local)

    def loop(self, target: ast.expr, source: ast.expr, local: LocalNames) -> list[ast.comprehension]:
        """Return the clauses for `for target in source`, and define the names of the target. The source is rewritten already."""
        names = self.names
        if not is_pattern(target):
            return [ast.comprehension(target, source, [], 0)]  # The compiler reports this mistake.
        match source:
            case ast.GeneratorExp(ast.Name(item), [only]) | ast.ListComp(ast.Name(item), [only]) if is_query(names, source):
                if not only.ifs and ast.unparse(only.target) == item:
                    source = self._noted(source, only.iter)  # So the variable keeps the name that its author has chosen.
        if not is_query(names, source) and holds_queries(names, source):
            if _mixes_rows(names, source):
                hint = f"write a block, `for {ast.unparse(target)} in …:`, or one query for each collection"
                raise UnsupportedStatement("this `for` of a comprehension reads several collections", names.span(target), hint=hint)
            source = self._noted(source, as_items(names, source))
        if _is_nested_query(names, target, source) or any(isinstance(part, ast.Starred) for part in all_nodes(target)):
            head, loops = opened(names, source)
            for name, value in unpack(names, target, head):
                local.define(name, value)
            self.has_changed = True
            return loops
        is_scanned = names.scanned_collection(source) is not None
        plain_mark = MayBeRow() if not is_scanned and may_be_row(names, source) else AsVariable()
        variables = self._variables(target, item_shape_of(names, source), is_scanned, plain_mark, local)
        return [ast.comprehension(variables, source, [], 0)]

    def named_value(self, node: ast.expr, local: LocalNames) -> ast.expr | None:
        """Return the expression that an assigned name stands for. Return None for a variable, a temporary, and any other node."""
        meaning = local.meanings.get(node.id) if isinstance(node, ast.Name) else None
        if not isinstance(meaning, Definition) or isinstance(getattr(meaning.value, "ctx", None), AsVariable):
            return None
        return None if self.names.collection(meaning.value) is not None else meaning.value

    def _is_outside_blocks(self, local: LocalNames) -> bool:
        return not self.is_in_block and local.helper is None

    def decided_by_call(self, test: ast.expr) -> bool | None:
        """Return the truth of a rewritten condition, if it is in a helper with statements whose arguments decide it."""
        return literal_truth(test) if self.names.active_calls else None

    def noted_read(self, node: ast.expr, collection: str) -> ast.expr:
        """Add the node `self.<collection>` to `reads`, and return it with its mark."""
        if getattr(node, "ctx", None) in self._read_marks:
            return node  # `_applied` rewrites the body of a lambda again, in which the names are replaced by now.
        mark = ast.Load()
        self._read_marks.add(mark)
        self.reads.append(Read(collection, mark))
        return changed(node, ctx=mark)

    def _spread(self, call: ast.Call) -> ast.Call:
        return without_stars(call) if self.names.active_calls else call

    def _noted(self, before: ast.expr, after: ast.expr) -> ast.expr:
        self.has_changed |= after is not before
        return after

    def _idiom(self, node: ast.expr, inlined: ast.expr | None = None) -> ast.expr:
        """Rewrite a node whose children are rewritten. `inlined` is its replacement if it is a use of a helper method."""
        if isinstance(inlined, ast.Call) and calls(self.names, inlined.func, with_state):
            inlined = self._builtins.rewritten(inlined)  # Its arguments may be queries.
        result = inlined or row_idioms.rewritten(self.names, node)
        return self._noted(node, self._builtins.rewritten(node) if result is node else result)

    def _children[N: ast.AST](self, node: N, local: LocalNames) -> N:
        """Return a copy of the node with rewritten children."""
        return changed(node, **{field: self._child(getattr(node, field, None), local) for field in node._fields})

    def _child(self, child: Any, local: LocalNames) -> Any:
        if isinstance(child, ast.expr):
            return self.value(child, local)
        if isinstance(child, list):
            return [self._child(item, local) for item in child]
        return self._children(child, local) if isinstance(child, ast.AST) and not isinstance(child, LEAVES) else child

    def _name(self, node: ast.Name, local: LocalNames) -> ast.expr:
        if isinstance(node.ctx, Generated):
            return changed(node, ctx=ast.Load())
        meaning = local.meanings.get(node.id)
        if meaning is None:
            return node if local.helper is None or node.id == "_" else changed(node, id=self.names.name_from(local.helper, node.id))
        if meaning is FAILED:
            raise FollowUpError
        if isinstance(meaning, Unset):
            raise UnknownName(f"{node.id!r} {meaning.message}", self.names.span(node), hint=meaning.hint)
        value = meaning.value
        if isinstance(value, ast.Name) and (value.id == node.id or self.names.original_names.get(value.id) == node.id):
            # This is a variable or a temporary. The compiler knows a temporary only by its own name.
            self.has_changed |= value.id != node.id and not isinstance(value.ctx, AsVariable)
            return changed(node, id=value.id, ctx=value.ctx)
        self.has_names = True
        self.has_changed |= not meaning.is_as_written
        if self._is_outside_blocks(local):
            # No variable inside the value may hide one of the statement, so that the printed rule is unambiguous.
            variables = (other.value for other in local.meanings.values() if isinstance(other, Definition))
            outer = {variable.id for variable in variables if isinstance(variable, ast.Name) and isinstance(variable.ctx, AsVariable)}
            value = rename_apart(value, outer, self.names.fresh)
        return changed(node, id=value.id, ctx=value.ctx) if isinstance(value, ast.Name) else value

    def _attribute(self, node: ast.Attribute, local: LocalNames) -> ast.expr:
        names = self.names
        first_read = len(self.reads)
        owner = self.value(node.value, local)
        attribute = changed(node, value=owner)
        if node.attr.startswith("__") and names.path(attribute):
            attribute.attr = mangled(node.attr, local.helper or names.function)
            self.has_changed = True
        if (path := names.path(attribute)) in names.collections:
            return self.noted_read(attribute, str(path))
        source = names.collection(owner) or direct_row(names, owner)
        for read in self.reads[first_read : first_read + 1]:
            if source is not None and node.attr in source.schema.index and read.collection == source.name and not read.column:
                self.reads[first_read] = read._replace(column=node.attr)
        return self._idiom(attribute, self.inliner.attribute(attribute, local))

    def _keep_tuple_key(self, written: ast.expr, node: ast.expr) -> ast.expr:
        """Keep a named tuple whole if it is the key of a single column. The compiler would take its items for several columns."""
        match written, node:
            case (
                (ast.Subscript(_, ast.Name() | ast.Call()), ast.Subscript(source, ast.Tuple() as key))
                | (ast.Compare(ast.Name() | ast.Call()), ast.Compare(ast.Tuple() as key, _, [source]))
                | (ast.Call(_, [ast.Name() | ast.Call(), *_]), ast.Call(ast.Attribute(source, "get") | source, [ast.Tuple() as key, *_]))
            ):
                collection = self.names.collection(source)
                if collection is not None and len(collection.schema.key_indexes) == 1 and len(key.elts) != 1:
                    whole = tuple_of([key], key)
                    if isinstance(node, ast.Call):
                        return changed(node, args=[whole, *node.args[1:]])
                    return changed(node, slice=whole) if isinstance(node, ast.Subscript) else changed(node, left=whole)
        return node

    def _variables(self, target: ast.expr, shape: Shape, is_scanned: bool, plain_mark: AsVariable, local: LocalNames) -> ast.expr:
        """Define the variables in the target of a `for`. Return the target, with new names for those that would hide another."""
        if isinstance(target, ast.Tuple | ast.List):
            return changed(
                target, elts=[self._variables(part, item_at(shape, i), False, plain_mark, local) for i, part in enumerate(target.elts)]
            )
        assert isinstance(target, ast.Name)
        if target.id == "_":
            return target
        name = self.names.fresh_variable(target.id) if local.is_needed(target.id) else target.id
        mark = AsRow.of(shape, is_scanned) if isinstance(shape, Collection) else plain_mark
        local.define(target.id, changed(target, id=name, ctx=mark))
        return changed(target, id=name)

    def _comprehension(self, node: Comprehension, first_source: ast.expr, local: LocalNames) -> ast.expr:
        """Rewrite a comprehension. The source of its first `for` is rewritten already."""
        if isinstance(first_source, ast.List | ast.Tuple) and not first_source.elts and isinstance(node, ast.GeneratorExp | ast.ListComp):
            return placed(ast.List([], ast.Load()), node)  # Nothing tells us what its variable would hold.
        clauses: list[Clause] = []
        for position, generator in enumerate(node.generators):
            if (value := self.named_value(generator.iter, local)) is not None:
                later = [*generator.ifs, *(part for part in children(node) if part not in node.generators[: position + 1])]
                check_loop(self.names, generator, value, later, not self._is_outside_blocks(local))
            loops = self.loop(generator.target, self.value(generator.iter, local) if clauses else first_source, local)
            if not clauses and loops[0].iter is not first_source:
                local.define("", first_source)  # Its clauses are now ours, so no later variable may hide a name in them.
            clauses += [changed(loop, is_async=True) for loop in loops] if generator.is_async else loops
            clauses += [self.condition(test, local) for test in generator.ifs]
        heads = {field: self.value(getattr(node, field), local) for field in node._fields if field != "generators"}
        return self._idiom(changed(node, generators=loops_of(clauses), **heads))

    def _lambda(self, node: ast.Lambda, local: LocalNames) -> ast.expr:
        # The default values belong to the scope around the lambda, so they come before we define the parameters.
        signature = self._children(node.args, local)
        for parameter in ast.iter_child_nodes(signature):
            if isinstance(parameter, ast.arg):
                variable = self._variables(placed(ast.Name(parameter.arg, ast.Store()), parameter), None, False, AsVariable(), local)
                parameter.arg = ast.unparse(variable)
        return changed(node, args=signature, body=self.value(node.body, local))

    def _applied(self, function: ast.expr, *arguments: ast.expr) -> ast.expr:
        """Return the expression for a call. The function and its arguments are rewritten already."""
        argument_count = None if has_star(arguments) else len(arguments)
        match function:
            case ast.Lambda(ast.arguments([], parameters, None, [], [], None), body) if len(parameters) == argument_count:
                local = LocalNames(self.names, {})
                for parameter, argument in zip(parameters, arguments, strict=True):
                    local.define(parameter.arg, argument)
                # The body has been rewritten before. Its names are replaced by now, and would count as reads.
                reads = [*self.reads]
                result = self.value(body, local)
                self.reads = reads
                return result
        return self._idiom(placed(ast.Call(function, [*arguments], []), function))


def _is_nested_query(names: MethodNames, target: ast.expr, source: ast.expr) -> bool:
    """Return whether the source of a `for` is a comprehension whose clauses must become those of the query around it."""
    if not isinstance(source, ast.GeneratorExp | ast.ListComp):
        return False
    # In `(*(row(…) for p in self.peers) for …)`, `row(…)` can get its columns only as the head of the outer query.
    unpacks_rows = isinstance(target, ast.Name) and isinstance(target.ctx, UnpackedItem) and calls(names, source.elt, declarations.row)
    return (unpacks_rows or is_query(names, source)) and not aggregate_in(names, source)


def _mixes_rows(names: MethodNames, source: ast.expr) -> bool:
    """Return whether the items of a source are whole collections, or rows that do not all belong to one collection."""
    match source:
        case ast.Tuple(items) | ast.List(items):
            return any(is_query(names, item) for item in items)
        case ast.IfExp(_, first, second) | ast.BinOp(first, _, second) if item_shape_of(names, source) is None:
            return any(isinstance(item_shape_of(names, part), Collection) or _mixes_rows(names, part) for part in (first, second))
    return False

"""Finds the locations that private values can reach through a program's rules. A location is a column, a part of a tuple, or a param.

When a run is recorded for replay, the recording holds hashes instead of private values. Rules may copy a private value, or compare it with
other values. The copies must be hashed too, and so must the other side of each comparison. Otherwise, equal values would no longer match in
a replay.
The analysis finds all values to hash in two steps:

1. When a rule copies or compares values between two locations, the locations are unified (merged into one).
   This follows Steensgaard, "Points-to analysis in almost linear time" (POPL 1996). A unified location is private if any of its members is.
2. Privacy spreads through computations. If a result is private and none of its inputs is, the inputs become private.
   After that, every result that is computed from a private input becomes private.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from attrs import Factory, define, frozen

from bloompy.base.source_span import Span
from bloompy.base.user_code.ownership import home_of, is_our_file
from bloompy.base.user_code.variables import looks_up_computed_names
from bloompy.base.user_code.walk import QUICK_ITEMS, Walk
from bloompy.language.declarations import ModuleDeclaration, Param
from bloompy.language.ir import nodes
from bloompy.language.ir.aggregate_kinds import PICKING
from bloompy.language.ir.walk import free_names
from bloompy.lattices import lset

EACH = -1
"""A key of `ValueLocation.parts` that stands for every element of a tuple or set, at any position."""

# These match the templates of tuple and list literals, and of set literals.
_TUPLE = re.compile(r"\(_0,\)|\(_0(, _\d+)+\)|\[_0(, _\d+)*\]")
_SET = re.compile(r"\{_0(, _\d+)*\}")
# The ways in which a rule can need the real value instead of its hash. In a message, {} becomes the name of the private values.
_COMPUTES = "computes with {}"
_MAY_COMPUTE = "may compute with {}"
_CHOOSES = "chooses by {}"
_ORDERS = "orders by {}"
_CONSTANT = "mixes {} with a constant, or with a value of the tick"


@define(eq=False)
class ValueLocation:
    """A place that can hold values: a column, a part of the tuples in a column, or a param.

    Locations form a union-find structure. After `join`, only the attributes of the representative (the property `one`) are up to date.

    Attributes:
        private: the name of a private column or param whose values can reach this location, or "".
        parts: the locations of the elements of the tuples or sets in this location, by position or `EACH`.
    """

    private: str = ""
    parts: dict[int, ValueLocation] = Factory(dict)
    _parent: ValueLocation | None = None  # The parent in the union-find structure. None for a representative.

    @property
    def one(self) -> ValueLocation:
        """The representative of all locations that were unified with this one."""
        root = self
        while root._parent is not None:
            root = root._parent
        return root

    def part(self, at: int) -> ValueLocation:
        """Return the location of the element at position `at`, and create it if needed. Asking for `EACH` unifies all elements."""
        return self._adopt(at, ValueLocation())

    def _adopt(self, at: int, part: ValueLocation) -> ValueLocation:
        """Unify `part` with the element at position `at`, and return that element.

        If there is an `EACH` element, it stands for every position.
        """
        parts = self.one.parts
        element = parts.get(EACH) or parts.setdefault(at, part)
        for other in (part, *parts.values()) if at == EACH else (part,):
            element.join(other)
        return element

    def join(self, other: ValueLocation) -> None:
        """Unify two locations, and also their corresponding parts."""
        root = self.one
        other_root = other.one
        if root is not other_root:
            other_root._parent = root
            root.private = root.private or other_root.private
            for at, part in list(other_root.parts.items()):
                root._adopt(at, part)

    def below(self) -> list[ValueLocation]:
        """Return the representatives of this location and of all its parts, at any depth."""
        locations = [self.one]
        for place in locations:
            locations += {part.one for part in place.parts.values()}.difference(locations)
        return locations

    def holds(self) -> str:
        """Return the name of a private column or param whose values can be in this location or in one of its parts, or ""."""
        if not (root := self.one).parts:
            return root.private
        return min((place.private for place in self.below() if place.private), default="")

    def hide(self, name: str) -> None:
        """Mark this location and all its parts as private. Locations that were not private yet get `name` as their source."""
        for place in self.below():
            place.private = place.private or name


@frozen
class PrivateValueUse:
    """An operation in a rule that needs real values instead of hashes.

    Only copies and equality tests work on hashes. So if this operation gets private values, the rule cannot be replayed.

    Attributes:
        rule: the rule.
        span: the position of the use in the source.
        description: a description of the use, with {} for the name of the private values.
        of: the locations of the values that are used.
        result: the location of the value that is computed from them, if any.
    """

    rule: nodes.Rule
    span: Span
    description: str
    of: tuple[ValueLocation, ...]
    result: ValueLocation | None = None


type Scope = dict[str, ValueLocation]
"""Maps the variables of a query to the locations of their values."""


def has_private(program: nodes.Program, cls: type | None = None) -> bool:
    """Return whether the program has a private column, or its class `cls` has a private param."""
    columns = (column for collection in program.collections for column in collection.schema.columns)
    return any(column.private for column in columns) or any(param.private for _, param in _declared(cls, Param))


def user_declares_private(program: nodes.Program, cls: type | None) -> bool:
    """Return whether the user has declared a private column or param. The text of an error may then quote a private value."""
    spans = [collection.span for collection in program.collections if any(column.private for column in collection.schema.columns)]
    spans += [param.span for _, param in _declared(cls, Param) if param.private]
    return not all(is_our_file(span.file) for span in spans)


class PrivacyAnalysis:
    """The locations that the private values of a program can reach. The constructor runs the whole analysis.

    Args:
        program: the program to analyse.
        cls: the program's class, which declares the params. Without it, only columns can be private.

    Attributes:
        rows: maps each collection to the location of its rows. The parts of that location are the columns.
        parameters: maps the dotted name of each param to its location.
    """

    def __init__(self, program: nodes.Program, cls: type | None = None) -> None:
        self._program = program
        self._cls = cls
        self._uses = list[PrivateValueUse]()
        self.rows = {collection.name: _declared_row(collection) for collection in program.collections}
        self.parameters = {name: ValueLocation() for name in program.parameters}
        self._declare()
        # The loop variable is an attribute, so that `_record_use` knows the current rule.
        for self._rule in program.rules:
            self._analyse_rule(self._rule)
        self._spread()

    def unreplayable(self) -> Iterator[tuple[nodes.Rule, Span, str]]:
        """Yield (rule, span, reason) for each rule that may derive different rows when hashes replace the private values."""
        reported = set[int]()
        # Each rule is reported once. Uses of constants come last, so that they are reported only if the rule has no other reason.
        for use in sorted(self._uses, key=lambda use: use.description == _CONSTANT):
            if id(use.rule) not in reported and (name := _private_source(use.of)):
                reported.add(id(use.rule))
                yield use.rule, use.span, use.description.format(f"private values (of {name})")

    def unmarked(self) -> Iterator[tuple[nodes.Collection, str, str]]:
        """Find the channel columns that carry private values but are not marked private.

        Yield (channel, column name, private source) for each one.

        The channels of inner modules are skipped.
        """
        for collection in self._program.collections:
            for at, column in enumerate(collection.schema.columns if collection.kind == "channel" and "." not in collection.name else ()):
                if not column.private and (name := self.rows[collection.name].part(at).holds()):
                    yield collection, column.name, name

    # -- declarations

    def _declare(self) -> None:
        """Apply what the declarations say about privacy.

        Mark the private params. Unify each table with its expired rows. If a param is passed to an inner module, unify it with that
        module's param.
        """
        for collection in self._program.collections:
            if collection.kind == "expired":
                self.rows[collection.name].join(self.rows[collection.of])
        for name, parameter in _declared(self._cls, Param):
            self._parameter(name).private = name if parameter.private else ""
        for name, module in _declared(self._cls, ModuleDeclaration):
            for inner_name, argument in module.parameters.items():
                if isinstance(argument, Param):
                    # The argument is a param of the class that declares the module, so it has that class's prefix.
                    outer_name = name[: name.rfind(".") + 1] + argument.name
                    self._parameter(f"{name}.{inner_name}").join(self._parameter(outer_name))

    def _parameter(self, name: str) -> ValueLocation:
        return self.parameters.setdefault(name, ValueLocation())

    # -- step 1: unify the locations that rules connect

    def _analyse_rule(self, rule: nodes.Rule) -> None:
        """Unify the locations that a rule connects, including each head expression with its column."""
        scope = self._body(rule.query.body, {})
        values = [self._location(column, scope) for column in rule.query.head]
        if rule.head:
            schema = self._program.schemas[rule.head]
            row = self.rows[rule.head]
            for at, value in zip(schema.key_indexes if rule.by_key else range(schema.width), values, strict=False):
                row.part(at).join(value)
            # A lattice merge needs the real values. The exception is `lset`, whose merge only tests for equality.
            self._record_use(rule, _COMPUTES, [row.part(at) for at, lattice in schema.lattices if lattice is not lset])

    def _body(self, body: Iterable[nodes.Clause], outer_scope: Scope) -> Scope:
        """Analyse the clauses of a query, and return the scope after them. `outer_scope` has the variables of the enclosing query."""
        scope = dict(outer_scope)
        for clause in body:
            match clause:
                case nodes.Scan(target, collection):
                    _bind(target, self._row(collection), scope)
                # `for x in [value]` only gives a name to the value.
                case nodes.Iterate(target, nodes.Python("[_0]" | "(_0,)", (only,))):
                    _bind(target, self._location(only, scope), scope)
                case nodes.Iterate(target, source):
                    _bind(target, self._location(source, scope).part(EACH), scope)
                case nodes.Condition(test):
                    self._record_use(test, _COMPUTES, [self._location(test, scope)])
        return scope

    def _row(self, collection: str) -> ValueLocation:
        """Return a new location for a whole row of the collection. Its parts are the locations of the columns."""
        return _tuple_location(map(self.rows[collection].part, range(self._program.schemas[collection].width)))

    def _lookup(self, collection: str, key: nodes.Expression, scope: Scope) -> ValueLocation:
        """Unify the key of a lookup with the collection's key columns, and return the location of the row that it finds."""
        columns = [*map(self.rows[collection].part, self._program.schemas[collection].key_indexes)]
        key_location = columns[0] if len(columns) == 1 else _tuple_location(columns)
        key_location.join(self._location(key, scope))
        return self._row(collection)

    def _location(self, expression: nodes.Expression, scope: Scope) -> ValueLocation:
        """Analyse an expression, and return the location of its value."""
        result = ValueLocation()
        match expression:
            case nodes.Variable(name):
                return scope.get(name, result)
            case nodes.RowVariable(_, collection):
                return self._row(collection)
            case nodes.Field(row, _, at):
                return self._location(row, scope).part(at)
            case nodes.Parameter(name):
                return self._parameter(name)
            case nodes.Lookup(collection, key):
                return self._lookup(collection, key, scope)
            case nodes.Get(collection, key, default):
                result = self._lookup(collection, key, scope)
                result.join(self._location(default, scope))
            case nodes.Member(collection, key):
                self._lookup(collection, key, scope)
            case nodes.Exists(body):
                self._body(body, scope)
            case nodes.Aggregate():
                return self._aggregate(expression, [self._location(argument, scope) for argument in expression.arguments])
            case nodes.Python():
                return self._python(expression, scope)
            case nodes.Method(name):
                named, possible = _params_of(self._cls, name)
                self._record_use(expression, _COMPUTES, map(self._parameter, named), result)
                self._record_use(expression, _MAY_COMPUTE, map(self._parameter, possible), result)
            case nodes.Const(None | "" | b"" | ()):  # Recordings do not hash None and empty values, so these constants still match.
                pass
            case _:
                self._record_use(expression, _CONSTANT, [result])
        return result

    def _python(self, expression: nodes.Python, scope: Scope) -> ValueLocation:
        """Analyse a `Python` node, and return the location of its value.

        Record a `PrivateValueUse` if the node does more than copy or compare values.
        """
        result = ValueLocation()
        template = expression.template
        # The variables that are not in scope belong to Python comprehensions and lambdas. They share the location of the result.
        inner = dict.fromkeys(free_names(expression).keys() - scope.keys(), result)
        parts = [self._location(operand, scope | inner) for operand in expression.parts]
        if _TUPLE.fullmatch(template):
            return _tuple_location(parts)
        match template, expression.parts:
            case "_0[_1]", (_, nodes.Const(int(at))) if at >= 0:
                return parts[0].part(at)
            case "_0 == _1" | "_0 != _1" | "_0 is _1" | "_0 is not _1", _:
                parts[0].join(parts[1])
            case "_0 in _1" | "_0 not in _1", _:
                parts[0].join(parts[1].part(EACH))
            case "_0 if _1 else _2", _:
                parts[0].join(parts[2])
                result.join(parts[0])
                self._record_use(expression, _CHOOSES, parts[1:2], result)
            case _ if _SET.fullmatch(template):
                for part in parts:
                    result.part(EACH).join(part)
            case _:
                self._record_use(expression, _COMPUTES, parts, result)
        return result

    def _aggregate(self, expression: nodes.Aggregate, arguments: list[ValueLocation]) -> ValueLocation:
        """Analyse an aggregate whose arguments have these locations, and return the location of its result."""
        result = ValueLocation()
        match "" if expression.user else expression.function:
            case "count" | "count_distinct":
                return result
            case "collect_set":
                result.part(EACH).join(arguments[0])
                return result
            case "collect" | "top" | "sample":
                result.part(EACH).join(arguments[0])
            case function if function in PICKING:
                result.join(arguments[0])
            case "rank":
                pass
            case _:
                self._record_use(expression, _COMPUTES, arguments, result)
                return result
        # The aggregates that reach this line compare their arguments by order, which hashes do not preserve.
        self._record_use(expression, _ORDERS, arguments)
        return result

    def _record_use(self, node: Any, how: str, of: Iterable[ValueLocation], result: ValueLocation | None = None) -> None:
        """Record that `node` of the current rule needs the real values in the locations `of`."""
        self._uses.append(PrivateValueUse(self._rule, node.span, how, tuple(of), result))

    # -- step 2: spread privacy through computations

    def _spread(self) -> None:
        """Spread privacy backwards to the inputs of computations, and then forwards to their results."""
        self._until_done(self._hide_sources)
        # These columns of `dead_letter` hold the failed row and the error text, which may quote any value.
        # They are marked after the backward pass, so that they do not make their sources private.
        for at in (2, 3):
            self.rows["dead_letter"].part(at).hide("dead_letter")
        self._until_done(self._hide_results)

    def _until_done(self, hide_more: Callable[[], bool]) -> None:
        """Spread privacy up to a fixpoint.

        First mark all parts of private locations as private. Then call `hide_more` until it returns False, which means that nothing
        changed.
        """
        used = [place for use in self._uses for place in (*use.of, use.result) if place is not None]
        roots = (*self.rows.values(), *self.parameters.values(), *used)
        for place in [location for root in roots for location in root.below() if location.private]:
            place.hide(place.private)
        while hide_more():
            pass

    def _hide_sources(self) -> bool:
        """Spread privacy backwards by one step, and return whether anything changed.

        If a computation has a private result but no private input, all its inputs become private.
        """
        uses = (use for use in self._uses if use.description == _COMPUTES and use.of)
        to_hide = [(use.of, name) for use in uses if use.result and (name := use.result.holds()) and not _private_source(use.of)]
        for places, name in to_hide:
            for place in places:
                place.hide(name)
        return bool(to_hide)

    def _hide_results(self) -> bool:
        """Spread privacy forwards by one step, and return whether anything changed.

        If a computation has a private input, its result becomes private.
        """
        to_hide = [
            (use.result, name) for use in self._uses if use.result and not use.result.one.private and (name := _private_source(use.of))
        ]
        for place, name in to_hide:
            place.hide(name)
        return bool(to_hide)


def _private_source(places: Iterable[ValueLocation]) -> str:
    """Return the name of a private column or param whose values can be in one of these locations, or ""."""
    return next(filter(None, map(ValueLocation.holds, places)), "")


def _tuple_location(parts: Iterable[ValueLocation]) -> ValueLocation:
    """Return a new location for tuples whose elements have these locations."""
    return ValueLocation(parts=dict(enumerate(parts)))


def _declared_row(collection: nodes.Collection) -> ValueLocation:
    """Return the initial location of a collection's rows. Only the columns that are declared private are marked."""
    return _tuple_location(
        ValueLocation(f"{collection.name}.{column.name}" if column.private else "") for column in collection.schema.columns
    )


def _bind(target: nodes.Target, place: ValueLocation, scope: Scope) -> None:
    """Add the variables of a `for` target to the scope. A tuple of targets gets the parts of the location."""
    if isinstance(target, str):
        scope[target] = place
    else:
        for at, part in enumerate(target):
            _bind(part, place.part(at), scope)


def _declared(cls: type | None, kind: type, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield (dotted name, declaration) for each declaration of type `kind` in a class and in its inner modules."""
    for name, declaration in getattr(cls, "_declared", {}).items():
        if isinstance(declaration, kind):
            yield prefix + name, declaration
        if isinstance(declaration, ModuleDeclaration):
            yield from _declared(declaration.program, kind, f"{prefix}{name}.")


def _params_of(cls: type | None, method: str) -> tuple[list[str], list[str]]:
    """Return the dotted names of the params that a helper method reads, and of those that it may read.

    A method that passes `self` on, as every decorator does, may read all params of its class.
    """
    module, dot, method_name = method.rpartition(".")
    # A name that begins with "@" is a function of a stage, and not a method.
    if cls is None or method.startswith("@"):
        return [], []
    owner = dict(_declared(cls, ModuleDeclaration))[module].program if module else cls
    names = [name for name, _ in _declared(owner, Param) if "." not in name]
    stand_in = object.__new__(owner)
    vars(stand_in).update(dict.fromkeys(names))
    # A function beyond the budget can read a param only if the method passes `self` on.
    walk = Walk(QUICK_ITEMS)
    walk.homes.update(home_of(base.__module__) for base in owner.__mro__ if vars(base).get("_declared"))
    walk.add_method(stand_in, method_name)
    walk.run()
    named = [module + dot + name for name in names if (id(vars(stand_in)), name) in walk.paths.lookups]
    is_passed_on = any(reached.value is stand_in for reached in walk.reached)
    looks_anywhere = any(looks_up_computed_names(spot.place.value) for spot in walk.blind_spots)
    return named, [module + dot + name for name in names if is_passed_on or looks_anywhere]

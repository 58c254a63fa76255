"""Checks that a stage returns a well-formed program.

A stage is a function that rewrites a program's rules before they run. The evaluators assume a well-formed program.
Without this check, a stage's mistake would cause an obscure failure deep inside them.
"""

from __future__ import annotations

import builtins
import re
from collections.abc import Callable, Iterable

from bloompy.base.human_readable_text import counted
from bloompy.errors import StageError
from bloompy.language.ir.nodes import (
    Clause,
    Collection,
    Condition,
    Const,
    Exists,
    Expression,
    Field,
    Get,
    Global,
    Iterate,
    Lookup,
    Member,
    Parameter,
    Program,
    Python,
    RowVariable,
    Rule,
    Scan,
    Variable,
)
from bloompy.language.ir.walk import parts, target_names

_WORD = re.compile(r"[^\W\d]\w*")


def check_stage_result(program: Program, before: Program, stage: str, is_name_taken: Callable[[str], bool]) -> None:
    """Check that a stage has kept the existing collections, and that its new collections and rules are well-formed.

    Args:
        program: the program that the stage returned.
        before: the program that the stage was given.
        stage: the name of the stage, for error messages.
        is_name_taken: a function that returns whether instances of the program already have an attribute of a given name.

    Raises:
        StageError: for the first mistake. The error points at the user's line, if there is one.
    """
    stage_text = f"the stage {stage} of {program.name}"
    _check_collection_names(program, before, stage_text, is_name_taken)
    for old in before.collections if program.collections is not before.collections else ():
        new = program.by_name.get(old.name)
        if new is not old and (new is None or new.kind != old.kind or new.schema.names != old.schema.names):
            verb = "takes away" if new is None else "changes"
            hint = "a stage may drop rules, but must leave collections as they are declared"
            raise StageError(f"{stage_text} {verb} {old.name}", old.span, hint=hint)
    old_rule_ids = set(map(id, before.rules))
    valid_scopes = {rule.scope for rule in before.rules} | {""}
    for rule in program.rules:
        if id(rule) not in old_rule_ids:
            _RuleValidator(program, rule, stage_text).check(valid_scopes)


def _check_collection_names(program: Program, before: Program, stage_text: str, is_name_taken: Callable[[str], bool]) -> None:
    """Raise a StageError if two collections share a name, or if the name of a new collection is invalid or taken."""
    names = set[str]()
    for collection in program.collections:
        name = collection.name
        span = collection.span
        if name in names:
            raise StageError(f"{stage_text} adds {name}, which already exists", span, hint="look for it in program.by_name")
        names.add(name)
        if name not in before.by_name:
            # A collection with a `form` holds a value such as `len(…)`. It is named after that source text, so any name is allowed.
            if not collection.form and not all(map(str.isidentifier, re.split("[.:]", name))):
                raise StageError(f"{stage_text} adds {name!r}, which is not a name", span, hint="choose a name that Python allows")
            if is_name_taken(name):
                hint = "choose another name for the collection"
                raise StageError(f"{stage_text} adds {name}, but instances already have something else of this name", span, hint=hint)


class _RuleValidator:
    """A checker for one new or changed rule in a stage's result. `check` is the entry point, and raises a StageError for a mistake.

    The other methods pass around `bound`, the names of the variables that are bound at that point of the rule.

    Attributes:
        program: the program that the stage returned.
        rule: the rule to check.
        stage_text: the beginning of error messages, such as "the stage traced of Routes".
    """

    def __init__(self, program: Program, rule: Rule, stage_text: str) -> None:
        self.program = program
        self.rule = rule
        self.stage_text = stage_text

    def _error(self, problem: str, hint: str) -> StageError:
        """Return an error that points at the rule. `problem` continues the sentence "the stage … makes a rule that"."""
        head = f"for {self.rule.head}" if self.rule.head else "without a head"
        return StageError(f"{self.stage_text} makes a rule {head} that {problem}", self.rule.span, hint=hint)

    def check(self, valid_scopes: set[str]) -> None:
        """Check the rule's scope, the width of its head, and all its clauses and expressions."""
        rule = self.rule
        if rule.scope not in valid_scopes:
            raise self._error(
                f"has the scope {rule.scope!r}", 'keep the scope of the rule that it comes from, or give "" if it needs only builtins'
            )
        # Only an invariant may have no head.
        if rule.head or rule.kind != "invariant":
            schema = self._require_collection(rule.head).schema
            width = len(schema.key_indexes) if rule.by_key else schema.width
            if len(rule.query.head) != width:
                raise self._error(f"gives {counted(len(rule.query.head), 'value')}", f"its columns are {schema}")
        bound = self._check_body(rule.query.body, frozenset())
        for column in rule.query.head:
            self._check_expression(column, bound)

    def _require_collection(self, name: str) -> Collection:
        """Return the collection of this name, or raise a StageError if the program has none."""
        collection = self.program.by_name.get(name)
        if collection is None:
            raise self._error(f"names {name!r}, which is not a collection", "add it to the collections of the program")
        return collection

    def _check_body(self, body: Iterable[Clause], bound: frozenset[str]) -> frozenset[str]:
        """Check clauses in their order, and return the variables that are bound after the last clause."""
        for clause in body:
            match clause:
                case Scan(target, name):
                    schema = self._require_collection(name).schema
                    # A pattern unpacks either all columns, or all except the hidden ones.
                    if isinstance(target, tuple) and len(target) not in (schema.width, schema.shown):
                        raise self._error(f"unpacks {counted(len(target), 'value')} of {name}", f"its columns are {schema}")
                    bound |= set(target_names(target))
                case Iterate(target, source):
                    self._check_expression(source, bound)
                    bound |= set(target_names(target))
                case Condition(test):
                    self._check_expression(test, bound)
        return bound

    def _check_expression(self, node: Expression, bound: frozenset[str]) -> None:
        """Check that every variable, global name, param, collection and column in an expression exists."""
        # The most frequent nodes come first, because each case costs time.
        match node:
            case RowVariable() | Variable():
                if node.name not in bound:
                    raise self._error(f"uses {node.name} before anything binds it", "move the `for` that binds it in front of this use")
                if isinstance(node, RowVariable):
                    self._require_collection(node.collection)
            case Field(RowVariable() | Lookup() | Get() as row, name, index):
                names = self._require_collection(row.collection).schema.names
                if names[index : index + 1] != (name,):  # a slice, since the index may be out of range
                    raise self._error(f"reads column {index} of {row.collection} as {name}", f"its columns are {', '.join(names)}")
            case Python():
                # A comprehension or lambda in the template binds its own names, so treat every word of the template as bound.
                bound = bound.union(_WORD.findall(node.template))
            case Const():
                pass
            case Global(name) if not self.rule.scope and not hasattr(builtins, name):
                raise self._error(
                    f"uses {name}, which is not a builtin of Python", "call functions with bloompy.stages.calling(function, …)"
                )
            case Parameter(name) if name not in self.program.parameters:
                raise self._error(f"uses {name}, which is not a param", "write the value itself: Const(…)")
            case Member(source) | Lookup(source) | Get(source):
                self._require_collection(source)
            case Exists(body):
                self._check_body(body, bound)
        for part in parts(node):
            self._check_expression(part, bound)

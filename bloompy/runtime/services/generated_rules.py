"""`GeneratedRules` collects the rules and collections that serve the clients of one class."""

from __future__ import annotations

import builtins
from collections.abc import Callable, Mapping
from typing import Any

from attrs import evolve

from bloompy.base.source_span import Span
from bloompy.language.analysis.rule_authors import SERVED
from bloompy.language.compiler.rule_decorators import MethodKind
from bloompy.language.ir.nodes import Collection, Const, Global, Method, Program, Rule
from bloompy.language.ir.rewrite import prefixed, rebuild
from bloompy.program import Bloom
from bloompy.program.instance_setup import rule_scopes
from bloompy.runtime.services.protocol import PREFIX
from bloompy.schema import Column, Schema, parse_schema, schema_of
from bloompy.stages.rules_from_text import compile_text


class GeneratedRules:
    """A program, to which methods add rules and collections.

    Attributes:
        collections: all collections so far, by name.
        rules: all rules so far.
        marks: further entries for `Rule.made` of the next rules.
        functions: those that the added rules call, by the names in their `Method` nodes.
    """

    def __init__(self, program: Program) -> None:
        self._program = program
        self.collections = dict(program.by_name)
        self.rules = list(program.rules)
        self.marks: tuple[str, ...] = ()
        self.functions: dict[str, Callable[..., Any]] = {}

    @property
    def program(self) -> Program:
        """The program with all additions so far."""
        return evolve(self._program, collections=tuple(self.collections.values()), rules=tuple(self.rules))

    def include(self, cls: type[Bloom], is_durable: bool, is_delayed: bool) -> None:
        """Add one of our classes as the module `PREFIX`. Its inputs and outputs become scratches, since nobody else may use them."""
        module = prefixed(cls.program_ir, PREFIX, frozenset({"dead_letter"}))
        for collection in module.collections:
            if collection.name in self.collections:
                continue
            if collection.kind == "table":
                self.collections[collection.name] = evolve(collection, durable=is_durable, delayed=is_delayed)
            else:
                self.collections[collection.name] = (
                    evolve(collection, kind="scratch") if collection.kind in ("input", "output") else collection
                )
        scopes = rule_scopes(cls)
        for rule in module.rules:
            scope = scopes[rule.scope.removeprefix(f"{PREFIX}.")]
            self._add(rule, PREFIX, {**scope.globals, **scope.closure})

    def add_scratch(self, name: str, columns: str | Schema | list[Column], default: tuple[Any, ...] | None = None) -> None:
        """Add a scratch. If its columns are a text, they have no types."""
        if isinstance(columns, str):
            columns = parse_schema(columns, vars(builtins).__getitem__)
        schema = schema_of(columns, says_key=True) if isinstance(columns, list) else columns
        self.collections[name] = Collection(name, "scratch", schema, span=_HERE, default=default)

    def add(self, subject: str, text: str, names: Mapping[str, Any], kind: MethodKind = "rule", span: Span | None = None) -> None:
        """Compile statements, and add their rules.

        Args:
            subject: the name of the operation or collection that the statements serve.
            text: the statements, as in a rule method.
            names: the functions and constants that the statements use.
            kind: as for `stated`.
            span: the place that errors should name, if the mistake would be the user's.
        """
        method = f"serve_{subject.replace('.', '_')}"
        method += "_" * sum(rule.label.startswith(f"{PREFIX}.{method}") and not rule.statement for rule in self.rules)
        rules, temporaries = compile_text(self.program, kind, text, method, names)
        self.collections |= {temporary.name: evolve(temporary, span=_HERE) for temporary in temporaries}
        for rule in rebuild(tuple(rules), lambda node: evolve(node, span=span or _HERE)):
            self._add(evolve(rule, label=f"{PREFIX}.{method}"), subject, names)

    def _add(self, rule: Rule, owner: str, names: Mapping[str, Any]) -> None:
        """Add a rule without its scope, which belongs to no method of the user's class. Its globals become constants and helpers."""

        def without_global(node: Any) -> Any:
            if not isinstance(node, Global) or node.name not in names or names[node.name] is getattr(builtins, node.name, node):
                return node
            value = names[node.name]
            if not callable(value):
                return Const(value, node.span)
            self.functions[f"{owner}:{node.name}"] = value
            return Method(f"{owner}:{node.name}", node.span)

        self.rules.append(evolve(rebuild(rule, without_global), scope="", made=(*self.marks, SERVED)))


_HERE = Span.of_code(GeneratedRules.add.__code__)

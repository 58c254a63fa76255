"""The stage `asked`, which derives only those rows of a view that somebody asks for.

The method is magic sets (Bancilhon, Maier, Sagiv, Ullman, PODS 1986). This module uses these terms:

- A *lazy* view is derived only on demand. The views named in `asked(…)` are lazy. Where possible, the scratches that these views read
  become lazy too.
- A *question* gives values for some columns of a lazy view. A *pattern* is the view together with the choice of columns.
  Papers call a pattern an adornment.
- Each pattern has a scratch of questions, such as `may_by_who`. Papers call this scratch the magic set.

The rewrite has two parts. First, each rule of a lazy view gets a *guard*: a join with the questions, so that it derives only matching rows.
Second, wherever a rule reads a lazy view, a new rule inserts the question for that read. `sideways.py` finds the values that such a
question can give.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from attrs import evolve, frozen

from bloompy.errors import StageError
from bloompy.language.analysis.dependencies import ranks_rows, reads_tick, references
from bloompy.language.analysis.on_demand_views import needs_all, questions
from bloompy.language.analysis.stratification import DependencyEdge, closure_of, components, strata
from bloompy.language.analysis.transient_collections import persistent_collections, transient
from bloompy.language.ir.equality_condition_classes import equal, is_plain
from bloompy.language.ir.lookup_key_expressions import parts_of
from bloompy.language.ir.nodes import Aggregate, Collection, Condition, Field, Program, RowVariable, Rule, Scan, Select
from bloompy.language.ir.program import has_places
from bloompy.language.ir.walk import free_names, has_aggregate, target_names, walk
from bloompy.schema import Column, schema_of
from bloompy.stages.sideways import Sideways, question

_QUESTION_VARIABLE = "asked_"
"""The name of the variable that ranges over the questions in generated rules."""


def asked(view: str, *columns: str) -> Asked:
    """Return a stage that derives the rows of a view only when a question gives values for these columns.

    Ask with `program.may.ask(who="ann", thing="page 7")` or `await node.ask("may", …)`. Rules that read the view ask automatically.
    The method is magic sets (Bancilhon, Maier, Sagiv and Ullman, PODS 1986).

        class Gate(Access, stages=[asked("may", "who", "thing")]): …

    The scratches below the view are derived on demand too. One stays complete if a rule reads all of it, or if it is an output.

    A rule can ask with `for`, `in`, `not in`, `any`, `all`, `[…]`, `get` or the value of a query, also by other columns. If it takes its
    questions from a table, the answers stay, and bloompy updates them incrementally. But a result that negates or aggregates such answers
    is transient: bloompy recomputes it in each tick, and `on_insert` reports it each time.

    The stage rejects a program in these cases:

    - A rule needs all of the view. Give the rule values to ask for. If it fills a view, add `asked` for that view too.
    - A column does not exist, or is an aggregate or a lattice value. Ask by the columns that the rows are grouped by.
    - A rule negates or aggregates answers, and further questions to the same view depend on its result. Fill the result with `<+`.
    - A `<~` rule reads only tables and views, and depends on negated or aggregated answers. It would send in every tick, so join it with
      a request or a `periodic`.
    - A rule of an outer module, or a cluster invariant, reads the view or a scratch below it. Move it into the class with the stage.
    - The program has rules over several nodes. Leave the stage out.

    Args:
        view: the name of a scratch or an output that rules fill with `<=`.
        columns: the columns that each question gives. To ask by other columns too, list the stage again.

    Raises:
        StageError: the stage rejects the program. The error is raised when you define the class.
    """
    if not columns or not all(isinstance(name, str) for name in (view, *columns)):
        raise StageError("asked(…) needs the name of a view and the names of columns", hint='write asked("may", "who", "thing")')
    return Asked(((view, columns),))


@frozen
class Asked:
    """The stage that `asked` returns.

    Attributes:
        wanted: pairs of a view and the names of the columns that its questions give.
    """

    wanted: tuple[tuple[str, tuple[str, ...]], ...]
    __name__ = "asked"

    def __call__(self, program: Program) -> Program:
        """Return the rewritten program."""
        # If the program cannot be stratified as it was written, report that, and not an error about generated rules.
        strata(program)
        # An attempt may find that a view cannot be lazy. Then try again, and derive that view completely.
        complete_views = set[str]()
        while isinstance(result := _MagicSetsRewrite(program, self, complete_views).rewritten(), str):
            complete_views.add(result)
        return result

    @staticmethod
    def __bloompy_together__(stages: Sequence[Asked]) -> Asked:
        """Merge several stages into one. `pipeline.py` calls this with all `asked` stages of a class."""
        return Asked(tuple(view_and_columns for stage in stages for view_and_columns in stage.wanted))


class _Pattern(NamedTuple):
    """A way to ask a lazy view: by giving values for the columns with these indexes, which are sorted."""

    view: str
    columns: tuple[int, ...]


class _MagicSetsRewrite:
    """One attempt to rewrite a program, in which the views in `complete_views` are not lazy. Call `rewritten` once.

    Attributes:
        program: the program before the rewrite.
        edges: the dependencies between its collections within a tick.
        rules_by_head: the rules that fill each collection within a tick.
        user_patterns: the patterns that the user has named in `asked(…)`.
        user_views: the views of these patterns. They must be lazy.
        lazy: all lazy views, each with the indexes of the columns that a question may give.
        sideways: finds the questions that a rule must ask.
    """

    def __init__(self, program: Program, stage: Asked, complete_views: set[str]) -> None:
        self.program = program
        self.edges = _edges(program)
        self.rules_by_head: dict[str, list[Rule]] = {}
        for rule in program.rules:
            if rule.head and rule.operator in ("<=", "="):
                self.rules_by_head.setdefault(rule.head, []).append(rule)
        patterns = (_Pattern(view, self._validated_columns(view, columns)) for view, columns in stage.wanted)
        self.user_patterns = list(dict.fromkeys(patterns))
        self.user_views = {pattern.view for pattern in self.user_patterns}
        candidates = {name for name in self.rules_by_head if self._is_view(name, "scratch", "temporary")} - complete_views
        temporaries = {name for name in candidates if program.by_name[name].kind == "temporary"}
        # The views in `user_views` depend on other scratches. Those scratches become lazy too.
        sources = closure_of(
            self.user_views, lambda views: candidates & {edge.reference.collection for edge in self.edges if edge.head in views}
        )
        # Temporaries that read a view in `user_views` also become lazy, such as `len(self.may(who=r.who))`.
        # Otherwise they would need all rows of the view.
        readers = closure_of(
            self.user_views, lambda views: temporaries & {edge.head for edge in self.edges if edge.reference.collection in views}
        )
        self.lazy = {name: self._askable_columns(name) for name in sources | readers}
        self.sideways = Sideways(program, self.lazy, transient(program))

    def rewritten(self) -> Program | str:
        """Return the rewritten program. If the attempt fails, return the name of a view that the next attempt must derive completely.

        Raises:
            StageError: the attempt fails, and deriving another view completely would not help.
        """
        patterns = [*self.user_patterns]
        rules = []
        for rule, is_guarded in self._rules_to_keep(patterns):
            # The guard is clause 0, and the values of its question are known before any other clause.
            reads = list(self.sideways.reads(rule.query.head, rule.query.body, frozenset({0} if is_guarded else ())))
            # A rule that asks a question should be marked with the name of this stage. The pipeline marks only new rule objects, so copy
            # the rule.
            rules.append(evolve(rule) if reads else rule)
            for view, values, clauses in reads:
                if not values:
                    return self._view_to_complete([view, rule.head], needs_all(rule, view))
                pattern = self._pattern_for(view, set(values))
                if pattern not in patterns:
                    patterns.append(pattern)
                scratch = self._question_scratch(pattern)
                query = evolve(question((values[i] for i in pattern.columns), clauses), span=rule.span)
                # A recursive rule may ask exactly the question that guards it. A new rule for that question would add nothing, so skip it.
                if query.head != tuple(_question_field(scratch, i) for i in range(len(query.head))):
                    kind: Any = "rule" if rule.kind == "invariant" else rule.kind
                    rules.append(evolve(rule, kind=kind, head=scratch.name, operator="<=", by_key=False, query=query, requirement=None))
        new_collections = [self._question_scratch(pattern) for pattern in patterns]
        # Questions from Python code get a separate input collection, because ticks are slower if Python inserts into a scratch that rules
        # also fill.
        for scratch in new_collections[: len(self.user_patterns)]:
            python_input = evolve(scratch, name=f"ask_{scratch.name}", kind="input")
            new_collections.insert(0, python_input)
            rules.append(_copy_rule(python_input, scratch, self.rules_by_head[scratch.of][0]))
        result = evolve(self.program, collections=(*self.program.collections, *new_collections), rules=tuple(rules))
        on_demand = {*self.lazy, *(collection.name for collection in new_collections)}
        return self._view_in_bad_cycle(result) or self._view_causing_resends(result, on_demand) or result

    def _rules_to_keep(self, patterns: list[_Pattern]) -> Iterator[tuple[Rule, bool]]:
        """Yield the user's rules for the new program, each with whether it has a guard.

        The rules that do not derive a lazy view come first, unchanged. Then each pattern gets guarded copies of its view's rules. The
        caller may append to `patterns` while it iterates, and the new patterns are then covered too.
        """
        yield from ((rule, False) for rule in self.program.rules if rule.head not in self.lazy or rule.operator not in ("<=", "="))
        for pattern in patterns:
            scratch = self._question_scratch(pattern)
            yield from ((_with_guard(rule, scratch, pattern.columns), True) for rule in self.rules_by_head[pattern.view])

    def _pattern_for(self, view: str, known_columns: set[int]) -> _Pattern:
        """Return the pattern by which to ask a view.

        Prefer the widest pattern in `user_patterns` that needs only known columns. If there is none, ask by all known columns.
        """
        usable = [columns for name, columns in self.user_patterns if name == view and set(columns) <= known_columns]
        return _Pattern(view, max(usable, key=len, default=tuple(sorted(known_columns))))

    def _question_scratch(self, pattern: _Pattern) -> Collection:
        """Return the collection for the questions of a pattern. Its columns have the same names and order as in the view."""
        view = self.program.by_name[pattern.view]
        names = [view.schema.names[i] for i in pattern.columns]
        # A temporary may be named after source text such as `len(…)`, so use its position in the program instead of its name.
        prefix = view.name if view.name.isidentifier() else f"asked:value{self.program.collections.index(view)}"
        kind: Any = "temporary" if view.kind == "temporary" else "scratch"
        schema = schema_of([*map(Column, names)])
        return Collection(f"{prefix}_by_{'_'.join(names)}", kind, schema, owner=view.owner, span=view.span, of=view.name)

    def _is_view(self, name: str, *kinds: str) -> bool:
        """Return whether a collection could be lazy.

        Its kind must be one of `kinds`, and it must not keep duplicate rows. No rule of an inner module may fill it.
        """
        collection = self.program.by_name[name]
        if collection.kind not in kinds or collection.records or name not in self.rules_by_head:
            return False
        return not any(rule.module for rule in self.rules_by_head[name])

    def _askable_columns(self, view: str) -> list[int]:
        """Return the indexes of the columns that a question may give. This excludes lattices, and columns that a guard cannot filter."""
        schema = self.program.schemas[view]
        lattice_columns = dict(schema.lattices)
        rules = self.rules_by_head[view]
        return [i for i in range(schema.width) if i not in lattice_columns and all(_can_filter_by(rule, i) for rule in rules)]

    # -- programs that cannot be rewritten

    def _validated_columns(self, view: str, columns: tuple[str, ...]) -> tuple[int, ...]:
        """Check the arguments of `asked(view, *columns)`, and return the sorted indexes of the columns.

        Raise a StageError if the arguments are not valid.
        """
        collection = self.program.by_name.get(view)
        call = f"asked({view!r}, …)"
        if collection is None or not self._is_view(view, "scratch", "output"):
            views = ", ".join(name for name in self.rules_by_head if self._is_view(name, "scratch", "output")) or "it has none"
            hint = f"name a scratch or an output that the class's own rules fill with <=: {views}"
            raise StageError(f"{call}: {self.program.name} has no such view", *([collection.span] if collection else []), hint=hint)
        schema = collection.schema
        span = collection.span
        if has_places(self.program):
            raise StageError(f"{call} does not work in a program with rules over several nodes", span, hint="remove the stage")
        # Dotted names belong to inner modules, which may have their own `asked` stages.
        if any("." not in name for name in questions(self.program)):
            raise StageError(f"{call} comes after another asked(…) has run", span, hint="list each of them directly in stages=[…]")
        for name in columns:
            if name not in schema.names:
                raise StageError(f"{call}: {view} has no column {name!r}", span, hint=f"its columns are {schema}")
            index = schema.index[name]
            if index not in self._askable_columns(view):
                rule_span = next((rule.span for rule in self.rules_by_head[view] if not _can_filter_by(rule, index)), span)
                hint = "ask by the columns that the rows are grouped by"
                raise StageError(f"{call}: the column {name!r} is an aggregate, or an aggregate needs all its values", rule_span, hint=hint)
        return tuple(sorted({schema.index[name] for name in columns}))

    def _view_to_complete(self, names: Sequence[str], error: StageError) -> str:
        """Return the first lazy view in `names` that the user has not named in `asked(…)`.

        Such a view may be derived completely instead. Raise `error` if there is no such view.
        """
        for name in names:
            if name in self.lazy and name not in self.user_views:
                return name
        raise error

    def _view_in_bad_cycle(self, rewritten: Program) -> str:
        """Look for a cycle through negation or aggregation, which the rules for questions may have created.

        Return a view of that cycle to derive completely, or "" if there is no such cycle. Raise a StageError if no view qualifies.
        """
        edges = _edges(rewritten)
        component_of = {name: component for component in components(list(rewritten.by_name), edges) for name in component}
        for edge in edges:
            if not edge.reference.monotone and edge.reference.collection in (cycle := component_of[edge.head]):
                # A scratch of questions stands for the view that it belongs to.
                views = [rewritten.by_name[name].of or name for name in (edge.reference.collection, *cycle)]
                view = next((name for name in views if name in self.lazy), edge.head)
                message = f"{edge.rule.label} needs complete answers from {view}, but further questions to {view} depend on its result"
                error = StageError(message, edge.rule.span, hint="fill its result with <+, or leave out asked(…)")
                return self._view_to_complete(views, error)
        return ""

    def _view_causing_resends(self, rewritten: Program, on_demand: set[str]) -> str:
        """Look for a `<~` rule that the rewrite would turn from sending each message once to sending it in every tick.

        This happens if the rule depends on a negation or an aggregate of a lazy view. The resulting rows are transient: they count as new
        in every tick (see docs/meaning.md). `on_demand` has the lazy views and their questions. Return a view to derive completely, or ""
        if there is no such rule. Raise a StageError if no view qualifies.
        """
        edges = [edge for edge in _edges(rewritten) if rewritten.by_name[edge.head].kind != "table"]
        standing_collections = persistent_collections(self.program)

        def with_dependents(names: set[str]) -> set[str]:
            return closure_of(names, lambda reached: (edge.head for edge in edges if edge.reference.collection in reached))

        uses_answers = with_dependents(on_demand)
        newly_transient = with_dependents(
            {edge.head for edge in edges if not edge.reference.monotone and edge.reference.collection in uses_answers}
        )
        for rule in self.program.rules:
            reads = references(rule, self.program.schemas)
            # Only ordinary `<~` rules over persistent rows are affected. A rule that needs an event or reads the tick could already send a
            # message repeatedly before the rewrite.
            if (
                rule.operator != "<~"
                or rule.kind != "rule"
                or reads_tick(rule)
                or any(read.required and read.collection not in standing_collections for read in reads)
            ):
                continue
            if any(read.collection in newly_transient or (not read.monotone and read.collection in uses_answers) for read in reads):
                message = f"{rule.label} would send its messages in every tick, not once: they depend on negated or aggregated answers"
                hint = "join the rule with a request or a periodic, or leave out asked(…)"
                return self._view_to_complete(sorted(self.lazy), StageError(message, rule.span, hint=hint))
        return ""


def _edges(program: Program) -> list[DependencyEdge]:
    """Return the dependencies within a tick: an edge for each collection that a `<=` rule or the rule of a temporary reads."""
    rules = (rule for rule in program.rules if rule.head and rule.operator in ("<=", "="))
    return [DependencyEdge(reference, rule.head, rule) for rule in rules for reference in references(rule, program.schemas)]


def _can_filter_by(rule: Rule, column: int) -> bool:
    """Return whether a guard can safely filter a rule by a head column.

    Filtering is safe if the rule still derives exactly the same rows for the chosen value.

    The column must not be an aggregate. If the rule computes a rank, the column must be in the rank's last argument, `per`.
    """
    head = rule.query.head
    ranks = [node for value in head for node in walk(value) if isinstance(node, Aggregate)] if ranks_rows(rule.query) else []
    return not has_aggregate(head[column]) and all(head[column] in (parts_of(rank.arguments[-1]) or ()) for rank in ranks)


def _with_guard(rule: Rule, scratch: Collection, columns: tuple[int, ...]) -> Rule:
    """Return a copy of a rule that derives only the rows whose `columns` match a question in `scratch`."""
    body = [Scan(_QUESTION_VARIABLE, scratch.name, rule.span), *rule.query.body]
    for i, value in enumerate(rule.query.head[column] for column in columns):
        binding_positions = [
            position
            for position, clause in enumerate(body)
            if not isinstance(clause, Condition) and free_names(value).keys() & target_names(clause.target)
        ]
        test = equal(value, _question_field(scratch, i), rule.span)
        # Compare a plain value, such as a column, as soon as it is bound. A computed value may raise an error, so it comes after all the
        # rule's conditions.
        body.insert(max(binding_positions, default=0) + 1 if is_plain(value) else len(body), test)
    return evolve(rule, query=evolve(rule.query, body=tuple(body)))


def _copy_rule(source: Collection, target: Collection, template: Rule) -> Rule:
    """Return the rule `target <= source`, with the label and the line of `template`."""
    head = tuple(_question_field(source, i) for i in range(source.schema.width))
    query = Select(head, (Scan(_QUESTION_VARIABLE, source.name, template.span),), template.span)
    return evolve(template, kind="rule", head=target.name, operator="<=", query=query)


def _question_field(scratch: Collection, column: int) -> Field:
    """Return the expression for one column of the current question from `scratch`."""
    return Field(RowVariable(_QUESTION_VARIABLE, scratch.name), scratch.schema.names[column], column)

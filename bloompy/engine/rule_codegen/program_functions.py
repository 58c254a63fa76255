"""Holds the compiled functions of one prepared program, and compiles a function only if nobody has it yet.

The function of a rule comes from the first of these places that has it:

1. this program, or its file in the disk cache;
2. another program that has compiled the same rule in this process (`shared_rules.py`);
3. the file of another program in this process that has the same rule.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property
from types import CodeType
from weakref import WeakValueDictionary

from bloompy.engine.planning.query_planner import Layouts
from bloompy.engine.planning.rule_lowering import LoweredProgram, LoweredRule
from bloompy.engine.planning.type_inference import ColumnTypes
from bloompy.engine.rule_codegen.disk_cache import GrowingCacheEntry
from bloompy.engine.rule_codegen.function_variants import FunctionVariant
from bloompy.engine.rule_codegen.shared_closure_factories import FunctionTemplate
from bloompy.engine.rule_codegen.shared_rules import SharedRule, fitting_template, shared_rule
from bloompy.engine.rule_codegen.tick_function import TickFunctionWriter

_WITH_SAVED_FUNCTIONS: WeakValueDictionary[int, ProgramFunctions] = WeakValueDictionary()
"""The programs that have found functions in the disk cache, by their ids."""


class ProgramFunctions:
    """The compiled functions of a program's rules, and its tick functions.

    Args:
        lowered: the program.
        column_types: the inferred types of its columns.
        parameter_types: the type of each param.
        file: has the functions of earlier processes, and gets the new ones. A rule's functions are stored under its position.
            Every process lowers a program in the same order, whatever the seed of its hashes.

    Attributes:
        tick_codes: the results of `tick_code` so far, by its argument.
    """

    def __init__(
        self, lowered: LoweredProgram, column_types: ColumnTypes, parameter_types: Mapping[str, type], file: GrowingCacheEntry
    ) -> None:
        self._lowered = lowered
        self._column_types = column_types
        self._parameter_types = parameter_types
        self.file = file
        self.tick_codes: dict[bool, CodeType] = {}
        self._derivations = [derivation for component in lowered.components for derivation in component.derivations]
        self._positions = {id(derivation): position for position, derivation in enumerate(self._derivations)}
        # Maps (position of a rule, variant, closure) to a list of functions, one for each combination of table sizes seen so far.
        self._templates: dict[tuple[int, FunctionVariant, tuple[str, ...]], list[FunctionTemplate]] = {}
        self._shared_rules: dict[int, SharedRule] = {}  # by the position of the rule
        if file.found:
            _WITH_SAVED_FUNCTIONS[id(self)] = self

    def tick_code(self, counting: bool) -> CodeType:
        """Return the code that defines the tick function. With `counting`, that function also counts the new rows of each rule."""
        if counting not in self.tick_codes:
            name = "counting tick" if counting else "tick"
            code = next(self.file.take(name), None)
            if code is None:
                code = TickFunctionWriter(self._lowered, counting).generate()
                self.file.add(name, code)
            self.tick_codes[counting] = code
        return self.tick_codes[counting]

    def template(self, derivation: LoweredRule, variant: FunctionVariant, closure: tuple[str, ...], layouts: Layouts) -> FunctionTemplate:
        """Return a compiled function of a rule.

        Reuse the function of an earlier instance if the table sizes that its plan depends on are the same.

        Args:
            derivation: a rule of the lowered program.
            variant: which function of the rule is needed.
            closure: the names of the rule's closure variables. A rule has these if the user's class is defined inside a function.
            layouts: the types and sizes of the instance that needs the function.
        """
        position = self._positions[id(derivation)]
        template = fitting_template(self._candidates(position, variant, closure), layouts.sizes)
        if template is None:
            saved = self._saved_by_others(position, variant, closure)
            # An instance binds each template once. So each rule needs its own copy, even if the program has the same rule twice.
            template = FunctionTemplate(*self._shared_rule(position).template(variant, closure, layouts, saved))
            self._templates.setdefault((position, variant, closure), []).append(template)
            self.file.add(position, (variant, template))
        return template

    def _candidates(self, position: int, variant: FunctionVariant, closure: tuple[str, ...]) -> list[FunctionTemplate]:
        """Return the functions that this program has for one variant of a rule, including those in its file."""
        if self.file.found:
            for saved_variant, template in self.file.take(position):
                self._templates.setdefault((position, saved_variant, template.closure), []).append(template)
        return self._templates.get((position, variant, closure), [])

    def _shared_rule(self, position: int) -> SharedRule:
        """Return the object through which a rule shares its functions. Two rules get the same object only if their contexts are equal."""
        if position not in self._shared_rules:
            derivation = self._derivations[position]
            self._shared_rules[position] = shared_rule(derivation, self._lowered.relations, self._column_types, self._parameter_types)
        return self._shared_rules[position]

    def _saved_by_others(self, position: int, variant: FunctionVariant, closure: tuple[str, ...]) -> Iterator[FunctionTemplate]:
        """Yield the functions that other programs have in their files for the same rule.

        A program does not share these when it reads its file, because most processes have no second program with these rules.
        """
        rule = self._derivations[position].rule
        # `valuerefs` returns a copy, so another thread may add a program meanwhile.
        for reference in _WITH_SAVED_FUNCTIONS.valuerefs():
            other = reference()
            if other is None or other is self:
                continue
            for other_position in other._positions_by_statement.get((rule.label, rule.statement), ()):
                candidates = other._candidates(other_position, variant, closure)
                if candidates and other._shared_rule(other_position) is self._shared_rule(position):
                    yield from candidates

    @cached_property
    def _positions_by_statement(self) -> dict[tuple[str, int], list[int]]:
        """The positions of the lowered rules, by the label of their method and the number of their statement."""
        positions: dict[tuple[str, int], list[int]] = {}
        for position, derivation in enumerate(self._derivations):
            positions.setdefault((derivation.rule.label, derivation.rule.statement), []).append(position)
        return positions

"""Programs share the functions of their common rules, but only where the generated code would be the same."""

from __future__ import annotations

import gc
import traceback
import weakref
from typing import Any, get_args

import attrs
import pytest

from bloompy import Bloom, exec_source, interface, param, rule, scratch, table
from bloompy.engine.planning.query_planner import Step
from bloompy.engine.planning.rule_lowering import DeclaredRelation, LoweredRule
from bloompy.engine.planning.timeout_conditions import Deadline
from bloompy.engine.rule_codegen.function_variants import FunctionForm, FunctionVariant
from bloompy.engine.rule_codegen.prepared_program import PreparedProgram, prepared
from bloompy.engine.rule_codegen.rule_function import FunctionGenerator
from bloompy.engine.rule_codegen.shared_closure_factories import FunctionTemplate
from bloompy.language.ir import rules
from bloompy.program import machine_of
from bloompy_paxos.kvs import ReplicatedKeyValueStore
from tests.engine.text_programs import after


class Shop(Bloom):
    limit = param(10)
    order = interface.input("item: str, count: int")
    stock = table("item: str -> count: int")
    wanted = scratch("item, count")
    large = interface.output("item, count")

    @rule
    def want(self):
        self.wanted <= self.order

    @rule
    def report(self):
        self.large <= ((w.item, s.count) for w in self.wanted for s in self.stock if s.count > 0 if w.count > self.limit)

    @rule
    def remember(self):
        self.stock <+ self.order


def checked_templates(instance: Bloom) -> dict[str, FunctionTemplate]:
    """Return a function for each rule method. Each function must equal the one that the generator makes when it sees the whole program."""
    environment = machine_of(instance).environment
    program = prepared(instance.program_ir, frozenset(), environment.debug, environment.parameters)
    layouts = program.layouts(environment.parameters, lambda relation, columns: 0.0)
    variant = FunctionVariant(FunctionForm.PUT)
    templates = {}
    for component in program.lowered.components:
        for derivation in component.derivations:
            checked = layouts.relations[derivation.head].checked
            unshared = FunctionGenerator(derivation, program.schemas, layouts, (), checked).template(variant)
            template = templates[derivation.rule.label] = program.functions.template(derivation, variant, (), layouts)
            assert template.code == unshared.code, derivation.rule.place
    return templates


def shared_with_shop(instance: Bloom) -> set[str]:
    """Return the methods whose code is the very object that `Shop` has."""
    of_shop = checked_templates(Shop())
    return {label for label, template in checked_templates(instance).items() if label in of_shop and template.code is of_shop[label].code}


def test_a_subclass_shares_inherited_rules_even_if_their_numbers_differ() -> None:
    class Generous(Shop):
        @rule
        def want(self):
            self.wanted <= self.order
            self.wanted <= ((o.item, o.count + 1) for o in self.order)

    assert shared_with_shop(Generous()) == {"Shop.report", "Shop.remember"}
    assert list(after(Generous(), "order.insert(('nut', 2))", "").stock) == [("nut", 2)]


def test_a_param_of_another_type_changes_only_the_rules_that_read_it() -> None:
    class Typed(Shop):
        limit = param(None)

        @rule
        def want(self):
            self.wanted <= self.stock

    with_number = checked_templates(Typed(limit=10))
    with_text = checked_templates(Typed(limit="ten"))
    assert {label for label in with_number if with_number[label].code is not with_text[label].code} == {"Shop.report"}


def test_other_types_need_no_new_code_if_the_plans_stay_the_same() -> None:
    assert shared_with_shop(Shop(limit=2.5)) == {"Shop.want", "Shop.report", "Shop.remember"}


def test_a_rule_is_not_shared_if_its_input_has_another_lifetime() -> None:
    class Restocking(Shop):
        @rule
        def want(self):
            self.wanted <= self.stock

    assert shared_with_shop(Restocking()) == {"Shop.remember"}


def test_a_rule_is_not_shared_if_its_input_has_other_inferred_types() -> None:
    class Numbers(Shop):
        @rule
        def want(self):
            self.wanted <= self.stock

    class Texts(Shop):
        @rule
        def want(self):
            self.wanted <= ((s.item, s.item) for s in self.stock)

    assert checked_templates(Numbers())["Shop.report"].code != checked_templates(Texts())["Shop.report"].code


def test_rules_that_check_their_rows_are_not_shared_with_others() -> None:
    assert shared_with_shop(Shop(debug=True)) == set()


@pytest.mark.slow
def test_the_rules_of_a_large_program_need_nothing_outside_their_contexts() -> None:
    assert checked_templates(ReplicatedKeyValueStore())


def version_of_file(declaration: str, value: str) -> Any:
    """Return an instance of a program whose versions all have their rule in the same line of the same file."""
    text = f"""
from bloompy import Bloom, rule, scratch, table
class Edited(Bloom):
    source = {declaration}
    result = scratch("value")
    @rule
    def compute(self):
        self.result <= (({value},) for s in self.source)
"""
    return exec_source(text, name="<an edited file>")["Edited"]()


def test_an_edited_rule_is_not_shared() -> None:
    versions = [version_of_file("table('n')", value) for value in ("s.n + 1", "s.n + 2")]
    assert [list(after(version, "source.insert(1)").result) for version in versions] == [[(2,)], [(3,)]]


def test_an_equal_rule_shows_errors_at_its_own_columns() -> None:
    versions = [version_of_file("table('n')", value) for value in ("1 // s.n  ", "  1 // s.n")]
    columns: list[Any] = []
    for version in versions:
        with pytest.raises(ZeroDivisionError) as failure:
            after(version, "source.insert(0)")
        columns.append(traceback.extract_tb(failure.tb)[-1].colno)
    assert columns[1] == columns[0] + 2


def test_a_lookup_follows_the_key_of_each_program() -> None:
    by_first = version_of_file("table('a -> b')", "self.source[s.a].b").program_ir
    source = by_first.by_name["source"]
    columns = tuple(attrs.evolve(column, key=not column.key) for column in source.schema.columns)
    swapped = attrs.evolve(source, schema=attrs.evolve(source.schema, columns=columns))
    by_second = attrs.evolve(by_first, collections=(swapped, by_first.by_name["result"]))
    first, second = (PreparedProgram(program, frozenset(), False, {}).lowered.components[0] for program in (by_first, by_second))
    assert first.derivations[0].query != second.derivations[0].query


def test_shared_functions_go_with_their_last_program() -> None:
    instance = version_of_file("table('n')", "s.n * 7")
    code = weakref.ref(checked_templates(instance)["Edited.compute"].code)
    del instance
    gc.collect()  # This frees the class, and so its prepared program.
    gc.collect()
    assert code() is None


def test_a_context_covers_the_fields_that_comparisons_ignore() -> None:
    """A context has `span`, and the part of `made` that errors show. The generator doesn't read the other fields."""
    node_classes = [cls for cls in (*vars(rules).values(), *get_args(Step), Deadline) if isinstance(cls, type) and attrs.has(cls)]
    ignored = {field.name for cls in (*node_classes, LoweredRule, DeclaredRelation) for field in attrs.fields(cls) if not field.eq}
    assert ignored == {"span", "made", "once", "taken", "requirement"}

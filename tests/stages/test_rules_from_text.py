"""Statements that stages add as text."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy import Bloom, interface, module, param, rule, scratch, table
from bloompy.errors import InvariantViolation, StageError, Unstratifiable, UsageError
from bloompy.stages import staged, stated


class Till(Bloom):
    ring = interface.input("item -> cost")
    sold = table("item -> cost")

    @rule
    def keep(self) -> None:
        self.sold <= self.ring


class Shop(Bloom):
    limit = param(10)
    item = table("name -> cost")
    dear = scratch("name")
    total = scratch("-> cost")
    till = module(Till)

    @rule
    def sell(self) -> None:
        self.till.ring <= self.item


def adding(*statements: tuple[Any, ...]) -> type[Shop]:
    def more(program: Any) -> Any:
        for one in statements:
            program = stated(program, *one)
        return program

    return staged(Shop, more)


@pytest.mark.parametrize("evaluator", ["codegen", "naive"])
def test_text_can_use_params_aggregates_temporaries_and_inner_tables(evaluator: str) -> None:
    made = adding(
        ("bootstrap", "self.item <= [('tea', 3), ('pot', 20)]"),
        ("rule", "some = (i for i in self.item if i.cost > self.limit)\nself.dear <= ((s.name,) for s in some)", "dear"),
        ("rule", "\n    some = (i for i in self.item if abs(i.cost) < 4)\n    self.dear <= ((s.name.upper(),) for s in some)\n", "dear"),
        ("rule", "self.total <= ((agg.sum(s.cost),) for s in self.till.sold)", "Shop.sell"),
    )

    class Mall(Bloom):
        shop = module(made)

    mall: Any = Mall(evaluator=evaluator)
    mall.tick()
    assert (set(mall.shop.dear), set(mall.shop.total)) == ({("pot",), ("TEA",)}, {(23,)})


def test_an_invariant_fails_at_the_line_of_near() -> None:
    shop = adding(("invariant", "(x for x in self.item if x.cost < 0)", "item"))()
    shop.item.insert(("tea", -1))
    with pytest.raises(InvariantViolation, match=f"test_rules_from_text.py:{Shop.item.span.line}"):
        shop.tick()


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("self.dear <= ((i.nmae,) for i in self.item)", "nmae"),
        ("self.dear <= ((i.name,) for i in self.itme)", "has no 'itme'"),
        ("self.dear <= ((i.name,) for i in self.item", "never closed"),
        ("self.dear <= ((shout(i.name),) for i in self.item)", "shout is not defined"),
        ("self.dear <= self.item", "dear"),
        ("# nothing", "expected an indented block"),
    ],
)
def test_a_mistake_shows_the_text_and_the_line_of_near(text: str, said: str) -> None:
    with pytest.raises(StageError) as caught:
        adding(("rule", text, "item"))
    error = caught.value
    assert error.message.endswith(text)
    assert said in error.message.removesuffix(text)
    assert error.hint
    assert 'item = table("name -> cost")' in str(error.text)


def test_later_errors_show_the_line_of_near_too() -> None:
    with pytest.raises(Unstratifiable) as caught:
        adding(("rule", "self.dear <= ((i.name,) for i in self.item if i.name not in self.dear)", "dear"))
    assert caught.value.lineno == Shop.dear.span.line


@pytest.mark.parametrize(
    ("given", "said"),
    [
        (("rules", "self.item <= self.item"), "not a kind"),
        (("rule", " "), "not the text"),
        (("rule", None), "not the text"),
        (("rule", "self.item <= self.item", "itme"), "did you mean"),
        (("rule", "self.item <= self.item", []), "no such collection"),
        (("rule", "self.nothing <= self.item"), "has no 'nothing'"),
    ],
)
def test_wrong_arguments_show_the_call(given: tuple[Any, ...], said: str) -> None:
    with pytest.raises(StageError, match=said) as caught:
        adding(given)
    assert "stated(program, *one)" in str(caught.value.text)


def test_a_class_is_not_a_program() -> None:
    with pytest.raises(UsageError, match="not a program"):
        stated(Shop, "rule", "self.item <= self.item")  # type: ignore[arg-type]

"""What the analysis says of the CALM pair, and how a cart adds up. What the carts do: `stories/carts.txt`, `test_promises.py`."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy.language.analysis.nonmonotone_reasons import obstacles
from bloompy.std import Cart, DestructiveCart, DisorderlyCart
from bloompy.std.carts import changed


def not_monotone(cart: type[Cart]) -> list[str]:
    """The collections that rules of this class fill in a way that is not monotone; those of reliable delivery left out."""
    program = cart.program_ir
    return sorted({rule.head for rule in program.rules if "." not in rule.head and obstacles(rule, program)} - {"net.send"})


def test_the_analysis_says_where_order_matters() -> None:
    assert not_monotone(DestructiveCart) == ["after", "changes", "contents", "sold"]
    assert not_monotone(DisorderlyCart) == ["receipt"]


@pytest.mark.slow
@given(st.lists(st.tuples(st.sampled_from(["a", "b"]), st.integers(-2, 2))))
def test_a_cart_never_holds_less_than_nothing(actions: list[tuple[str, int]]) -> None:
    items = changed((), tuple((no, item, change) for no, (item, change) in enumerate(actions)))
    assert all(count > 0 for _, count in items)
    assert list(items) == sorted(items)

"""The replicas list keys in order and in pages, whoever leads, and read only the keys of a page."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy.sim import Simulation
from bloompy_paxos import RequestRefused, SimulatedGroup
from bloompy_paxos.common.key_listing_pagination import PAGE_BYTES, PAGE_KEYS, PageRequest, rank_of
from bloompy_paxos.rules.wings.listing import ListingStore
from tests.counted_lines import lines_run_by
from tests.paxos.pooled_groups import pooled_group
from tests.pooled_simulations import pooled_sim_fixture
from tests.texts import any_text

SCALARS = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | any_text(max_size=3) | st.binary(max_size=3)
KEYS = st.recursive(SCALARS, lambda inner: st.lists(inner, max_size=3).map(tuple) | st.frozensets(inner, max_size=3), max_leaves=5)


def store_with(items: dict[Any, Any]) -> ListingStore:
    store = ListingStore()
    store.put.insert(*((number, key, value) for number, (key, value) in enumerate(items.items())))
    store.tick(0.0)
    return store


def pages(store: ListingStore, prefix: Any = "", limit: int = PAGE_KEYS) -> Iterator[tuple[Any, ...]]:
    after: tuple[Any, ...] = ()
    while True:
        store.list_keys.insert((1, "listing", prefix, after, limit, True))
        store.tick(1.0)
        keys, values, after = store.page[1].page
        yield tuple(zip(keys, values, strict=True))
        if not after:
            return


def has_prefix(key: Any, prefix: Any) -> bool:
    return prefix == "" or (type(key) is type(prefix) and key[: len(prefix)] == prefix)


def listed_keys(store: ListingStore, prefix: Any) -> list[Any]:
    return [key for page in pages(store, prefix, 3) for key, _ in page]


@pytest.mark.slow
@given(st.dictionaries(KEYS, KEYS, max_size=20), st.sampled_from(["", "0", b"", (), (None,)]), st.integers(1, 7))
def test_pages_have_each_key_with_the_prefix_once_and_in_order(items: dict[Any, Any], prefix: Any, limit: int) -> None:
    listed = [item for page in pages(store_with(items), prefix, limit) for item in page]
    assert listed == [(key, items[key]) for key in sorted(items, key=rank_of) if has_prefix(key, prefix)]


def test_keys_of_one_kind_are_together_and_a_prefix_selects_its_own_kind() -> None:
    keys = ("a", "ab", "b", b"a", -1, 0.5, 2**70, None, ("a",), ("a", 1), (1,), frozenset({"a"}))
    store = store_with(dict.fromkeys(reversed(keys)))
    assert tuple(listed_keys(store, "")) == keys
    selected = {prefix: listed_keys(store, prefix) for prefix in ("a", b"a", ("a",))}
    assert selected == {"a": ["a", "ab"], b"a": [b"a"], ("a",): [("a",), ("a", 1)]}


def test_a_large_value_gets_a_page_of_its_own() -> None:
    store = store_with({"a": 1, "b": 2, "c": "x" * 2 * PAGE_BYTES, "d": 4})
    assert [[key for key, _ in page] for page in pages(store)] == [["a", "b"], ["c"], ["d"]]


def test_each_key_works_as_a_prefix_even_with_the_greatest_character() -> None:
    letters = [("", "\0", "\ud7ff", "\U0010ffff"), (b"", b"\0", b"\xfe", b"\xff"), ((), (None,), ("a",), (frozenset({1}),))]
    keys = sorted({first + second for kind in letters for first in kind for second in kind}, key=rank_of)
    store = store_with(dict.fromkeys(reversed(keys)))
    for prefix in keys:
        assert listed_keys(store, prefix) == [key for key in keys if has_prefix(key, prefix)]


@pytest.mark.slow
@pytest.mark.parametrize("prefix", ["", "k1", "none", ("t",)])
def test_a_page_costs_the_same_among_many_keys_of_mixed_types(prefix: Any) -> None:
    def lines(count: int) -> int:
        store = store_with({key: 0 for i in range(count) for key in (f"k{i}", i, ("t", i), ("t", str(i)), frozenset({i}), None)})
        next(pages(store, limit=5))
        return lines_run_by(lambda: next(pages(store, prefix, 5)))

    assert lines(300) < 1.5 * lines(30)


@pytest.mark.slow
@pooled_sim_fixture
def test_a_new_leader_continues_a_listing_and_leaves_out_deleted_keys(sim: Simulation) -> None:
    group = SimulatedGroup(sim=sim)
    for key in "abcdef":
        group.put("ann", key, key.upper())

    def page(*after: str) -> Any:
        return group.ask("bob", "read", tuple(PageRequest("list", "mine", "", after, 2, True)))

    assert page() == (("a", "b"), ("A", "B"), ("b",))
    group.ask("ann", "write", ("delete", "c"))
    assert page("b") == (("d", "e"), ("D", "E"), ("e",))
    group.elect().crash()
    assert page("d") == (("e", "f"), ("E", "F"), ())


@pytest.mark.slow
@pytest.mark.parametrize("wrong", [{"prefix": 1}, {"after": "a"}, {"after": (1, 2)}, {"limit": 0}, {"limit": 10**9}, {"name": None}])
def test_a_malformed_listing_is_rejected(wrong: dict[str, Any]) -> None:
    with pytest.raises(RequestRefused, match="do not know this request"):
        pooled_group().ask("ann", "read", tuple(PageRequest("list", "mine", "", (), 2, True)._replace(**wrong)))


@pytest.mark.slow
def test_a_listing_continues_after_the_largest_key() -> None:
    group = pooled_group(command_bytes=100)
    group.put("ann", "k" * 85, 1)
    assert group.ask("ann", "read", tuple(PageRequest("list", "a long name" * 3, "", ("k" * 85,), 2, True))) == ((), (), ())

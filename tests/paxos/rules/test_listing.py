"""The replicas list keys in order and in pages, whoever leads, and sort them once for a listing."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bloompy.sim import Simulation
from bloompy_paxos import RequestRefused, SimulatedGroup
from bloompy_paxos.key_listing_pagination import PAGE_BYTES, PAGE_KEYS, PageRequest, has_prefix, rank_of, sorted_keys
from bloompy_paxos.rules.wings.listing import ListingStore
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


@given(st.dictionaries(KEYS, KEYS, max_size=20), st.sampled_from(["", "0", b"", (), (None,)]), st.integers(1, 7))
def test_pages_have_each_key_with_the_prefix_once_and_in_order(items: dict[Any, Any], prefix: Any, limit: int) -> None:
    listed = [item for page in pages(store_with(items), prefix, limit) for item in page]
    assert listed == [(key, items[key]) for key in sorted(items, key=rank_of) if has_prefix(key, prefix)]


def test_keys_of_one_kind_are_together_and_a_prefix_selects_its_own_kind() -> None:
    keys = ("a", "ab", "b", b"a", -1, 0.5, 2**70, None, ("a",), ("a", 1), (1,), frozenset({"a"}))
    assert sorted_keys(reversed(keys)) == keys
    selected = {prefix: [key for key in keys if has_prefix(key, prefix)] for prefix in ("a", b"a", ("a",))}
    assert selected == {"a": ["a", "ab"], b"a": [b"a"], ("a",): [("a",), ("a", 1)]}


def test_a_large_value_gets_a_page_of_its_own() -> None:
    store = store_with({"a": 1, "b": 2, "c": "x" * 2 * PAGE_BYTES, "d": 4})
    assert [[key for key, _ in page] for page in pages(store)] == [["a", "b"], ["c"], ["d"]]


def test_a_listing_reads_all_keys_once_however_many_pages_it_has() -> None:
    store = store_with(dict.fromkeys(range(100)))
    assert [len(store.begun) for _ in pages(store, limit=10)] == [1] + [0] * 9


def test_the_sorted_keys_are_forgotten_after_the_last_page_or_when_the_client_is_gone() -> None:
    store = store_with(dict.fromkeys(range(10)))
    list(pages(store, limit=3))
    store.tick()
    assert len(store.listing) == 0
    next(pages(store, limit=3))
    kept = []
    for number in range(3):
        store.sweep.insert((number,))
        store.tick()
        kept.append(len(store.listing))
    assert kept == [1, 1, 0]


@pooled_sim_fixture
def test_a_new_leader_continues_a_listing_and_leaves_out_deleted_keys(sim: Simulation) -> None:
    group = SimulatedGroup(sim=sim)
    for key in "abcdef":
        group.put("ann", key, key.upper())

    def page(*after: str) -> Any:
        return group.ask("bob", "read", tuple(PageRequest("list", "mine", "", after, 2, True)))

    assert page() == (("a", "b"), ("A", "B"), ("b",))
    group.ask("ann", "write", ("delete", "c"))
    assert page("b") == (("d",), ("D",), ("d",))
    group.elect().crash()
    assert page("d") == (("e", "f"), ("E", "F"), ())


@pytest.mark.parametrize("wrong", [{"prefix": 1}, {"after": "a"}, {"after": (1, 2)}, {"limit": 0}, {"limit": 10**9}, {"name": None}])
def test_a_malformed_listing_is_rejected(wrong: dict[str, Any]) -> None:
    with pytest.raises(RequestRefused, match="do not know this request"):
        pooled_group().ask("ann", "read", tuple(PageRequest("list", "mine", "", (), 2, True)._replace(**wrong)))


def test_a_listing_continues_after_the_largest_key() -> None:
    group = pooled_group(command_bytes=100)
    group.put("ann", "k" * 85, 1)
    assert group.ask("ann", "read", tuple(PageRequest("list", "a long name" * 3, "", ("k" * 85,), 2, True))) == ((), (), ())

"""What a change wakes, and what an evaluator tells of the changes that wait for the next tick."""

from __future__ import annotations

from typing import Any

import pytest

from bloompy.engine.incremental import evaluator
from bloompy.engine.rows.tick_agenda import Update
from bloompy.engine.rows.tick_types import PendingKeyChange
from bloompy.engine.views.component_update import ComponentFixpoint
from bloompy.program import machine_of
from tests.engine.text_programs import after, written


@pytest.fixture
def updated(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The relations of the components that are brought up to date, in order."""
    found: list[str] = []
    make = ComponentFixpoint.__init__

    def noting(self: ComponentFixpoint, component: Any, *rest: Any) -> None:
        make(self, component, *rest)
        update: Update = self.update

        def note(first: bool) -> None:
            found.extend(component.relations)
            update(first)

        self.update = note  # type: ignore[method-assign]

    monkeypatch.setattr(ComponentFixpoint, "__init__", noting)
    return found


def test_a_change_of_a_table_wakes_no_rule_that_waits_for_events(updated: list[str]) -> None:
    program = after(written("""
        link, ask, seal = table("src, dst -> cost: int"), interface.input("src"), interface.input("no: int")
        told, both = scratch("src, dst"), scratch("src, dst, no")
        least, alone = scratch("src -> cost"), scratch("src")
        self.told <= ((a.src, l.dst) for a in self.ask for l in self.link if l.src == a.src)
        self.both <= ((t.src, t.dst, s.no) for t in self.told for s in self.seal for l in self.link if l.src == t.src)
        self.least <= ((l.src, agg.min(l.cost)) for l in self.link)
        self.alone <= ((l.src,) for l in self.link if not any(a for a in self.ask))
    """)(), "")  # fmt: skip
    updated.clear()
    assert set(after(program, "link.insert(('a', 'b', 1))").alone) == {("a",)}
    assert updated == ["least", "alone"]
    updated.clear()
    after(program, "seal.insert(7)")  # `both` waits for what is told
    assert "both" not in updated
    updated.clear()
    assert set(after(program, "ask.insert('a'); seal.insert(8)").both) == {("a", "b", 8)}
    assert {"told", "both"} <= set(updated)


def test_a_recursion_without_a_beginning_is_left_alone(updated: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(evaluator, "WARM", 1)
    program = written("""
        root, link, reached = table("node"), table("src, dst"), scratch("node")
        self.reached <= self.root
        self.reached <= ((l.dst,) for r in self.reached for l in self.link if l.src == r.node)
    """)()
    after(program, "link.insert(('a', 'b'))", "link.insert(('b', 'c'))")
    updated.clear()
    after(program, "link.insert(('c', 'd'))")
    assert updated == []
    for change, reached in (("root.insert('a')", "abcd"), ("link.delete(('b', 'c'))", "ab"), ("root.delete('a')", "")):
        assert sorted(row.node for row in after(program, change).reached) == list(reached)
    updated.clear()
    after(program, "link.insert(('a', 'e'))")
    assert updated == []


def test_what_waits_for_the_next_tick_is_told_by_key() -> None:
    """`tests/random` compares it with what the naive evaluator tells."""
    store = written("""
        put, drop, whole, add = interface.input("k, v"), interface.input("k"), interface.input("k, v"), interface.input("k, v")
        kept, most, seen = table("k -> v"), table("k -> v: lmax"), scratch("k")
        self.kept <+- self.put
        self.kept <+ self.add
        self.kept <- self.drop
        self.kept <- self.whole
        self.seen <+ (p.k for p in self.put)
        self.most <+ self.put
    """)()

    def told(done: str) -> dict[str, dict[Any, PendingKeyChange]]:
        return {name: dict(found) for name, found in machine_of(after(store, done)).evaluator.waiting().items()}

    assert told("put.insert(('a', 1))") == {
        "kept": {"a": PendingKeyChange(("a", 1), True, frozenset(), None, ("a", 1))},
        "seen": {"a": PendingKeyChange(("a",), False, frozenset(), None, ("a",))},
        "most": {"a": PendingKeyChange(("a", 1), False, frozenset(), None, ("a", 1))},
    }
    assert told("drop.insert('a')") == {"kept": {"a": PendingKeyChange(None, False, None, ("a", 1), None)}}
    assert told("") == {}
    assert told("kept.insert(('b', 2)); whole.insert(('b', 2)); add.insert(('b', 4))") == {"kept": {"b": PendingKeyChange(("b", 4), False, frozenset({("b", 2)}), ("b", 2), ("b", 4))}}
    assert told("most.insert(('a', 5)); put.insert(('a', 1))")["most"] == {"a": PendingKeyChange(("a", 1), False, frozenset(), ("a", 5), ("a", 5))}

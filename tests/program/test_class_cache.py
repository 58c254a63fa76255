"""What instances and subclasses share through the cache of a class never shows in their results."""

from __future__ import annotations

import gc
import pickle
import sys
import weakref

import pytest

from bloompy import Bloom, module, param, rule, scratch, table
from bloompy.engine.rule_codegen.disk_cache import rules_cache_entry


class Scaling(Bloom):
    factor = param(1)
    given = table("x: int")
    scaled = scratch("x: int")

    @rule
    def scale(self):
        self.scaled <= (self.factor * g.x for g in self.given)


def test_classes_that_share_a_module_keep_their_own_params() -> None:
    for factor in (2, 3):

        class Outer(Bloom):
            inner = module(Scaling, factor=factor)

        program = Outer()
        program.inner.given.insert(5)
        program.tick()
        assert program.inner.scaled.rows() == {(5 * factor,)}


def test_a_module_gets_the_current_value_of_a_closure_variable() -> None:
    class Inner(Bloom):
        seen = scratch("x")

        @rule
        def see(self):
            self.seen <= [(value,)]

    class Outer(Bloom):
        inner = module(Inner)

    for value in (1, 2):
        program = Outer()
        program.tick()
        assert program.inner.seen.rows() == {(value,)}


def test_a_repeated_declaration_has_its_own_schema() -> None:
    class Repeating(Scaling):
        given = table("x: int")

    class Inheriting(Scaling):
        pass

    for cls in (Scaling, Repeating, Inheriting):
        assert cls.program_ir.schemas["given"] is cls.given.schema


def test_the_cache_is_not_pickled_and_keeps_no_class_alive() -> None:
    class Passing(Scaling):
        pass

    Passing()
    assert pickle.loads(pickle.dumps(Passing.__class_cache__)) is None
    reference = weakref.ref(Passing)
    del Passing
    gc.collect()
    assert reference() is None


def test_the_disk_cache_takes_rules_that_refer_to_a_helper_of_the_new_class(tmp_path, monkeypatch: pytest.MonkeyPatch) -> None:
    from bloompy_paxos.rules import sequencer

    cls = sequencer.Sequencer
    helper = cls.is_fit_candidate
    monkeypatch.setattr(sys, "pycache_prefix", str(tmp_path))
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    monkeypatch.delattr(sequencer, "Sequencer")  # The module gets this name only after the class has saved its rules.
    rules_cache_entry(cls).save(helper)
    assert rules_cache_entry(cls).load() is helper

"""Answers fold the steps of bloompy's own classes and a table's earlier values, in every form, and one argument unfolds them."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from bloompy import Bloom, interface, invariant, module, rule, table
from bloompy.commands.why_command import why as why_command
from bloompy.engine.provenance.answer_json import answer_data
from bloompy.engine.provenance.answer_rendering import answer_text
from bloompy.inspection.failures.explanation import why_lines
from bloompy.inspection.pictures.derivation import derivation_svg
from bloompy.std import ReliableDelivery
from bloompy.testing.fault_search.running import run_once
from tests.groups.shop import as_group
from tests.pooled_simulations import simulation


class Chat(Bloom):
    post = module(ReliableDelivery)
    say = interface.input("no, text")
    heard = table("text")

    @rule
    def saying(self):
        self.post.send <= (("b", s.no, s.text) for s in self.say)

    @rule
    def hearing(self):
        self.heard <= ((r.payload,) for r in self.post.received)

    @invariant
    def polite(self):
        ((h.text,) for h in self.heard if h.text == "rude")


class Sums(Bloom):
    add = interface.input("key, amount")
    total = table("key -> amount", default=0, durable=True)

    @rule
    def adding(self):
        self.total < +-((a.key, self.total[a.key].amount + a.amount) for a in self.add)


def chat(sim, text="hello", later_drop=0.0):
    """Lose the first copy of a message, so that a timer resends it."""
    a, _ = (sim.add(Chat, name) for name in "ab")
    sim.link("a", "b").drop = 1.0
    a.say.insert((1, text))
    sim.run(for_s=0.1)
    sim.link("a", "b").drop = later_drop
    sim.run(for_s=3)


@pytest.mark.slow
@pytest.mark.parametrize("text", ["hello", 5])
@pytest.mark.parametrize("form", [str, derivation_svg, lambda answer: answer._repr_html_().partition("Show all steps")[0]])
def test_the_users_steps_on_both_sides_of_a_module_stay(form, text):
    chat(sim := simulation(), text)
    folded = form(sim.why("b", "heard", text))
    assert all(word in folded for word in ("Chat.hearing", "through ReliableDelivery", "Chat.saying", "inserted"))
    assert "ReliableDelivery." not in folded
    assert "ReliableDelivery." in form(sim.why("b", "heard", text, unfold=True))


@pytest.mark.slow
@pytest.mark.parametrize("text", ["a b, " * 15, "x y" * 50, 'it\'s "so", ' * 4])
def test_long_lines_wrap_between_values_and_lose_nothing(text):
    chat(sim := simulation(), text)
    answer = sim.why("b", "heard", text, unfold=True)
    lines = str(answer).splitlines()
    assert len(lines) > len(answer_text(answer).splitlines())
    assert max(map(len, lines)) <= 120 or len(text) > 120
    assert str(answer).count(repr(text)[:120]) == answer_text(answer).count(repr(text)[:120]) > 0
    assert str(answer).replace("│", " ").split() == answer_text(answer).replace("│", " ").split()


def test_a_click_and_programs_get_every_step():
    chat(sim := simulation())
    answer = sim.why("b", "heard", "hello")
    assert "ReliableDelivery." in answer._repr_html_().partition("Show all steps")[2]
    assert answer_data(answer) == answer_data(sim["b"].why("heard", "hello", unfold=True))
    assert answer.messages


def test_the_class_that_derived_the_row_is_not_folded():
    chat(sim := simulation())
    assert "through" not in str(sim.why("b", "post.received", ("a", 1)))


def test_why_not_keeps_the_lost_message():
    chat(sim := simulation(), later_drop=1.0)
    text = str(sim.why_not("b", "heard", "hello"))
    assert "through ReliableDelivery" in text
    assert "was lost" in text
    assert "through" not in str(sim.why_not("b", "heard", "hello", unfold=True))


@pytest.mark.parametrize("shape", ["single", pytest.param("replicated", marks=pytest.mark.slow)])
def test_earlier_values_are_one_line(shape):
    sim = simulation()
    node = sim.add(Sums if shape == "single" else as_group(Sums, shape), "a")
    sim.run(for_s=1)
    for amount in range(1, 9):
        node.add.insert(("x", amount))
        sim.run(for_s=0.1)
    text = str(sim.why("a", "total", "x"))
    assert text.count("Sums.adding") == 1
    assert text.count("an earlier value, through Sums") == 1
    assert "add(key='x', amount=7)" in text or shape == "replicated"
    assert "amount=6" not in text
    assert str(sim.why("a", "total", "x", unfold=True)).count("Sums.adding") == 8


def test_a_report_folds_and_names_the_call_that_unfolds():
    outcome = run_once(lambda sim: chat(sim, "rude"))
    *lines, last = why_lines(outcome.sim, outcome.error)
    assert "through ReliableDelivery" in "".join(lines)
    assert last == "  … all steps: sim.why('b', 'heard', ('rude',), unfold=True)"


def test_the_command_unfolds():
    question = [f"{__name__}:chat", "b", "heard", "hello"]
    assert "through ReliableDelivery" in CliRunner().invoke(why_command, question).output
    assert "by ReliableDelivery." in CliRunner().invoke(why_command, [*question, "--unfold"]).output

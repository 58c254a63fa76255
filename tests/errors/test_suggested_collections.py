"""A hint that lists or suggests collections offers only names that the user has declared."""

import re

import pytest

from bloompy import Bloom, Node, channel, exec_source, interface, rule, scratch, table
from bloompy.errors import BloomError
from bloompy.language.analysis.became import became
from bloompy.sim import Simulation
from bloompy.stages import partitioned
from bloompy.testing import strategies
from bloompy.testing.confluence import check_confluence
from bloompy.testing.model_checker import Model


class Queue(Bloom):
    take = interface.input("id")
    got = interface.output("id -> job")
    ready = table("job -> seq: int")
    __secret_jobs = table("job")
    __secret_notes = channel("@to, job")

    @rule
    def pop(self):
        secret_rows = (j for j in self.ready)
        self.__secret_jobs <= (j.job for j in secret_rows)
        self.got <= ((t.id, min(self.ready, key=lambda j: j.seq).job) for t in self.take if self.ready)


class Routes(Bloom):
    link = table("@node, to")
    ready = scratch("@node, to")

    @rule
    def two_steps(self):
        self.ready <= ((a.node, b.to) for a in self.link for b in self.link if b.node == a.to)


DECLARED = {"take", "got", "ready", "link", "dead_letter"}


def call(program, name):
    with Node(program()) as node:
        node.call_sync(name, (1,), reply="ready")


def simulated(program):
    sim = Simulation()
    sim.add(program, "a")
    sim.settle()
    return sim


def modelled(program):
    model = Model(allow=["no steps", "no timers"])
    model.add(program, "a")
    return model


def checked(program, predicate):
    model = modelled(program)
    model.always("holds", predicate)
    model.explore(progress=False).raise_if_failed()


def in_rule(program, name):
    body = f"mine = (x for x in self.ready)\n        self.out <= ((len(mine),) for _ in self.{re.sub(r'\W', '_', name)})"
    exec_source(f"class P(Base):\n    out = scratch('n')\n    @rule\n    def more(self):\n        {body}\n", {"Base": program, **globals()})


MISTAKES = {
    "call": call,
    "a rule": in_rule,
    "explain": lambda program, name: program().explain(name),
    "why": lambda program, name: program(provenance=True).why(name, (1,)),
    "became": became,
    "outline": lambda program, name: program.dataflow().outline(name),
    "dataflow": lambda program, name: program.dataflow().around(name),
    "partitioned": lambda program, name: partitioned(program, 2, everywhere=[name]),
    "a picture's role": lambda program, name: simulated(program).picture(role=name),
    "to_pandas": lambda program, name: simulated(program).trace.to_pandas(name),
    "an input of a model": lambda program, name: modelled(program).input("a", name, (1,)),
    "the view of a model": lambda program, name: checked(program, lambda view: not view["a"][name]),
    "sent": lambda program, name: checked(program, lambda view: not view.sent(name)),
    "check_confluence": lambda program, name: check_confluence(program, {name: [(1,)]}),
    "strategies": lambda program, name: strategies.inputs(program, **{name: None}),
}

WITH_GENERATED_NAMES = ["call", "explain", "why", "became", "to_pandas", "an input of a model", "the view of a model", "sent", "strategies", "a picture's role"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "mistake"), [*((Queue, mistake) for mistake in MISTAKES), *((Routes, mistake) for mistake in WITH_GENERATED_NAMES)]
)
def test_a_hint_offers_no_hidden_collection(program, mistake):
    hidden = sorted(program.program_ir.by_name.keys() - DECLARED)
    assert len(hidden) >= 3
    # A name that is almost a hidden one provokes "did you mean", and any other one a list.
    for name in ["nothing", *(f"{name}x" for name in hidden[:4])]:
        with pytest.raises(BloomError) as caught:
            MISTAKES[mistake](program, name)
        hint = caught.value.hint
        assert [name for name in [*hidden, "secret", "mine", "len("] if name in hint] == [], hint


def test_call_lists_the_declared_collections():
    with pytest.raises(BloomError) as caught:
        call(Queue, "dequeue")
    assert set(caught.value.hint.removeprefix("it has ").split(", ")) == {"take", "got", "ready", "dead_letter"}

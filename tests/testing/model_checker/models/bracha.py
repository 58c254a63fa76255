# ruff: noqa: B015
# fmt: off
"""Bracha's reliable broadcast (1987) among four nodes. The sender "z" may lie."""

from itertools import product

from bloompy import Bloom, channel, interface, row, rule, table
from bloompy.testing.model_checker import Model

HONEST = ("a", "b", "c")


class Wire(Bloom):
    say = channel("@to, sender, kind, value")


class Bracha(Wire):
    got = table("kind, value, sender")
    sent = table("kind -> value")
    delivered = table("-> value")
    ECHOES, AMPLIFY, DELIVER = 3, 2, 3

    def broadcast(self, kind, value):
        if kind not in self.sent:
            self.sent <+ (kind, value)
            self.say <~ ((peer, self.me, kind, value) for peer in HONEST)

    @rule
    def upon(self):
        for m in self.say:
            self.got <= row(m)
            count = len(self.got(kind=m.kind, value=m.value))
            if m.kind == "initial":
                self.broadcast("echo", m.value)
            elif count >= (self.ECHOES if m.kind == "echo" else self.AMPLIFY):
                self.broadcast("ready", m.value)
            if m.kind == "ready" and count >= self.DELIVER and not self.delivered:
                self.delivered <+ (m.value,)


class NoAmplification(Bracha):
    """Never gets ready because others are, so one node may deliver alone."""

    AMPLIFY = 99


class Liar(Wire):
    lie = interface.input("to, kind, value")

    @rule
    def forward(self):
        self.say <~ (row(lie, sender=self.me) for lie in self.lie)


def cluster(program=Bracha, **options):
    model = Model(atomic=True, **options)
    model.add(Liar, "z")
    for address in HONEST:
        model.add(program, address)
    return model


def with_liar(program=Bracha, values=(0, 1), **options):
    model = cluster(program, **options)
    for lie in product(HONEST, ("initial", "echo", "ready"), values):
        model.input("z", "lie", lie)
    model.always("agreement", lambda view: len({delivered.value for _, delivered in view.all("delivered")}) <= 1)
    model.eventually_always("totality", lambda view: len(view.all("delivered")) in (0, 3))
    return model

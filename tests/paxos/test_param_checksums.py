"""Replicas name the user's params in which they differ, as soon as they connect."""

import re
from dataclasses import make_dataclass
from datetime import timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path

import pytest

from bloompy import Bloom, module, param
from bloompy.sim import Simulation
from bloompy_paxos import ExtensibleStore, LocalCluster, MultiPaxos
from bloompy_paxos.servers.param_checksums import ParamChecksums

Limit = make_dataclass("Limit", ["sizes"])
PAIRS = [
    (1, 2), ("a", "b"), (None, 0), ([1, 2], [2, 1]), ({"a": [1]}, {"a": [2]}), ({1}, {2}), (min, max), (Limit([1]), Limit([2])),
    (re.compile("a"), re.compile("b")), (Path("a"), Path("b")), (timedelta(1), timedelta(2)), (Decimal(1), Decimal(2)),
    tuple(Enum("Colour", "RED BLUE")),
]  # fmt: skip


class Inner(Bloom):
    value = param(None)


def differing(first, second):
    return ParamChecksums(first).differing(ParamChecksums(second).numbers)


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_values_of_each_kind_are_compared(first, second):
    assert differing(Inner(value=first), Inner(value=second)) == ["value"]


@pytest.mark.parametrize(("first", "second"), [(60, 60.0), ({"a": 1, "b": 2}, {"b": 2, "a": 1}), (object(), object())])
def test_there_is_no_false_alarm(first, second):
    assert not differing(Inner(value=first), Inner(value=second))


def test_modules_count_but_private_and_unshared_params_do_not():
    def outer(value, **more):
        password = param(value, private=True)
        body = {"password": password, "guard": module(Inner, value=password), "inner": module(Inner, value=value), **more}
        return type("Outer", (Bloom,), body)()

    assert differing(outer(1, added=param(0)), outer(2)) == ["inner.value"]


@pytest.mark.slow
def test_many_params_fit_into_a_greeting():
    names = [f"limit{number}" for number in range(40)]
    cls = type("Many", (Bloom,), {name: param(0) for name in names})
    assert len(ParamChecksums(cls()).numbers) == 13
    for name in names:
        [group] = differing(cls(), cls(**{name: 1}))
        assert name in group.split()


@pytest.mark.slow
def test_a_restarted_or_added_replica_is_named_before_any_write(caplog):
    class Preferring(MultiPaxos):
        preferred = param("")

    class Expiring(ExtensibleStore):
        lifetime_s = param(60.0)
        preferred = param("")
        keep = param(500)
        log = module(Preferring, preferred=preferred)

    sim = Simulation()
    with LocalCluster(3, program=Expiring, sim=sim) as cluster:
        follower = next(address for address in cluster.addresses if address != cluster.leader())
        for changes, named in (({"keep": 9}, set()), ({"lifetime_s": 1, "preferred": "x"}, {"lifetime_s, preferred"})):
            cluster.kill(follower)
            cluster.start(follower, **changes)
            sim.run(for_s=2)
            assert {*re.findall(r"other values for your params \((.*?)\)", caplog.text)} == named
        added = cluster.add()
        sim.run(for_s=2)
        assert f"{added} has other values for your params" in caplog.text

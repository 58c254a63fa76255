"""Leases in every order of messages, timers and steps of time. Each search is complete, up to its `until_s`.

A model has no clock rates, but a bound on the distance between two clocks, `skew_s`. The holder's clock may go from that far ahead of the
server's to that far behind it within one term. So the holder needs a margin of twice `skew_s`.

The models have a server, two holders and one resource, and time passes in steps of one second. To run all searches, pass
`-m "slow or not slow" --seeds 0:6` to pytest.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from bloompy import std
from bloompy.errors import CounterexampleFound
from bloompy.sim import Faults
from bloompy.testing import exhaustive, random_faults
from bloompy.testing.model_checker import Model, View
from tests.campaigns.seeds import Seeds
from tests.mutants.table import rows_of

pytestmark = pytest.mark.slow

HOLDERS = ("ann", "bob")

DRIFT_OF_HALF_A_TERM = 0.34
"""With this `drift`, a holder relies on a little less than half of a term."""


def holders(view: View) -> list[str]:
    """Return the nodes whose lease has not ended by their own clock."""
    return [name for name, lease in view.all("held") if view[name].now < lease.until]


def new_holders_get_higher_tokens(before: View, after: View) -> bool:
    """Return whether the server's token stays or grows in a step, and grows if another node gets the lease."""
    old = before["server"].lease.get("disk")
    new = after["server"].lease.get("disk")
    if old is None:
        return True
    if new is None:
        return False
    if new.holder in ("", old.holder):
        return bool(new.token >= old.token)
    return bool(new.token > old.token)


def has_changed_hands(view: View) -> bool:
    """Return whether a node holds the lease, while the other one still has its row for an earlier lease."""
    return len(view.all("held")) == 2 and len(holders(view)) == 1


def cluster(model: Model, programs: Any, *, term_s: float, renew_s: float, drift: float = 0.0) -> Model:
    """Add a server and two holders, each of which may ask for the disk at any time. `programs` has their classes."""
    model.add(programs.LeaseServer, "server", term_s=term_s)
    for name in HOLDERS:
        model.add(programs.LeaseHolder, name, renew_s=renew_s, drift=drift)
        model.input(name, "want", ("disk",))
    model.always("one holder", lambda view: len(holders(view)) < 2)
    return model


def any_delay(programs: Any, until_s: float = 3, renew_s: float = 2.0) -> Model:
    """Messages arrive at any time, any number of times, or never. The server may crash and restart."""
    return contention(Model("set", atomic=True, until_s=until_s, step_s=1), programs, renew_s)


def contention(model: Model, programs: Any, renew_s: float) -> Model:
    """Both holders compete for a lease of two seconds."""
    cluster(model, programs, term_s=2.0, renew_s=renew_s)
    model.interchangeable(*HOLDERS)
    model.crash("server")
    model.sometimes("the lease changes hands", has_changed_hands)
    model.sometimes("a lease is renewed", lambda view: any(lease.token == 1 and lease.until > 3 for _, lease in view.all("held")))
    return model


def growing_tokens(programs: Any) -> Model:
    """The same faults, with a property of steps."""
    model = any_delay(programs)
    model.every_step("a new holder gets a higher token", new_holders_get_higher_tokens)
    return model


def skewed_clocks(programs: Any, skew_s: float = 1, until_s: float = 4, renew_s: float = 4.0) -> Model:
    """The clocks differ by up to `skew_s`, and the holders keep a margin of two seconds."""
    model = Model("set", atomic=True, until_s=until_s, skew_s=skew_s, step_s=1)
    cluster(model, programs, term_s=4.0, renew_s=renew_s, drift=DRIFT_OF_HALF_A_TERM)
    model.interchangeable(*HOLDERS)
    model.sometimes("the lease changes hands", has_changed_hands)
    return model


def release(programs: Any, crashes: bool = False) -> Model:
    """Ann may give the lease back, and ask for it again. An old grant may reach her after that, or after her restart."""
    model = cluster(Model("set", atomic=True, until_s=2, step_s=1), programs, term_s=2.0, renew_s=2.0)
    model.input("ann", "release", ("disk",))
    model.input("ann", "want", ("disk",))
    if crashes:
        model.crash("ann")
    model.sometimes("bob gets the lease early", lambda view: view["bob"].now == 0 and any(row.token == 2 for row in view["bob"].held))
    return model


def takeover(programs: Any, within_s: float = 3, delay_s: float = 0, term_s: float = 2.0, until_s: float = 6) -> Model:
    """Ann may crash for good. Bob, who asks every second, must then get the lease when he first asks after the end of her term."""
    model = cluster(Model(atomic=True, until_s=until_s, delay_s=delay_s), programs, term_s=term_s, renew_s=1.0)
    model.crash("ann", restart=False)
    model.leads_to(
        "bob gets the lease",
        lambda view: not view["ann"].up and "disk" in view["bob"].wanted,
        lambda view: "bob" in holders(view),
        within_s=within_s,
    )
    model.sometimes("bob follows ann", lambda view: not view["ann"].up and any(row.token == 2 for row in view["bob"].held))
    return model


@random_faults(runs=30, for_s=10, faults=Faults.mix(drop=0.3, pause_s=(2.0, 5.0)), skip="a new holder gets a higher token")
@exhaustive(network="set", atomic=True, until_s=3, step_s=1)
def test_leases_keep_their_guarantees(model: Model) -> None:
    contention(model, std, renew_s=2.0)
    model.every_step("a new holder gets a higher token", new_holders_get_higher_tokens)


def test_a_takeover_comes_in_time() -> None:
    takeover(std).explore().raise_if_failed()


LARGE_MODELS: dict[str, Callable[[Any], Model]] = {
    "skewed clocks": skewed_clocks,
    "takeover, delays": partial(takeover, within_s=6, delay_s=1, term_s=3.0, until_s=12),
    "release": release,
    "release and restart": partial(release, crashes=True),
    "skewed clocks, renewals": partial(skewed_clocks, until_s=5, renew_s=2.0),
    "any delay, two terms": partial(any_delay, until_s=4, renew_s=1.0),
}
"""The models that take seconds or more to search, from the smallest to the largest."""


@pytest.mark.campaign(size=3)
def test_leases_keep_their_guarantees_in_large_models(seeds: Seeds) -> None:
    for name in seeds.cases(list(LARGE_MODELS)):
        print(name)
        LARGE_MODELS[name](std).explore().raise_if_failed()


def test_two_nodes_hold_the_lease_if_clocks_differ_by_more_than_the_margin_allows() -> None:
    with pytest.raises(CounterexampleFound, match="one holder"):
        skewed_clocks(std, skew_s=2).explore().raise_if_failed()


def test_a_takeover_may_need_a_whole_term() -> None:
    with pytest.raises(CounterexampleFound, match="bob gets the lease"):
        takeover(std, within_s=1).explore().raise_if_failed()


def test_a_takeover_needs_more_than_a_term_if_the_term_ends_between_two_requests() -> None:
    with pytest.raises(CounterexampleFound, match="(?s)bob gets the lease.*tried events between the steps of time"):
        takeover(std, within_s=2).explore().raise_if_failed()


@pytest.mark.parametrize(
    ("mistake", "make_model", "broken"),
    [
        ("the holder counts from the arrival of the grant", any_delay, "one holder"),
        ("a lease never ends", takeover, "bob gets the lease"),
        pytest.param("no margin for drift", skewed_clocks, "one holder", marks=pytest.mark.slow),
        pytest.param("lease without a memory: the server's leases are not durable", any_delay, "one holder", marks=pytest.mark.slow),
        pytest.param("lease without fencing: the token does not grow", growing_tokens, "a higher token", marks=pytest.mark.slow),
        pytest.param("a grant that comes again is a lease again", release, "one holder", marks=pytest.mark.slow),
        pytest.param("what was released is forgotten (not durable)", partial(release, crashes=True), "one holder", marks=pytest.mark.slow),
    ],
)
def test_the_search_finds_a_planted_mistake(mistake: str, make_model: Callable[[Any], Model], broken: str) -> None:
    programs = next(row for row in rows_of("leases") if row.name == mistake).programs()
    with pytest.raises(CounterexampleFound, match=broken):
        make_model(programs).explore().raise_if_failed()

"""The promises that depend on what the user's code reaches. Each is a function that tries it on some ways, as a user would.

The rule is that moving code behind one more call changes no result. Most promises are also tried with harmless code behind the same ways.
"""

from __future__ import annotations

import os
import sys
import warnings
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from datetime import UTC, datetime
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from bloompy import Node, exec_source
from bloompy.errors import DoubtfulTest, MisleadingRule, UsageError
from bloompy.sim import Faults
from bloompy.testing.fault_search.campaign import campaign
from bloompy.testing.model_checker import Model
from bloompy_paxos import replicated
from bloompy_paxos.replication.errors import NotReplicable
from tests.base.user_code.ways import IMPORTS, Way, route_of
from tests.flows.test_reuse import Committing
from tests.misleading import misleading_rules_accepted

MODULES = ("users_program", "users_helpers")

PROGRAM = """
class Program(Base):
    given = table("x")
    result = scratch("value")
{members}

    @rule
    def compute(self):
        self.result <= (({call},) for (x,) in self.given)
"""

FLOW = """
from datetime import datetime
from bloompy_mr import Flow, files

class Program(Base, Flow):
    given = files("given.csv", "x: TYPE")
    result = interface.output("value -> count")
{members}

    @rule
    def compute(self):
        self.result <= (({call}, agg.count()) for given in self.given for x in [given.x])
"""


def loaded(ways: Sequence[Way], leaf: str, program: str = PROGRAM, around: str = "", inner: str = "leaf") -> Any:
    """Return a new module with a program whose rule reaches the expression `leaf` through some ways."""
    route = route_of(ways, inner)
    sys.modules.update({name: ModuleType(name) for name in MODULES})
    module = sys.modules["users_program"]
    functions = ["import users_helpers as helpers", around, f"def leaf(x): return {leaf}", route.functions]
    exec_source("\n".join([IMPORTS, *functions, program.format(members=route.members, call=route.call)]), vars(module))
    return module


def has_tag(ways: Sequence[Way], *tags: str) -> bool:
    return any(way.tags.intersection(tags) for way in ways)


def warnings_of(action: Callable[[], object], category: type[Warning] = RuntimeWarning) -> str:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        action()
    return "\n".join(str(warning.message) for warning in caught if warning.category is category)


def may_suspect_harmless_code(ways: Sequence[Way]) -> bool:
    return has_tag(ways, "blind") or (len(ways) > 1 and has_tag(ways, "reflective"))


def suspicions_accepted(ways: Sequence[Way]) -> AbstractContextManager[object]:
    """Harmless code must get an instance, unless the search has to guess what it calls."""
    return misleading_rules_accepted() if may_suspect_harmless_code(ways) else nullcontext()


def views_follow_a_constant(ways: Sequence[Way], folder: Path) -> None:
    module = loaded(ways, "CALLS.append(x) or x + OFFSET", around="OFFSET = 10\nCALLS = []")
    with suspicions_accepted(ways):
        program = module.Program()
    program.given.insert(1)
    program.tick()
    program.tick()
    assert (program.result.rows(), module.CALLS) == ({(11,)}, [1])
    module.OFFSET = 20
    program.tick()
    assert program.result.rows() == {(21,)}


def an_instance_refuses_the_clock(ways: Sequence[Way], folder: Path) -> None:
    with pytest.raises(MisleadingRule, match="may get other rows"):
        loaded(ways, "time.time()").Program()


def replicas_notice_the_clock(ways: Sequence[Way], folder: Path) -> None:
    program = loaded(ways, "time.time()").Program
    if all("certain" in way.tags for way in ways):
        with pytest.raises(NotReplicable, match="time.time"):
            replicated(program)
    else:
        assert "replicas may compute different views" in warnings_of(lambda: replicated(program))
    if not may_suspect_harmless_code(ways):
        assert warnings_of(lambda: replicated(loaded(ways, "x").Program)) == ""


def a_model_proves_nothing_about_random_numbers(ways: Sequence[Way], folder: Path) -> None:
    model = Model(allow="no properties")
    with misleading_rules_accepted(), pytest.raises(DoubtfulTest, match="proves nothing"):
        model.add(loaded(ways, "random.randint(1, 1)").Program, "a")
        model.input("a", "given", (1,))
        model.explore(progress=False).raise_if_failed()


def symmetry_is_checked_if_code_names_a_node(ways: Sequence[Way], folder: Path) -> None:
    program = loaded(ways, "x == 'a'", PROGRAM.replace("scratch", "table")).Program
    with suspicions_accepted(ways):
        model = Model()
        for address in "ab":
            model.add(program, address)
            model.input(address, "given", (address,))
        model.interchangeable("a", "b")
        with pytest.raises(UsageError, match="not interchangeable"):
            model.explore(progress=False)


def a_campaign_loses_no_side_effect(ways: Sequence[Way], folder: Path) -> None:
    test = """
def test(sim):
    if sim.seed in (0, 13):
        sim.add(Program, "a").given.insert(sim.seed)
        sim.settle()
"""
    module = loaded(ways, "x and SEEN.append(x)", PROGRAM + test, around="SEEN = []")
    with suspicions_accepted(ways):
        result = campaign(module.test, runs=15, faults=Faults())
    assert (result.failure, module.SEEN) == (None, [13])
    assert any(reason in result.why_one_process for reason in ("changes", "only a run can tell"))


def a_step_runs_again_after_an_edit(ways: Sequence[Way], folder: Path) -> None:
    (folder / "given.csv").write_text("x\n1\n")

    def run(offset: int) -> tuple[list[int], bool]:
        flow = loaded(ways, f"x + {offset}", FLOW.replace("TYPE", "int")).Program(given=folder / "given.csv")
        report = flow.run(small=0, work=folder / "work", on=Committing(folder / os.urandom(4).hex()))
        (step,) = (step for step in report.steps if "result" in step.fills)
        return [row.value for row in flow.result], step.reused

    if has_tag(ways, "stateful"):
        with suppress(MisleadingRule) if has_tag(ways, "blind") else pytest.raises(MisleadingRule, match="lazy"):
            run(10)
        return
    assert [run(10), run(20), run(10)] == [([11], False), ([21], False), ([11], not has_tag(ways, "blind"))]


def the_repeated_hour_has_two_keys(ways: Sequence[Way], folder: Path) -> None:
    module = loaded(ways, "x.astimezone(ZoneInfo('Europe/Berlin'))", FLOW.replace("TYPE", "datetime"), "from zoneinfo import ZoneInfo")
    flow = module.Program(given=[(datetime(2024, 10, 27, hour, 30, tzinfo=UTC),) for hour in (0, 1)])
    flow.tick()
    assert [row.count for row in flow.result] == [1, 1]


def a_recording_hides_a_private_param(ways: Sequence[Way], folder: Path) -> None:
    token = "example-token-4711"
    program = PROGRAM.replace("scratch", "table").replace("{members}", "    token = param('', private=True)\n{members}")
    program = program.replace('"value"', '"x -> value"').replace("({call},)", "(x, {call})")
    if ways[-1].members and not has_tag(ways, "without self"):
        module = loaded(ways[-1:], "x", program, inner="(lambda x: self.token + '!')")
    else:
        passing_self = Way("", frozenset(), "", "def helper(self): return INNER(self)", "self.helper()")
        module = loaded([*(way for way in ways if not way.members), passing_self], "x.token + '!'", program)
    with suspicions_accepted(ways), Node(module.Program(token=token), recording=folder) as node:
        assert node.call_sync("given", ("public-row",), reply="result", timeout_s=60).value == f"{token}!"
    recorded = b"".join(path.read_bytes() for path in folder.rglob("*") if path.is_file())
    assert b"public-row" in recorded
    assert token.encode() not in recorded


PROMISES = [
    views_follow_a_constant,
    an_instance_refuses_the_clock,
    replicas_notice_the_clock,
    a_model_proves_nothing_about_random_numbers,
    symmetry_is_checked_if_code_names_a_node,
    a_campaign_loses_no_side_effect,
    a_step_runs_again_after_an_edit,
    the_repeated_hour_has_two_keys,
    a_recording_hides_a_private_param,
]

"""An override of a private helper or rule method takes effect, or its class gets a warning."""

import warnings
from types import FunctionType

import pytest

from bloompy import Bloom, exec_source, module, rule, table
from bloompy.errors import InheritanceConflict
from bloompy.language.compiler.rule_decorators import RuleMethod
from bloompy.program.private_names import is_private, taken_names
from bloompy.sim import Simulation
from bloompy_paxos import MultiPaxos, ReplicatedKeyValueStore, SimulatedGroup, replicated
from bloompy_paxos.boom import BoomPaxos

ONLY_C = " def may_stand(self): return self.me == 'c'\n"
CALLER = " mine = table('x')\n @rule\n def my_rules(self): self.mine <= [self.may_stand()]\n"
LOG = "class Log(MultiPaxos):\n"


def defined(source):
    """Return the class `Log` of this source, and the warnings of its definition."""
    with warnings.catch_warnings(record=True, action="always") as caught:
        names = exec_source(f"from bloompy import *\nfrom bloompy_paxos import MultiPaxos\n{source}")
    return names["Log"], [str(warning.message) for warning in caught]


def leaders(own_log):
    class Store(ReplicatedKeyValueStore):
        log = module(own_log)

    return {SimulatedGroup(Store, sim=Simulation(seed)).elect().address for seed in range(3)}


@pytest.mark.slow
@pytest.mark.parametrize("source", [LOG + ONLY_C, f"class Mixin:\n{ONLY_C}class Log(Mixin, MultiPaxos): pass\n"], ids=["class", "mixin"])
def test_a_helper_that_only_our_rules_call_is_an_override(source):
    own_log, told = defined(source)
    assert (leaders(own_log), told) == ({"c"}, [])


@pytest.mark.slow
def test_a_helper_that_a_subclass_calls_is_the_users_own():
    own_log, [warning] = defined(f"class Base(MultiPaxos):\n{ONLY_C}class Log(Base):\n{CALLER}")
    assert "Base.may_stand does not replace" in warning
    assert "typing.override" in warning
    assert leaders(own_log) == leaders(MultiPaxos) != {"c"}


@pytest.mark.slow
def test_an_empty_rule_method_drops_our_rules():
    own_log, told = defined(f'{LOG} @rule\n def introducing(self):\n  "Nothing."\n')
    marked, _ = defined(f"{LOG} @rule(override=True)\n def introducing(self): pass\n")
    assert len(own_log.program_ir.rules) == len(marked.program_ir.rules) < len(MultiPaxos.program_ir.rules)
    assert not told


BOTH_STAY = {
    "other arguments": (f"{LOG} def may_stand(self, who): return True\n", False),
    "own rules": (f"{LOG} mine = table('x')\n @rule\n def introducing(self): self.mine <= [self.me]\n", False),
    "rules on ours": (f"{LOG} mine = table('x')\n @rule\n def introducing(self): self.mine <= self.leader\n", True),
    "empty in a mixin": ("class Off(Bloom):\n @rule\n def introducing(self): pass\nclass Log(Off, MultiPaxos): pass\n", True),
    "unread param": (f"{LOG} start_token = param(1)\n", True),
}


@pytest.mark.slow
@pytest.mark.parametrize("case", BOTH_STAY)
def test_a_member_that_replaces_nothing_gets_a_warning_if_it_may_be_meant_to(case):
    source, is_doubtful = BOTH_STAY[case]
    own_log, told = defined(source)
    assert taken_names(own_log, own_log.__mro__)
    assert ["does not replace" in warning for warning in told] == [True] * is_doubtful


def server_classes():
    from bloompy_fs import DataNode, namenode_class
    from bloompy_mr import ExtensibleJobTracker
    from bloompy_paxos import ExtensibleStore

    return [MultiPaxos, ExtensibleStore, DataNode, namenode_class(replicated=True, partitioned=True), ExtensibleJobTracker]


class Uncompiled:
    def __init_subclass__(cls):
        pass


@pytest.mark.slow
def test_each_private_helper_and_rule_method_of_0_5_can_be_overridden():
    def empty(self):
        pass

    overridden = set()
    kept_apart = set()
    for server in server_classes():
        private = {name: member for owner in server.__mro__ for name, member in vars(owner).items() if is_private(owner, name)}
        body = {name: rule(empty) for name, member in private.items() if isinstance(member, RuleMethod)}
        body |= {name: lambda self, *arguments: None for name, member in private.items() if isinstance(member, FunctionType)}
        subclass = type("Mine", (Uncompiled, server), body)
        kept_apart |= taken_names(subclass, subclass.__mro__)
        overridden |= body.keys()
    assert len(overridden) > 150
    # Overrides of newer names must say so: see `tests/compat/test_names_after_0_5.py`. Mangled names are all newer.
    assert {name for name in kept_apart if "__" not in name} == {"_offer"}


class Office(Bloom):
    sold = table("seat", durable=True)


@pytest.mark.parametrize("log", [lambda: module(BoomPaxos), lambda: BoomPaxos], ids=["module", "class"])
def test_a_log_under_replicated_gets_a_warning_at_the_users_line(log):
    with warnings.catch_warnings(record=True, action="always") as caught:
        type("Mine", (replicated(Office),), {"log": log()})
        replicated(type("Mine", (Office,), {"log": log()}))
    assert [warning.filename for warning in caught] == [__file__] * 2
    assert all("Mine.log will not replicate this class" in str(warning.message) for warning in caught)


def test_a_log_to_which_the_program_proposes_gets_no_warning():
    class Proposer(Office):
        log = module(BoomPaxos)

        @rule
        def proposing(self):
            self.log.propose <= (("office", 1, s.seat) for s in self.sold if self.log.leading)

    with warnings.catch_warnings(action="error"):
        replicated(Proposer)


def test_the_hints_for_replacing_a_module_can_be_followed():
    class Outer(Bloom):
        inner = module(Office)

    class Branch(Office):
        pass

    class Mixin(Bloom):
        inner = module(Branch)

    with pytest.raises(InheritanceConflict, match=r"write `inner = module\(Branch\)`"):
        type("Mine", (Outer,), {"inner": Branch})
    with pytest.raises(InheritanceConflict, match="let Mixin inherit from Outer"):
        type("Mine", (Mixin, Outer), {})
    assert type("Mixin", (Outer,), {"inner": module(Branch)}).inner.program is Branch

"""A group records the params on which its state depends, and no replica applies an entry with another value."""
# ruff: noqa: B015

from contextlib import closing, nullcontext

import pytest

import bloompy_fs
from bloompy import Bloom, interface, invariant, module, param, periodic, row, rule, scratch, table
from bloompy.errors import IncompatibleVersion, ParameterError, UsageError
from bloompy.sim import Simulation
from bloompy_fs.servers.programs import served_class
from bloompy_paxos import ExtensibleStore, LocalCluster, ReplicatedState
from bloompy_paxos.backups.offline_backup import check_params
from bloompy_paxos.common.param_features import param_feature
from bloompy_paxos.rules.wings.adoption import Adoption
from bloompy_paxos.server import replica_class_of
from bloompy_paxos.servers.member_settings import MemberSettings
from bloompy_paxos.servers.param_checksums import ParamChecksums
from tests.paxos.backups.disasters import CALM, done

pytestmark = pytest.mark.slow


class Scaled(ReplicatedState, state=("total",)):
    factor = param(1)
    unit = param("")
    total = table("-> n: int", durable=True, default=0)

    @rule
    def adding(self):
        self.total <+- ((self.total.n + c.command * self.factor,) for c in self.command)
        self.result <= (row(q, result=f"{self.total.n}{self.unit}") for q in self.query)


class Rescaled(Scaled):
    new_factor = param(100)

    @rule(override=True)
    def adding(self):
        self.total <+- ((self.total.n + c.command * self.new_factor,) for c in self.command)
        self.result <= (row(q, result=f"{self.total.n}{self.unit}") for q in self.query)


class Tagger(Bloom):
    tag = param("")
    key = interface.input("key")
    tagged = interface.output("key -> tag")

    @rule
    def tagging(self):
        self.tagged <= ((k.key, self.tag) for k in self.key)


class Ways(ExtensibleStore, state=("seen",), local=("cache",)):
    """Has a param for each way in which one can reach the state, and for each way in which it can't."""

    in_scratch = param(0)
    in_helper = param(0)
    in_module = param("")
    in_rejection = param(9)
    in_invariant = param(9)
    of_read = param(0)
    of_local_table = param(0)
    of_proposal = param(0)
    of_timer = param(60.0)

    seen = table("key, note", durable=True)
    cache = table("key, note")
    noted = scratch("key, note")
    tagger = module(Tagger, tag=in_module)
    alarm = periodic(of_timer)

    def outer(self, key):
        return self.inner(key)

    def inner(self, key):
        try:
            return key, self.in_helper
        except TypeError:
            return None

    @rule
    def noting(self):
        self.noted <= ((c.key, self.in_scratch) for c in self.changed)
        self.noted <= ((c.key, self.outer(c.key)) for c in self.changed)
        self.tagger.key <= (c.key for c in self.changed)
        self.noted <= ((t.key, t.tag) for t in self.tagger.tagged)
        self.seen <+ self.noted
        self.rejected <= ("too large" for p in self.to_put if p.value > self.in_rejection)
        self.result <= (row(q, result=self.of_read) for q in self.query if q.command == "number")
        self.cache <= ((c.key, self.of_local_table) for c in self.changed)
        self.to_propose <= ((("put", "x", self.of_proposal),) for _ in self.alarm)

    @invariant
    def short_keys(self):
        (s for s in self.seen if len(s.key) > self.in_invariant)


class Limited(bloompy_fs.NameNode):
    in_refusal = param(9)
    of_read = param(9)

    @rule
    def limiting(self):
        self.refused_request <= (row(r, code="EPERM", words="") for r in self.checked_request(op="mkdir") if len(r.path) > self.in_refusal)
        self.refused_request <= (row(r, code="EPERM", words="") for r in self.checked_request(op="stat") if len(r.path) > self.of_read)


@pytest.fixture
def sim():
    with closing(Simulation(seed=1)) as simulation:
        yield simulation


@pytest.mark.parametrize("program", [Ways, Limited])
def test_which_params_reach_the_state(program):
    served = replica_class_of(program) if issubclass(program, ReplicatedState) else served_class(program, replicated=True)
    recorded = {feature.partition(":")[2].partition("=")[0] for feature in MemberSettings(served()).param_features}
    assert recorded == {name for name in vars(program) if name.startswith("in_")}


def test_only_a_free_param_changes_by_a_restart_and_the_other_by_a_subclass(sim):
    with LocalCluster(3, program=Scaled, sim=sim, factor=2) as cluster, cluster.client() as client:
        client.command(1)
        sim.run(for_s=2)
        for address in cluster.addresses:
            cluster.kill(address)
        # No peer runs, so only the log can know the value.
        with pytest.raises(ParameterError, match=r"(?s)another value for factor than its group has recorded.*subclass"):
            cluster.start(cluster.addresses[0], factor=3)
        for address in cluster.addresses:
            cluster.start(address, factor=2, unit=" m")
        assert client.query(None) == "2 m"
        for address in cluster.addresses:
            cluster.kill(address)
            cluster.start(address, program=Rescaled, factor=2, unit=" m")
            sim.run(for_s=2)
        client.command(1)
        assert client.query(None) == "102 m"


def test_a_peer_with_another_value_is_rejected_even_before_the_group_has_recorded_one(sim):
    with LocalCluster(1, program=Scaled, sim=sim) as cluster:
        [server] = cluster.servers.values()
        transport = server.served.transport
        first_numbers = transport.greeting.settings[:4]
        settings = (*first_numbers, *ParamChecksums(Scaled(factor=2)).numbers)
        with pytest.raises(IncompatibleVersion, match="other:1 has another value for factor"):
            transport.greeted("other:1", type(transport.greeting)(settings=settings))


def test_a_decisive_param_shares_no_checksum_with_a_free_one():
    names = [f"limit{number:02}" for number in range(40)]
    cls = type("Many", (Bloom,), {name: param(0) for name in names})
    decisive = set(names[::2])
    own = ParamChecksums(cls(), decisive)
    for name in names:
        other = ParamChecksums(cls(**{name: 1}), decisive).numbers
        assert bool(own.differing(other, decisive=True)) == (name in decisive) == (len(own.shared_features(other)) < len(decisive))


@pytest.mark.parametrize(("own", "stops"), [(param_feature("factor", 2), True), (param_feature("factor", 1), False), ("other", False)])
def test_a_replica_stops_at_the_entry_that_records_another_value(own, stops):
    adoption = Adoption(features=(own,))
    adoption.adopted.insert((param_feature("factor", 1),))
    if stops:
        with pytest.raises(IncompatibleVersion, match="another value for factor"):
            adoption.tick()
    else:
        adoption.tick()


def test_a_restore_keeps_the_value_unless_it_retires_the_param(tmp_path):
    program = f"--program={__name__}:Scaled"
    with LocalCluster(1, tmp_path / "old", program=Scaled, factor=2, **CALM) as cluster, cluster.client() as client:
        client.command(1)
        done("paxos", "backup", tmp_path / "backup", "--at", tmp_path / "old", program)
    done("paxos", "restore", tmp_path / "backup", tmp_path / "same", "--local", 1, program)
    with pytest.raises(ParameterError, match="another value for factor"), LocalCluster(1, tmp_path / "same", program=Scaled):
        pass
    done("paxos", "restore", tmp_path / "backup", tmp_path / "new", "--local", 1, program, "--retire", "factor")
    with LocalCluster(1, tmp_path / "new", program=Scaled, factor=3, **CALM) as cluster, cluster.client() as client:
        client.command(1)
        assert client.query(None) == "5"


@pytest.mark.parametrize(
    ("recorded", "given", "trusts_defaults", "is_refused"),
    [
        (2, {"factor": 2}, False, False),
        (2, {"factor": 3}, True, True),
        (2, {}, True, True),
        (1, {}, False, False),
        (None, {}, False, True),
        (None, {}, True, False),
        (None, {"factor": 2}, False, False),
    ],
)
def test_a_backup_applies_a_log_only_with_the_values_of_its_replica(recorded, given, trusts_defaults, is_refused):
    program = replica_class_of(Scaled)
    features = () if recorded is None else MemberSettings(program(factor=recorded)).param_features
    tables = {"adoption.adopted": [(feature,) for feature in features]}
    with pytest.raises(UsageError, match="--set factor=VALUE") if is_refused else nullcontext():
        check_params(program, tables, "the store", given, trusts_defaults=trusts_defaults)

"""A server adds the mixins of its shape to a class, or says what the class lacks."""

import pytest

from bloompy import module, param
from bloompy.engine.rule_codegen.disk_cache import rules_cache_entry
from bloompy.errors import ParameterError
from bloompy_fs.boom import BoomNameNode, BoomReplicas
from bloompy_fs.servers.small.programs import shaped_class
from bloompy_paxos.boom import BoomPaxos
from bloompy_paxos.extensions import combined


def test_a_mixin_alone_is_refused():
    with pytest.raises(ParameterError, match="add BoomNameNode to its base classes"):
        shaped_class(BoomReplicas, replicated=True, partitioned=False)


@pytest.mark.slow
@pytest.mark.parametrize(("body", "mixin"), [({"log": module(BoomPaxos)}, "BoomReplicas"), ({"mounts": param(("/a",))}, "BoomPartitions")])
def test_a_setting_without_its_mixin_is_refused(body, mixin):
    with pytest.raises(ParameterError, match=f"add {mixin} to its base classes"):
        shaped_class(type("Files", (BoomNameNode,), body), replicated=True, partitioned=True)


def test_a_combined_class_does_not_take_the_cached_rules_of_its_namesake():
    assert not rules_cache_entry(combined(BoomNameNode, BoomReplicas)).key

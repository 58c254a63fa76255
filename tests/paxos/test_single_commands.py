"""`__batch__ = "message"` gives each command of a `ReplicatedState` a tick of its own."""

import pytest

from bloompy import rule, table
from bloompy.errors import ParameterError
from bloompy_paxos import ReplicatedState, SimulatedGroup
from bloompy_paxos.protocol import Service

pytestmark = pytest.mark.slow


def test_no_update_gets_lost():
    class Counter(ReplicatedState, state=("total",)):
        __batch__ = "message"
        total = table("-> n: int", durable=True, default=0)

        @rule
        def count(self):
            for c in self.command:
                self.total <+- (self.total.n + c.command,)

    group = SimulatedGroup(Counter)
    leader = group.elect().address
    client = group.sim.add(Service, "many")
    answers = [client.call("request", (leader, "many", "many", number, 1, "write", 1), reply="reply") for number in range(1, 31)]
    group.sim.run_until(lambda: all(answer.done() for answer in answers))
    group.sim.run(for_s=0.2)
    assert [replica.total[()].n for replica in group.replicas] == [30] * 3

    with pytest.raises(ParameterError, match="batch_commands=5 lets several commands share a tick"):
        Counter(batch_commands=5)

"""A log whose write quorum is a param, and a store that runs on it, as a user would write them."""

from bloompy import module, param
from bloompy_paxos import MultiPaxos, ReplicatedKeyValueStore


class Flexible(MultiPaxos):
    write_size = param(None)

    def write_quorum(self, members):
        return self.write_size


class FlexibleStore(ReplicatedKeyValueStore):
    write_size = param(2)
    log = module(Flexible, write_size=write_size)

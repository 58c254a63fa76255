"""Shops whose replicas keep their leader while the machine stalls. They still notice at once if its process ends."""

from bloompy.stages import partitioned
from bloompy_paxos import replicated
from tests.groups.shop import Shop

Shops = partitioned(replicated(Shop, election_s=3.0), by="put.key")

"""The standard library: distributed protocols to build on, each written in a few rules.

Subclass a protocol, or put it into your program as a `module(…)`. docs/library.md helps you to choose one.

Begin with `delivery.py`, the interface through which other protocols send messages. The modules, by topic:

- Messages to one node: `delivery`, `reliable`, `fifo`, `causal`.
- Messages to many nodes: `multicast`, `total_order`, `trickle`, `mirror`.
- Stores: `kvs`, `replicated_store`, `versioned_store` with `versions`, `carts`.
- Finding the node that owns a key: `ring`, `chord`.
- Failures: `failure_detector`, `membership`.
- Agreement and locks: `tally`, `voting`, `two_phase_commit`, `leases`, `fence`.
- Networks: `links`, `routing`, `trees`, `gather` with `meter`, `inference` with `factors`.
- Time and ids: `clocks`, `timers`, `retry`, `unique_ids`.
- Query planning: `join_search`, `system_r`, `cascades`.

This folder may import any folder except `runtime`, `sim`, `inspection`, `testing` and `commands`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bloompy.std.carts import Cart, DestructiveCart, DisorderlyCart
    from bloompy.std.cascades import Cascades
    from bloompy.std.causal import CausalDelivery
    from bloompy.std.chord import Chord
    from bloompy.std.clocks import LamportClock, VectorClock, concurrent, happened_before
    from bloompy.std.delivery import BestEffortDelivery, Delivery
    from bloompy.std.failure_detector import AccrualFailureDetector, FailureDetector
    from bloompy.std.fence import Fence
    from bloompy.std.fifo import FifoDelivery
    from bloompy.std.gather import Gather
    from bloompy.std.inference import Inference
    from bloompy.std.kvs import KeyValueClient, KeyValueProtocol, KeyValueServer, KeyValueStore, Served
    from bloompy.std.leases import LeaseHolder, LeaseServer
    from bloompy.std.links import Links
    from bloompy.std.membership import Membership
    from bloompy.std.meter import measure_load
    from bloompy.std.mirror import Mirror
    from bloompy.std.multicast import BestEffortMulticast, Multicast, ReliableMulticast
    from bloompy.std.reliable import ReliableDelivery
    from bloompy.std.replicated_store import ReplicatedServer, ReplicatedStore
    from bloompy.std.retry import Retry
    from bloompy.std.ring import HashRing
    from bloompy.std.routing import Routing
    from bloompy.std.system_r import JoinOrder, SystemR, join_orders
    from bloompy.std.tally import MajorityTally, RatioTally, Tally, UnanimousTally
    from bloompy.std.timers import Timers
    from bloompy.std.total_order import TotalOrderMulticast
    from bloompy.std.trees import Trees
    from bloompy.std.trickle import Trickle
    from bloompy.std.two_phase_commit import Coordinator, Participant, TwoPhaseCommit
    from bloompy.std.unique_ids import Snowflakes, UniqueIds
    from bloompy.std.versioned_store import VersionedServer, VersionedStore
    from bloompy.std.voting import Voting
    from bloompy.values.hashing import stable_hash
else:
    from bloompy.base.lazy_imports import lazy_exports

    # Import a protocol when it is first used, because compiling its rules takes time.
    __getattr__, __dir__ = lazy_exports(
        __name__,
        {
            "bloompy.std.carts": ["Cart", "DestructiveCart", "DisorderlyCart"],
            "bloompy.std.cascades": ["Cascades"],
            "bloompy.std.causal": ["CausalDelivery"],
            "bloompy.std.chord": ["Chord"],
            "bloompy.std.clocks": ["LamportClock", "VectorClock", "concurrent", "happened_before"],
            "bloompy.std.delivery": ["BestEffortDelivery", "Delivery"],
            "bloompy.std.failure_detector": ["AccrualFailureDetector", "FailureDetector"],
            "bloompy.std.fence": ["Fence"],
            "bloompy.std.fifo": ["FifoDelivery"],
            "bloompy.std.gather": ["Gather"],
            "bloompy.values.hashing": ["stable_hash"],
            "bloompy.std.inference": ["Inference"],
            "bloompy.std.kvs": ["KeyValueClient", "KeyValueProtocol", "KeyValueServer", "KeyValueStore", "Served"],
            "bloompy.std.leases": ["LeaseHolder", "LeaseServer"],
            "bloompy.std.links": ["Links"],
            "bloompy.std.membership": ["Membership"],
            "bloompy.std.meter": ["measure_load"],
            "bloompy.std.mirror": ["Mirror"],
            "bloompy.std.multicast": ["BestEffortMulticast", "Multicast", "ReliableMulticast"],
            "bloompy.std.reliable": ["ReliableDelivery"],
            "bloompy.std.replicated_store": ["ReplicatedServer", "ReplicatedStore"],
            "bloompy.std.retry": ["Retry"],
            "bloompy.std.ring": ["HashRing"],
            "bloompy.std.routing": ["Routing"],
            "bloompy.std.system_r": ["JoinOrder", "SystemR", "join_orders"],
            "bloompy.std.tally": ["MajorityTally", "RatioTally", "Tally", "UnanimousTally"],
            "bloompy.std.timers": ["Timers"],
            "bloompy.std.total_order": ["TotalOrderMulticast"],
            "bloompy.std.trees": ["Trees"],
            "bloompy.std.trickle": ["Trickle"],
            "bloompy.std.two_phase_commit": ["Coordinator", "Participant", "TwoPhaseCommit"],
            "bloompy.std.unique_ids": ["Snowflakes", "UniqueIds"],
            "bloompy.std.versioned_store": ["VersionedServer", "VersionedStore"],
            "bloompy.std.voting": ["Voting"],
        },
    )

__all__ = [
    "AccrualFailureDetector",
    "BestEffortDelivery",
    "BestEffortMulticast",
    "Cart",
    "Cascades",
    "CausalDelivery",
    "Chord",
    "Coordinator",
    "Delivery",
    "DestructiveCart",
    "DisorderlyCart",
    "FailureDetector",
    "Fence",
    "FifoDelivery",
    "Gather",
    "HashRing",
    "Inference",
    "JoinOrder",
    "KeyValueClient",
    "KeyValueProtocol",
    "KeyValueServer",
    "KeyValueStore",
    "LamportClock",
    "LeaseHolder",
    "LeaseServer",
    "Links",
    "MajorityTally",
    "Membership",
    "Mirror",
    "Multicast",
    "Participant",
    "RatioTally",
    "ReliableDelivery",
    "ReliableMulticast",
    "ReplicatedServer",
    "ReplicatedStore",
    "Retry",
    "Routing",
    "Served",
    "Snowflakes",
    "SystemR",
    "Tally",
    "Timers",
    "TotalOrderMulticast",
    "Trees",
    "Trickle",
    "TwoPhaseCommit",
    "UnanimousTally",
    "UniqueIds",
    "VectorClock",
    "VersionedServer",
    "VersionedStore",
    "Voting",
    "concurrent",
    "happened_before",
    "join_orders",
    "measure_load",
    "stable_hash",
]


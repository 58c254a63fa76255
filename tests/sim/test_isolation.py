"""A simulated run sees no time, chance, network, disk or thread but those of the simulation."""

from __future__ import annotations

import builtins
import os
import random
import re
import secrets
import socket
import sys
import threading
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bloompy import Bloom, rule, table
from bloompy.sim import Simulation
from tests.campaigns.seeds import Seeds
from tests.sim.coroutines.test_asyncio import EVERYTHING, simulate_everything
from tests.sim.test_simulation import campaign

ROOT = Path(__file__).parents[2]

DOORS = [
    *((time, name) for name in ("time", "time_ns", "monotonic", "monotonic_ns")),
    *((time, name) for name in ("perf_counter", "perf_counter_ns", "process_time", "sleep")),
    *((random, name) for name in ("random", "randint", "randrange", "choice", "shuffle", "uniform", "getrandbits", "seed")),
    *((os, name) for name in ("urandom", "open", "write", "fsync", "stat", "getpid", "fork", "system")),
    *((secrets, name) for name in ("token_bytes", "randbits")),
    (socket, "socket"),
    (socket, "create_connection"),
    (threading.Thread, "start"),
    (uuid, "uuid1"),
    (uuid, "uuid4"),
    (builtins, "open"),
    (builtins, "print"),
    (builtins, "input"),
]


def close_all(monkeypatch: pytest.MonkeyPatch) -> None:
    """Have whatever goes through another door raise. What is logged may have a time; servers of other tests have threads of their own."""
    thread = threading.get_ident()
    for owner, name in DOORS:
        real = getattr(owner, name)

        def closed(*arguments: Any, _real: Callable[..., Any] = real, _name: str = name, **options: Any) -> Any:
            caller = sys._getframe(1).f_globals.get("__name__", "")
            if threading.get_ident() != thread or caller.partition(".")[0] in ("logging", "_pytest", "linecache", "tokenize", "warnings"):
                return _real(*arguments, **options)
            raise AssertionError(f"{caller} went through {_name}")

        monkeypatch.setattr(owner, name, closed)


@pytest.mark.campaign(size=6)
def test_nothing_of_a_run_goes_through_another_door(seeds: Seeds) -> None:
    campaign(0)  # what is compiled and loaded once is there
    for seed in seeds:
        with pytest.MonkeyPatch.context() as doors:
            close_all(doors)
            campaign(seed)


def test_asyncio_in_a_run_goes_through_no_other_door() -> None:
    simulate_everything()
    with pytest.MonkeyPatch.context() as doors:
        close_all(doors)
        assert simulate_everything() == EVERYTHING


class Cheat(Bloom):
    """Asks the machine for the time, which the lint of a rule file would tell; here it is caught."""

    __deterministic__ = "clock"
    times = table("time: float")

    @rule
    def rules(self):
        self.times <= [(clock(),)]


def clock() -> float:
    return time.time()


def test_a_door_that_is_used_would_be_found() -> None:
    with pytest.MonkeyPatch.context() as doors:
        close_all(doors)
        sim = Simulation()
        sim.add(Cheat, "a")
        with pytest.raises(AssertionError, match="went through time"):
            sim.settle()


RUN_IN_SIMULATIONS = ["engine", "language/analysis", "language/ir", "sim", "std", "lattices", "program", "schema", "values"]
RUN_IN_SIMULATIONS += [f"testing/fault_search/{name}" for name in ("nemesis", "lineage", "time_travel.py")]
RUN_IN_SIMULATIONS += [
    f"runtime/{name}" for name in ("calls", "clients", "observing", "ticks", "stores", "transports", "recording/trace_events.py")
]
RUN_IN_SIMULATIONS += [f"runtime/{path.name}" for path in (ROOT / "bloompy" / "runtime").glob("*.py")]
REAL_WORLD = {"time", "random", "os", "socket", "threading", "asyncio", "secrets", "uuid", "subprocess", "ssl", "anyio", "sqlite3"}
REAL_WORLD |= {"signal", "selectors"}
ALLOWED = {
    "runtime/node.py", "runtime/node_lifecycle.py", "runtime/asyncio_clock.py", "runtime/stdin_reader.py", "runtime/clients/blocking_client.py", "runtime/clients/peer.py",  # production's side
    "runtime/node_store.py", "runtime/node_observers.py", "runtime/exit_handler.py",  # the same
    "runtime/calls/reply_matching.py", "runtime/clients/session.py", "runtime/clients/route_query.py", "runtime/clients/blocking_wrappers.py",  # clients
    "runtime/observing/introspection.py", "runtime/observing/replay_provenance.py",  # and whoever watches that
    "runtime/observing/server_info.py", "runtime/observing/usage_history.py", "runtime/observing/self_monitor.py", "runtime/observing/incident_triggers.py",  # what only a live node measures of itself
    "runtime/transports/tcp.py", "runtime/transports/udp.py", "runtime/transports/tls.py", "runtime/transports/memory.py", "runtime/transports/connections/authentication_handshake.py",
    "runtime/transports/connections/inbound_connection.py", "runtime/transports/connections/outbound_connection.py", "runtime/transports/connections/stream_framing.py", "runtime/transports/addresses.py",
    "runtime/stores/embedded.py", "runtime/stores/replaced_file_detection.py", "runtime/stores/write_ahead_log.py", "runtime/stores/main_file.py", "runtime/stores/main_file_creation.py", "runtime/stores/path_checks.py",
    "runtime/stores/backup.py", "runtime/stores/error_translation.py", "runtime/stores/recovery.py", "runtime/stores/members/owner_file.py", "runtime/stores/members/address_change.py", "runtime/stores/members/member_store.py",
    "runtime/deferred_signals.py", "runtime/event_loop_factory.py", "runtime/foreground_server.py", "runtime/transports/connections/connection_admission.py", "runtime/transports/connections/tcp_shared_state.py",
    "runtime/stores/page_gap_erasure.py", "runtime/stores/atomic_files.py", "runtime/stores/disk_space.py", "runtime/stores/location_warnings.py",
    "runtime/transports/credentials.py", "runtime/transports/descriptor_budget.py", "runtime/transports/encryption/tls_session.py", "runtime/transports/blocking/secure_socket.py", "runtime/transports/greeting_probe.py",
    "runtime/transports/client_transport.py", "runtime/transports/connections/return_paths.py", "runtime/transports/encryption/tls_files.py", "runtime/transports/encryption/tls_renewal.py",  # real sockets and certificates
    "runtime/transports/connections/link_watch.py", "runtime/transports/connections/transfer_progress.py",  # the same
    "runtime/transports/connections/dialing.py", "runtime/transports/listening.py", "runtime/transports/loopback_names.py",  # real host names
    "runtime/transports/own_account.py", "runtime/transports/user_secret.py", "runtime/transports/encryption/secret_tls.py",  # real accounts and networks
    "runtime/transports/connections/receive_budget.py", "runtime/transports/connections/send_budget.py",  # the buffers of real sockets
    "runtime/param_comparison.py",  # asks other members over real sockets
    "runtime/transports/peer_reports.py",  # runs on the event loop that it is given
    "runtime/observing/disk_watch.py", "runtime/stores/store_lock.py",  # real disks
    "runtime/callback_runner.py", "engine/coroutine_callbacks.py",  # start callbacks in a real loop; a simulation has its own
    "runtime/node_requests.py", "sim/coroutines/asyncio_loop.py", "sim/coroutines/unsimulated_io.py", "sim/tasks.py", "sim/coroutines/running_node.py", "sim/coroutines/insert_sites.py",  # asyncio in virtual time
    "sim/coroutines/as_completed_order.py", "sim/vacuity/audit.py", "sim/coroutines/nested_loops.py", "sim/coroutines/anyio_order.py",  # the same
    "sim/coroutines/stdlib/datetime_and_uuid.py", "sim/coroutines/stdlib/escape_watch.py", "sim/coroutines/stdlib/replacements.py", "sim/coroutines/stdlib/sources.py",  # stand in for the real world
    "sim/machines/disk.py", "sim/machines/files.py",  # keep their bytes in real scratch files
    "sim/machines/surroundings.py",  # gives a child process its working directory
    "sim/machines/endpoints.py", "sim/machines/loops.py", "sim/machines/machine.py", "sim/machines/server_host.py",  # imitate the real world
    "sim/machines/server_node.py", "sim/machines/sockets.py", "sim/machines/threads.py",  # the same
    "sim/home_thread.py",  # takes the orders of a page between two events
    "std/meter.py",  # measures a real process for `Gather`, whose rules do not import it
    "engine/machine.py",  # a lock for readers of other threads; draws from a seed
    "program/bloom.py", "runtime/counters.py", "runtime/observing/tick_rates.py",  # the default of a clock that a simulation replaces
    "runtime/stores/migration/type_parser.py", "values/partition_hash.py",  # the type UUID
    "runtime/stores/canonical_key_bytes.py", "runtime/transports/classes/tagged_form.py", "runtime/transports/classes/untagged_check.py",  # the same
    "engine/rule_codegen/disk_cache.py", "engine/rule_codegen/cache_files.py", "engine/rule_codegen/installed_sources.py",  # cache compiled code, as Python does
    "engine/explain/profile.py", "engine/views/numpy_threshold.py", "engine/explain/explanation_builder.py", "language/analysis/report_format.py",  # only tell
}  # fmt: skip


@pytest.mark.slow
def test_only_the_production_side_imports_the_real_world() -> None:
    """Imports at the top of each module; those of `Random` with a seed are no door."""
    found = {}
    for part in RUN_IN_SIMULATIONS:
        base = ROOT / "bloompy" / part
        assert base.exists()
        for path in [base] if base.is_file() else sorted(base.rglob("*.py")):
            if names := real_world(path.read_text()):
                found[str(path.relative_to(ROOT / "bloompy"))] = sorted(names)
    assert {path: names for path, names in found.items() if path not in ALLOWED} == {}
    assert ALLOWED - set(found) == set(), "these need no exception any more"


def real_world(text: str) -> set[str]:
    found = re.findall(r"^ *(?:import|from) (\w+)(?!.* import Random$)", text, re.MULTILINE)
    return REAL_WORLD.intersection(found)

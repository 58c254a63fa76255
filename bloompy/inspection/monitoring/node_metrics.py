"""The metrics that every node has, whatever program it runs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from bloompy.base.version import version
from bloompy.engine.explain.derived_row_counts import rule_counts
from bloompy.inspection.monitoring.metrics import Metric, counter, gauge, summary
from bloompy.program import machine_of
from bloompy.runtime.node import Node
from bloompy.runtime.stores.embedded import EmbeddedStore


def node_metrics(node: Node[Any]) -> Iterator[Metric]:
    """Yield the metrics of a node: its ticks, store, tables, rules, messages and errors. Call this between two ticks."""
    counters = node.counters
    machine = machine_of(node.program)
    identity = type(node.program).__name__, node.address, version() or "unknown"
    about_node = "The program, address and version of the node, as labels. The value is always 1."
    yield gauge("bloompy_node_info", about_node, {identity: 1}, "program", "address", "version")
    about_ticks = "The number and duration of ticks. The rate of the sum shows how busy the node is."
    yield summary("bloompy_tick_seconds", about_ticks, counters.ticks, counters.tick_s)
    if node.store is not None:
        about_syncs = "The number and duration of the store's fsyncs."
        yield summary("bloompy_store_sync_seconds", about_syncs, counters.syncs, counters.sync_s)
    if isinstance(node.store, EmbeddedStore):
        yield gauge("bloompy_store_bytes", "Size of the store's files.", node.store.size_bytes)
    if (tls := getattr(node.transport, "tls", None)) is not None and tls.renewal is not None:
        about_end = "When the server's TLS certificate expires, in seconds since 1970."
        yield gauge("bloompy_certificate_expiry_time_seconds", about_end, tls.renewal.current().ends)
    tables = [collection.name for collection in machine.program.collections if collection.kind == "table"]
    yield gauge("bloompy_table_rows", "Rows in each table of the program.", {name: machine.count(name) for name in tables}, "table")
    rows_by_rule: Counter[tuple[str, str]] = Counter()
    for rule_count in rule_counts(machine.tally()):
        rows_by_rule[rule_count.label, rule_count.place] += rule_count.rows
    about_rules = "New rows that each rule has derived since the counts were first requested."
    yield counter("bloompy_rule_rows_total", about_rules, rows_by_rule, "rule", "place")
    about_timeout = "The longest timeout that the server has lengthened because of stalls, or 0 if all are normal."
    yield gauge("bloompy_lengthened_timeout_seconds", about_timeout, max(node.about.lengthened_timeouts.by_peer().values(), default=0.0))
    frames = {"in": counters.frames_received, "out": counters.frames_sent}
    yield counter("bloompy_frames_total", "Frames received from and sent to other nodes.", frames, "direction")
    rows = {"in": counters.rows_received, "out": counters.rows_sent}
    yield counter("bloompy_messages_total", "Messages received from and sent to other nodes.", rows, "direction")
    yield counter("bloompy_frames_dropped_total", "Frames that were dropped because a peer was unreachable or too slow.", node.dropped)
    yield counter(
        "bloompy_refused_total", "Messages that the node rejected, by reason.", {**_ZERO_REJECTIONS, **counters.refused}, "reason"
    )
    about_dead = "Rows that were moved to dead_letter because their tick failed or they were too large to send."
    yield counter("bloompy_dead_letters_total", about_dead, counters.dead_letters)
    yield counter("bloompy_callback_errors_total", "Callbacks that raised an exception.", counters.callback_errors)


_ZERO_REJECTIONS = dict.fromkeys(
    ("malformed", "oversized", "undeclared", "unfit", "unauthenticated", "slow", "overloaded", "unreachable"), 0
)
"""A count of 0 for each reason to reject a message.

We report each reason even before it first occurs. If a counter first appeared with the value 1, Prometheus would not see that as an
increase.
"""

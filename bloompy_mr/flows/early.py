"""Keeps an earlier import path of `Snapshot` working."""

from bloompy_mr.flows.snapshots import Snapshot

__all__ = ["Snapshot"]

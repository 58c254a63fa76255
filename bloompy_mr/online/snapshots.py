"""Partial results of a flow: its outputs, computed from the input that has been read so far (MapReduce Online, NSDI'10 §4).

This module only exports. The code is in `bloompy_mr/flows/snapshots.py`.
"""

from bloompy_mr.flows.snapshots import Snapshot, SnapshotPublisher

__all__ = ["Snapshot", "SnapshotPublisher"]

"""Builds the dataflow graph of a program: collections are vertices, rules are arrows, and points of order are red.

This module only exports. The code is in `bloompy/analysis/dataflow/graph.py`.
"""

from bloompy.analysis.dataflow.graph import Dataflow

__all__ = ["Dataflow"]

"""Read-only views of one state: the rows of all nodes, and the messages in flight. The predicates of a model receive these views.

This module only exports. The code is in `bloompy/checker/description/view.py`.
"""

from bloompy.checker.description.view import CollectionView, NodeView, ReadTrackingRows, StateSource, View, is_true_answer, sorted_rows

__all__ = ["CollectionView", "NodeView", "ReadTrackingRows", "StateSource", "View", "is_true_answer", "sorted_rows"]

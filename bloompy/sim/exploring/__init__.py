"""A model checker for small clusters: it tries every order of messages, and every crash that the model allows.

This module only exports. The code is in `bloompy/checker/`.
"""

from bloompy.base.lazy_imports import lazy_submodules
from bloompy.checker import Counterexample, Exploration, Model, ModelReplay, NodeView, Progress, View, explore

__all__ = ["Counterexample", "Exploration", "Model", "ModelReplay", "NodeView", "Progress", "View", "explore"]

__getattr__, __dir__ = lazy_submodules(__name__)

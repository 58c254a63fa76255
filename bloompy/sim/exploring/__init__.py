"""A model checker for small clusters: it tries every order of messages, and every crash that the model allows.

This module only exports. The code is in `bloompy/checker/`.
"""

from bloompy.checker import Counterexample, Exploration, Model, ModelReplay, NodeView, Progress, View, explore

__all__ = ["Counterexample", "Exploration", "Model", "ModelReplay", "NodeView", "Progress", "View", "explore"]


def __getattr__(name: str) -> object:
    """Import a module of this package at its first use."""
    from bloompy.base.lazy_imports import import_lazy_name_or_module

    return import_lazy_name_or_module(__name__, name)

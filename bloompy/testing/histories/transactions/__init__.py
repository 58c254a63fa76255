"""A public import path. The code is in `bloompy/histories/transactions/`."""

from bloompy.base.lazy_imports import lazy_submodules

__getattr__, __dir__ = lazy_submodules(__name__)

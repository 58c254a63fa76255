"""Public import paths of the searches. These modules only export; the code is in `bloompy/search/`."""

from bloompy.base.lazy_imports import lazy_submodules

__getattr__, __dir__ = lazy_submodules(__name__)

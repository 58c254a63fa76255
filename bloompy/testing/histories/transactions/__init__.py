"""A public import path. The code is in `bloompy/histories/transactions/`."""


def __getattr__(name: str) -> object:
    """Import a module of this package at its first use."""
    from bloompy.base.lazy_imports import import_lazy_name_or_module

    return import_lazy_name_or_module(__name__, name)

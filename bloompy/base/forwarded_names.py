"""Lets `dir` and completion show the attributes that an object forwards to another one with `__getattr__`."""


def dir_of_proxy(proxy: object, target: object) -> list[str]:
    """Return the names of the proxy's own attributes, and those of the target's public attributes.

    The target's properties are left out. Python's completion would run them, and gives up if one raises an error, as `Bloom.rand` does.
    """
    public = (name for name in dir(target) if name.isidentifier() and not name.startswith("_"))
    forwarded = (name for name in public if not isinstance(getattr(type(target), name, None), property))
    return sorted({*object.__dir__(proxy), *forwarded})

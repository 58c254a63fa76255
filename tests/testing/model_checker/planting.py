"""Plants a mistake in a function of the model checker, to show that an oracle finds it."""

import inspect
import textwrap


def plant(monkeypatch, owner, name, right, wrong):
    """Replace one piece of the source of a function, which belongs to a class or a module."""
    function = getattr(owner, name)
    source = textwrap.dedent(inspect.getsource(function))
    assert source.count(right) == 1
    namespace = {}
    exec(source.replace(right, wrong), function.__globals__, namespace)
    monkeypatch.setattr(owner, name, namespace[name])

"""Lets Tab complete the names behind a simulated node in IPython, as in `sim["a"].kv.ins`.

IPython completes `node.k` by itself. It does not call `__getitem__` or `__getattr__` of our classes, because they might have side effects.
This module follows such a path by reading dicts and lists, so it runs neither the simulation nor the user's code.
"""

from __future__ import annotations

import re
from inspect import getattr_static
from typing import Any

from bloompy.base.notebook_cells import ipython_shell
from bloompy.sim.core.cluster_state import VirtualCluster
from bloompy.sim.node import SimNode

_STEP = re.compile(r"""\.(\w+)|\[["']([^"']*)["']\]|\[(-?\d+|\w+)\]""")
"""Matches an attribute, a quoted key, or a number or variable in brackets."""

_PATH = re.compile(rf"(?<![\w.])(?P<root>\w+)(?P<steps>(?:{_STEP.pattern})+)\.(?P<prefix>\w*)$")


def complete_nodes_in(shell: Any) -> None:
    """Add our matcher to a shell of IPython. Further calls change nothing."""
    completer: Any = getattr(shell, "Completer", None)
    if completer is not None and _match_behind_node not in completer.custom_matchers:
        vars(_match_behind_node)["matcher_api_version"] = 2
        completer.custom_matchers.append(_match_behind_node)


def _match_behind_node(context: Any) -> dict[str, Any]:
    """Return the completions at the cursor, in the form of IPython's `SimpleMatcherResult`."""
    from IPython.core.completer import SimpleCompletion

    path = _PATH.search(context.text_until_cursor)
    target = path and _behind_node(path["root"], path["steps"], ipython_shell().user_ns)
    if path is None or target is None:
        return {"completions": []}
    names = [name for name in dir(target) if name.isidentifier() and name.startswith(path["prefix"]) and not name.startswith("_")]
    completions = [SimpleCompletion(f".{name}", type="attribute") for name in names]
    return {"completions": completions, "matched_fragment": f".{path['prefix']}", "suppress": bool(names)}


def _behind_node(root: str, steps: str, variables: dict[str, Any]) -> object:
    """Return the object at the end of a path. Return None if we cannot follow the path, or if no node is on it."""
    visited = [variables.get(root)]
    for attribute, key, index in _STEP.findall(steps):
        if index:
            key = int(index) if index.lstrip("-").isdecimal() else variables.get(index)
        visited.append(_attribute(visited[-1], attribute) if attribute else _item(visited[-1], key))
    return visited[-1] if any(isinstance(value, SimNode) for value in visited) else None


def _attribute(owner: object, name: str) -> object:
    """Return an attribute, or None if it is missing or must be computed. The property `leader` would even run the simulation."""
    if isinstance(owner, SimNode) and name == "program":
        return owner.program
    forwarded = owner._program_attributes().get(name) if isinstance(owner, SimNode) else None
    value = getattr_static(owner, name, forwarded)
    return None if hasattr(type(value), "__get__") else value


def _item(container: Any, key: object) -> object:
    """Return a node of a simulation, or an item of a plain dict, list or tuple. Return None if there is none."""
    if isinstance(container, VirtualCluster):
        return container[key] if isinstance(key, str) and key in container._ipython_key_completions_() else None
    try:
        return container[key] if type(container) in (dict, list, tuple) else None
    except LookupError, TypeError:
        return None

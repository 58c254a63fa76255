"""Finds the strongly connected components of a directed graph."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence


def strongly_connected[N: Hashable](dependencies: Mapping[N, Sequence[N]]) -> list[list[N]]:
    """Return the strongly connected components of a graph. Each component comes after all components that it depends on.

    This is Tarjan's algorithm (1972), with an explicit stack instead of recursion.

    Args:
        dependencies: maps each node to the nodes that it depends on. A node without dependencies need not be a key.
    """
    number: dict[N, int] = {}  # The order in which the search first visited the nodes.
    low: dict[N, int] = {}  # The low-link of each node: the least `number` of a node on `stack` that it is known to reach.
    stack: list[N] = []  # The visited nodes that do not belong to a component yet.
    on_stack: set[N] = set()
    components: list[list[N]] = []
    for root in dependencies:
        if root in number:
            continue
        if all(map(number.__contains__, dependencies[root])):
            # Most nodes depend only on finished components, and need no search.
            number[root] = len(number)
            components.append([root])
            continue
        # The current path of the depth-first search. Each node has an iterator over the edges that are still to be followed.
        path = [(root, iter(dependencies[root]))]
        number[root] = low[root] = len(number)
        stack.append(root)
        on_stack.add(root)
        while path:
            node, remaining = path[-1]
            for needed in remaining:
                if needed not in number:
                    number[needed] = low[needed] = len(number)
                    stack.append(needed)
                    on_stack.add(needed)
                    path.append((needed, iter(dependencies.get(needed, ()))))
                    break
                if needed in on_stack:
                    low[node] = min(low[node], number[needed])
            else:
                # All edges of `node` are done, so the search returns to its parent.
                path.pop()
                if path:
                    parent, _ = path[-1]
                    low[parent] = min(low[parent], low[node])
                if low[node] == number[node]:
                    # `node` is the first node of its component. The other members are above it on the stack.
                    component: list[N] = []
                    while not component or component[-1] != node:
                        component.append(stack.pop())
                        on_stack.discard(component[-1])
                    components.append(component[::-1])
    return components

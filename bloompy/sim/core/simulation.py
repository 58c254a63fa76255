"""`SimulationCore`: joins the classes of this folder into one simulation."""

from __future__ import annotations

from typing import Any

from bloompy.sim.core.assertions import Assertions
from bloompy.sim.core.event_loop import EventLoop
from bloompy.sim.core.manual_faults import ManualFaults, Restart
from bloompy.sim.core.node_creation import NodeCreation
from bloompy.sim.core.replayable_test_randomness import RandomChoices
from bloompy.sim.node import SimNode


class SimulationCore(NodeCreation, EventLoop, ManualFaults, RandomChoices, Assertions):
    """A simulation without `must`, `resume` and `ui`, which the public `Simulation` adds.

    Use this class in type annotations. To create a simulation, use `Simulation`.
    """

    def _before_calm(self, restart: Restart | None) -> None:
        self._overtime.before_calm(self, restart)

    def _repr_html_(self) -> str:
        from bloompy.sim.address_names import AddressNames  # Imported here, because only notebooks need it.

        return AddressNames.of(self).trace(self.trace)._repr_html_()

    # Provenance is imported on first use, because most runs never need it.

    def why(self, node: SimNode | str, collection: str, row: Any, **options: Any) -> Any:
        """Explain why a node has, or had, a row. The answer follows messages back across nodes, to the original input."""
        from bloompy.sim.named_answers import with_server_names
        from bloompy.sim.provenance import forgetting_if_interrupted, why

        with forgetting_if_interrupted(self):
            return with_server_names(self, why(self, self._asked_address(node), collection, self._asked_row(collection, row), **options))

    def why_not(self, node: SimNode | str, collection: str, row: Any, **options: Any) -> Any:
        """Explain why a node does not have a row: which rule came closest to deriving it, and what that rule was missing."""
        from bloompy.sim.named_answers import with_server_names
        from bloompy.sim.provenance import forgetting_if_interrupted, why_not

        with forgetting_if_interrupted(self):
            return with_server_names(
                self, why_not(self, self._asked_address(node), collection, self._asked_row(collection, row), **options)
            )

    def _asked_row(self, collection: str, row: Any) -> Any:
        from bloompy.sim.address_names import AddressNames

        return AddressNames.of(self).stored_row(self.trace, collection, row)

    def _asked_address(self, node: SimNode | str) -> str:
        """Return the address of a node or a name. Provenance checks it, because it also knows the names of partitions."""
        return node.address if isinstance(node, SimNode) else self.names.get(node, node)

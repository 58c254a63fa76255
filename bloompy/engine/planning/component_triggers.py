"""Works out which changes must wake the update of each component. That is the same for all instances of a program."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from bloompy.engine.planning.rule_lowering import Component, LoweredProgram, LoweredRule
from bloompy.engine.rows.relation import RelationKind


class ComponentTriggers:
    """Says when the components of a program must be updated. A component is identified by its position in the order of evaluation.

    Args:
        lowered: the program.
        component_numbers: for each relation that rules fill, the number of its component.

    Attributes:
        wakes: for each relation, the components that must be updated when it changes. Relations that wake none are left out.
        single_transients: the components that are one plain transient relation, whose rules each run once and in full.
        first_updates: the components that the first tick must update even if nothing wakes them.
            Each other component is a single transient relation, and has nothing to do unless another transient relation has rows.
    """

    def __init__(self, lowered: LoweredProgram, component_numbers: Mapping[str, int]) -> None:
        self._relations = lowered.relations
        self._component_numbers = component_numbers
        self._transient = {name for name, relation in lowered.relations.items() if relation.kind is RelationKind.TRANSIENT}
        self.wakes: dict[str, tuple[int, ...]] = {}
        self.single_transients: set[int] = set()
        self.first_updates: list[int] = []
        for number, component in enumerate(lowered.components):
            for name in self._triggers(component):
                self.wakes[name] = (*self.wakes.get(name, ()), number)
            if self._is_single_transient(component):
                self.single_transients.add(number)
            if number not in self.single_transients or not all(map(self._gates, component.derivations)):
                self.first_updates.append(number)

    def _is_single_transient(self, component: Component) -> bool:
        head = component.relations[0]
        if len(component.relations) > 1 or head not in self._transient or self._relations[head].schema.lattices:
            return False
        return not component.recursive and not any(rule.standing or rule.overlays for rule in component.derivations)

    def _gates(self, derivation: LoweredRule) -> list[str]:
        """Return the *gates* of a rule: the transient relations that it requires. The rule derives nothing while any gate is empty."""
        return [read.collection for read in derivation.references if read.required and read.collection in self._transient]

    def _triggers(self, component: Component) -> Iterable[str]:
        """Return the names of the relations whose changes must trigger an update of a component.

        In general, these are all relations that its rules read. For transient rules, we return fewer relations, to avoid useless updates.
        """
        triggers: set[str] = set()
        inside = frozenset(component.relations)
        has_standing_recursion = component.recursive and not inside <= self._transient
        for derivation in component.derivations:
            gates = self._gates(derivation)
            if not has_standing_recursion and not inside.isdisjoint(gates):
                # The rule cannot fire until this component has a transient row. The first such row comes from another rule or from a
                # caller, which triggers the update anyway.
                continue
            if derivation.standing or has_standing_recursion or not (derivation.overlays or gates):
                triggers.update(reference.collection for reference in derivation.references)
            elif derivation.overlays:
                # The transient copy of a standing rule only processes the transient rows of its overlays.
                triggers |= derivation.overlays
            else:
                # It is enough to watch one gate. We choose the gate that is computed last, because it rarely has rows when the others are
                # empty.
                triggers.add(max(gates, key=lambda name: self._component_numbers.get(name, -1)))
        if component.recursive or any(derivation.standing for derivation in component.derivations):
            # The component's own relations can be changed from outside, as when a caller deletes a row that a rule must restore.
            triggers |= inside
        return triggers
